// ProcessRunner: starts and ends the processes of isolated actors; and IsolatedProcess, one of
// them, as the host sees it.
//
//   starting --kStarted--> running --Stop--> stopping --end of pipe--> reaped
//       |                     |                  | too late: killed      ^
//       +--- too late: killed, or the process ends by itself ------------+
//
// Everything runs on the thread of `io`, unless a comment says otherwise.
#ifndef GRID_GRID_ACTOR_INTERNAL_ISOLATED_PROCESS_RUNNER_H_
#define GRID_GRID_ACTOR_INTERNAL_ISOLATED_PROCESS_RUNNER_H_

#include <sys/types.h>

#include <atomic>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/internal/isolated/isolated_pipe.h"
#include "grid/actor/isolated_processes.h"
#include "grid/actor/letter.h"
#include "grid/base/log.h"
#include "grid/base/totals.h"
#include "grid/directory/lease_token.h"
#include "grid/loop/loop_timer.h"
#include "handlers/completion.h"

namespace grid::internal {

struct IsolatedProcessesOptions {
  // Starts the processes and reads from them. It must outlive the IsolatedProcesses and its actors.
  // Each thread that runs it must keep doing so while processes exist, because the kernel ends a
  // process when the thread that started it ends. Required.
  boost::asio::io_context* io = nullptr;
  // The program to run, which needs the hook and the same kinds.
  std::string program = "/proc/self/exe";
  // Time for OnStop and the end of the actor's system, before the process is killed. An actor with a
  // stop hook gets its ActorOptions::stop_timeout in addition. Once the actor has stopped, the process
  // has this time again to exit.
  std::chrono::milliseconds stop{5'000};

  size_t max_processes = 100;                  // beyond it starts fail, kResourceExhausted
  size_t max_frame_bytes = size_t{128} << 20;  // of one message or response, with its header
  size_t max_line_bytes = 4096;                // of standard error; longer lines are split
  std::shared_ptr<LogSink> log = nullptr;      // null: DefaultLog
  // How the process connects to the host's cluster.
  std::map<std::string, std::string> node_settings = {};
};

class IsolatedProcess;

class ProcessRunner final : public std::enable_shared_from_this<ProcessRunner> {
 public:
  explicit ProcessRunner(IsolatedProcessesOptions options);

  asio::io_context& io() { return *options_.io; }
  const IsolatedProcessesOptions& options() const { return options_; }
  Clock& clock() { return *clock_; }
  Totals<IsolatedProcessesStats>& counters() { return counters_; }
  void Log(LogLevel level, const std::string& line) const { options_.log->Log(level, line); }

  // kResourceExhausted beyond max_processes; kCancelled once closed.
  absl::Status Enter(const std::shared_ptr<IsolatedProcess>& process);
  void Leave(const std::shared_ptr<IsolatedProcess>& process);
  // Kills them all, and waits for their ends.
  void Close();

 private:
  const IsolatedProcessesOptions options_;
  const std::shared_ptr<Clock> clock_;
  Totals<IsolatedProcessesStats> counters_;
  std::set<std::shared_ptr<IsolatedProcess>> processes_;
  bool closed_ = false;
};

// Owns a ProcessRunner. Any thread, but the destructor must run on a thread that runs `io`, or while
// none does. It kills the processes that are left, and waits for them.
class IsolatedProcesses {
 public:
  explicit IsolatedProcesses(IsolatedProcessesOptions options);
  ~IsolatedProcesses();

  // For KindHostOptions::isolate.
  std::function<ActorFactory(const StartArguments& arguments)> isolate();
  IsolatedProcessesStats Stats() const;

 private:
  const std::shared_ptr<ProcessRunner> runner_;
};

class IsolatedProcess final : public std::enable_shared_from_this<IsolatedProcess> {
 public:
  IsolatedProcess(std::shared_ptr<ProcessRunner> runner, const StartArguments& arguments);

  asio::io_context& io() { return runner_->io(); }

  // Called when the actor wants to stop, or has stopped, by itself; perhaps several times. Letters
  // may be delivered until Stop.
  using StopFunction = std::function<void(StopMode mode, const absl::Status& why)>;

  // `start`: a kStart frame. Completes once the actor there has started, or with why not.
  void Start(IsolatedFrame start, LeaseToken lease, StopFunction stop,
             Completion<absl::Status> completion);
  // `letter`: a kLetter frame without its id; `content`: Letter::content(). `handled` completes
  // with OK when the actor can take the next one, which may be before `reply` has its answer.
  void Deliver(uint64_t id, IsolatedFrame letter, const Buffer& content, ReplyToken reply,
               Completion<absl::Status> handled);
  // The sender no longer waits: the letter is answered with kCancelled if it is still open.
  void Cancel(uint64_t id);
  // The actor there stops, and with it the process; it is killed when that takes too long.
  void Stop();
  // Any thread; also before Start, which then fails with kCancelled.
  void Kill();
  // Kills the process, and waits for its end. `io` need not run.
  void End();
  // After Start has completed with OK. Completes when the process is gone: with the reason, or with
  // OK when it was told to end. A second wait ends the first with OK.
  void WaitEnd(Completion<absl::Status> completion);
  // Any thread, once Start has completed.
  bool has_stop_hook() const { return hook_time_ > Duration(0); }
  // Any thread, once the process is gone.
  const absl::Status& hook_error() const { return hook_error_; }

 private:
  // A letter without its answer.
  struct Open {
    ReplyToken reply;
    Completion<absl::Status> handled;  // null: completed
  };

  absl::Status Spawn(int& fd);
  void ReadErrors();
  void OnFrame(IsolatedFrame frame, Buffer payload);
  void OnPipeEnd(bool wait);
  void OnLimit();
  void TellLease();
  // Looks whether the process has ended; with `wait`, until it has.
  void Reap(bool wait);
  void OnReaped(int status);
  void FinishStart(absl::Status status);
  void Answer(Open open, LetterOutcome outcome);

  const std::shared_ptr<ProcessRunner> runner_;
  const std::string name_;
  const std::shared_ptr<const PluginFile> plugin_;  // null: the program itself has the kind
  const std::chrono::milliseconds start_timeout_;
  std::mutex mutex_;  // for pid_ and kill: the id of a reaped process may be another's by now
  pid_t pid_ = 0;     // 0: none, or reaped
  std::shared_ptr<IsolatedPipe> pipe_;
  std::unique_ptr<asio::posix::stream_descriptor> errors_;
  std::string error_text_;
  Completion<absl::Status> start_;  // until it has started
  Completion<absl::Status> wait_end_;
  std::optional<absl::Status> end_;  // what that completes with
  absl::Status failed_;              // why we have ended it; OK: we haven't
  std::map<uint64_t, Open> open_;
  StopFunction stop_;
  Duration hook_time_{0};  // the limit of the stop hook, if there is one
  bool has_own_client_ = false;
  absl::Status hook_error_ = absl::DataLossError("its process ended before its stop hook did");
  LeaseToken lease_;
  TimePoint lease_told_{};
  bool actor_stopped_ = false;
  LoopTimer limit_timer_;  // of the start, later of the stop, and then of the exit
  LoopTimer lease_timer_, reap_timer_;
  int reaps_ = 0;
  std::atomic<bool> stopping_{false};  // told to end
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_ISOLATED_PROCESS_RUNNER_H_
