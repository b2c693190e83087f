// SuccessionRounds: the Succession of a real host: asks the other hosts every second, and begins or
// drops the table of the directory as their promises say.
//
// Any thread, unless a function says otherwise.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_SUCCESSION_ROUNDS_H_
#define GRID_GRID_DIRECTORY_INTERNAL_SUCCESSION_ROUNDS_H_

#include <boost/asio/io_context.hpp>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "grid/base/log.h"
#include "grid/base/log_limit.h"
#include "grid/directory/directory_server.h"
#include "grid/directory/internal/hosted_protocol.h"
#include "grid/directory/internal/io_gate.h"
#include "grid/directory/internal/registry_host.h"
#include "grid/directory/internal/succession.h"
#include "grid/transport/loop_timer.h"
#include "handlers/registrar.h"

namespace grid::internal {

struct SuccessionRoundsOptions {
  boost::asio::io_context* io = nullptr;
  std::shared_ptr<Clock> clock;
  std::shared_ptr<LogSink> log;
  std::vector<DirectoryHost> hosts;
  size_t self = 0;  // which of them we are
  // Of each table that we begin, but for what depends on the time. `expected`: the members that are
  // configured.
  RegistryOptions table;
};

class SuccessionRounds final : public std::enable_shared_from_this<SuccessionRounds> {
 public:
  SuccessionRounds(SuccessionRoundsOptions options, std::shared_ptr<RegistryHost> host);

  // Registers the handler for the other hosts' questions, which may outlive this.
  absl::Status Serve(Registrar& registrar);
  // Whether `member` may have a session. One that is not configured waits until a majority of the
  // hosts knows that there are such members: the next keeper can't know whether all have claimed.
  bool Admits(const std::string& member);
  void Start();
  // Hands the directory over, as this process ends. `done` is called on the thread of `io` once
  // every other host has heard of it, or after a second.
  void Leave(absl::AnyInvocable<void()> done);
  // Ends the rounds. No other thread uses `io` for them once this has returned.
  void Close();

 private:
  absl::StatusOr<PromiseAnswerMessage> OnAsked(const PromiseCallMessage& message,
                                               const std::string& caller);
  // The thread of `io`.
  void Round();
  void OnAnswer(size_t host, const PromiseCall& call, TimePoint asked,
                const absl::StatusOr<PromiseAnswerMessage>& answer);
  // Begins, extends or drops the table, and sets the timer.
  void Apply();
  void Begin(TimePoint until);
  void Plan();

  const SuccessionRoundsOptions options_;
  std::vector<std::string> names_;  // of the hosts
  const std::shared_ptr<RegistryHost> host_;
  const std::shared_ptr<IoGate> gate_;
  std::mutex mutex_;
  Succession succession_ ABSL_GUARDED_BY(mutex_);
  std::optional<LoopTimer> timer_;  // the thread of `io`; empty before Start and after Close
  // Hosts that refuse us for our list. They may have a keeper that we hear nothing of.
  std::vector<std::string> with_other_lists_;
  bool keeps_ = false;
  LogLimit warnings_{std::chrono::hours(1), 16};
  std::vector<absl::AnyInvocable<void()>> leaving_;
  size_t unheard_ = 0;  // hosts that have not answered since we leave
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_SUCCESSION_ROUNDS_H_
