// MessageEnds: records the end of each message to an actor, once, in the counters and in the trace.
// Metrics, spans, gridctl and the console read those two.
//
// | the message                                    | ends                            | by          |
// |------------------------------------------------|---------------------------------|-------------|
// | was handled, with any result                   | at its actor                    | Observe     |
// | has missed its deadline at the actor's member  | there, at that time             | OnTimeout   |
// | was dropped after its acknowledgement          | at its mailbox                  | OnUnhandled |
// | was rejected, or has found no actor            | at its sender, after any retry  | OnUnhandled |
// | is a client's or published, and was refused    | at the actor's member each time | OnUnhandled |
//
// The last row exists because operators can't see a client, and a publisher's retries never end.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_MESSAGE_ENDS_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_MESSAGE_ENDS_H_

#include <cstddef>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "grid/actor/internal/host/letter_ledger.h"
#include "grid/actor/letter.h"
#include "grid/base/clock.h"
#include "grid/mux/call_watch.h"

namespace grid::internal {

// Owns nothing that it refers to.
struct EndedMessage {
  static EndedMessage Of(std::string_view actor, const Letter& letter);

  std::string_view actor, type;
  const Caller& sender;
  CallMeta meta = {};
  TimePoint begun = {};
  size_t bytes = 0;
  bool published = false;
};

class MessageEnds {
 public:
  MessageEnds(LetterLedger& counters, const Clock& clock) : counters_(counters), clock_(clock) {}

  // Before the first message. Without it nothing is traced.
  void SetWatch(std::shared_ptr<CallWatch> watch) { watch_ = std::move(watch); }

  // The message's handler begins. Its response ends the message, or else the end of its ReplyToken.
  template <typename Answers>
  void Observe(std::string_view actor, Letter& letter, const std::shared_ptr<Answers>& answers,
               LetterCounters& counters) {
    if (watch_->active()) [[unlikely]] {
      return Trace(actor, letter, answers, counters);
    }
    letter.reply.Observe(answers, &counters);
  }
  void OnTimeout(const EndedMessage& message);
  void OnUnhandled(const EndedMessage& message, const absl::Status& why);
  // Only for the trace, because a start is no message.
  void OnFailedStart(const EndedMessage& start, const absl::Status& why);

 private:
  class TracedAnswer;

  [[gnu::cold]] void Trace(std::string_view actor, Letter& letter,
                           std::shared_ptr<AnswerObserver> answers, LetterCounters& counters);
  EndedCall RowOf(const EndedMessage& message, absl::StatusCode code) const;

  LetterLedger& counters_;
  const Clock& clock_;
  std::shared_ptr<CallWatch> watch_ = std::make_shared<CallWatch>();
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_MESSAGE_ENDS_H_
