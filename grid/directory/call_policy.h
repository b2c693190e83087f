// CallPolicy: what happens when a call fails: how long and how often it is tried, which failures
// are retried, whether the callee drops duplicates, and when the call counts as done.
//
//   CallPolicy policy;                                    // the defaults below
//   policy = *CallPolicy::Parse("deadline=5s attempts=1");
//   policy.ToString();
//   // "deadline=5s attempts=1 backoff=50ms*2..1s jitter=20% retry=not-sent,rejected dedup=off
//   //  ack=processed handover=10s wait=off", in one line
//
// A pure value; ToString and Parse are exact inverses, except that Parse takes the defaults for
// what is left out. Any thread.
#ifndef GRID_GRID_DIRECTORY_CALL_POLICY_H_
#define GRID_GRID_DIRECTORY_CALL_POLICY_H_

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/delivery.h"
#include "handlers/retry.h"

namespace grid {

enum class Acknowledgement {
  kAccepted,   // the callee's member has it
  kDelivered,  // it is in the callee's mailbox
  kProcessed,  // the callee has finished with it
};
// "accepted", "delivered", "processed".
std::string_view AcknowledgementName(Acknowledgement level);

struct CallPolicy {
  // For all attempts together; 1 ms to 49 days.
  std::chrono::milliseconds deadline{60'000};
  // The maximum number of attempts; 1 to 1000. No attempt is made after the deadline.
  uint32_t attempts = 3;
  BackOff back_off = {};
  // The delivery classes that are retried. Set the last two only if the call is idempotent or
  // `deduplicate` is set: otherwise the callee may carry it out more than once.
  bool retry_not_sent = true;
  bool retry_rejected = true;
  bool retry_maybe_executed = false;
  bool retry_executed = false;
  // How long the callee remembers the call, so that it can respond to a duplicate from memory. Up
  // to 49 days; 0: off.
  std::chrono::milliseconds deduplicate{0};
  Acknowledgement acknowledge = Acknowledgement::kProcessed;
  // A message that was not sent waits, within its deadline, while its target can be expected:
  //   - for this long after the sender saw the last holder of the name disappear, or the last member
  //     that hosts its kind leave;
  //   - while the directory is incomplete after a failover, or unreachable;
  //   - while the members that host its kind are still joining;
  //   - for this long after the directory is complete, if a supervisor has yet to start the actor. A node
  //     without the kind can't know the count, so it waits for any numeric key, such as <path>/99;
  //   - while this node has just started and does not know the members, even if this option is 0;
  //   - while its holder is stopping, or its member is stopping, unreachable or suspect, unless
  //     `attempts` is 1 or the message is a Gather or a Send to several targets.
  // Waiting is not an attempt. A message fails at once with kNotFound if no call can start its target, and
  // the name never had a holder or has been free for longer. It fails with the error of the start if the
  // kind refuses that, or its placement fits no host. Up to 49 days; 0: a message waits only with
  // `wait_for_holder`.
  //
  // Messages that have waited leave together, and may overflow the mailbox. With `retry_rejected` they are
  // sent again after a pause, without using an attempt, as long as the actor makes progress. That does not
  // cover those that kDropOldest has dropped. After a failover or a restart, they also wait for room in
  // their connection.
  std::chrono::milliseconds hand_over{10'000};
  // Makes a message wait for a holder until its deadline, even if the name never had one.
  bool wait_for_holder = false;

  bool Retries(Delivery delivery) const;

  // kInvalidArgument names the field and its range.
  absl::Status Check() const;
  std::string ToString() const;
  // kInvalidArgument gives the byte offset of a syntax error, counted from 0, or the error of
  // Check.
  static absl::StatusOr<CallPolicy> Parse(std::string_view text);

  friend bool operator==(const CallPolicy&, const CallPolicy&) = default;
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_CALL_POLICY_H_
