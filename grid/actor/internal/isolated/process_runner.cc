#include "grid/actor/internal/isolated/process_runner.h"

#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/buffer.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/read_until.hpp>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/directory/internal/state_folders.h"
#include "grid/directory/internal/store_guard.h"
#include "grid/loop/io_strand.h"
#include "handlers/delivery.h"

extern char** environ;

namespace grid::internal {
namespace {

// Makes the child close every descriptor from `first` on.
void AddCloseFrom(posix_spawn_file_actions_t* actions, int first) {
#if defined(__GLIBC__) && (__GLIBC__ > 2 || __GLIBC_MINOR__ >= 34)
  posix_spawn_file_actions_addclosefrom_np(actions, first);
#else
  // Other C libraries need a list. It lacks what another thread opens without O_CLOEXEC from now on.
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc/self/fd", error), end;
       !error && entry != end; entry.increment(error)) {
    int fd = 0;
    if (absl::SimpleAtoi(entry->path().filename().string(), &fd) && fd >= first) {
      posix_spawn_file_actions_addclose(actions, fd);
    }
  }
#endif
}

using std::chrono::milliseconds;

// How often the lease is looked at: far more often than the margin of any lease.
constexpr milliseconds kLeasePeriod{200};
// A process whose pipe has ended is about to end itself.
constexpr milliseconds kReapPeriod{5};
constexpr int kReapsBeforeKill = 100;

absl::Status SystemError(const char* what, int error) {
  return absl::UnavailableError(absl::StrCat(what, ": ", std::strerror(error)));
}

std::string EndText(int status) {
  return WIFEXITED(status) ? absl::StrCat("has exited with status ", WEXITSTATUS(status))
                           : absl::StrCat("was killed by signal ", WTERMSIG(status));
}

IsolatedProcessesOptions WithDefaults(IsolatedProcessesOptions options) {
  options.log = internal::GuardedLog(options.log);
  options.max_line_bytes = std::clamp<size_t>(options.max_line_bytes, 1, size_t{1} << 30);
  return options;
}

}  // namespace

// --- ProcessRunner ---

// The clock is that of the machine: the processes have no other.
ProcessRunner::ProcessRunner(IsolatedProcessesOptions options)
    : options_(WithDefaults(std::move(options))), clock_(RealClock()) {}

absl::Status ProcessRunner::Enter(const std::shared_ptr<IsolatedProcess>& process) {
  if (closed_) return absl::CancelledError("can't start a process: shutting down");
  if (processes_.size() >= options_.max_processes) {
    ++counters_[&IsolatedProcessesStats::process_limit];
    return absl::ResourceExhaustedError(
        absl::StrCat("too many processes of isolated actors: the limit max_processes is ",
                     options_.max_processes));
  }
  processes_.insert(process);
  counters_[&IsolatedProcessesStats::running] = processes_.size();
  return absl::OkStatus();
}

void ProcessRunner::Leave(const std::shared_ptr<IsolatedProcess>& process) {
  processes_.erase(process);
  counters_[&IsolatedProcessesStats::running] = processes_.size();
}

void ProcessRunner::Close() {
  closed_ = true;
  for (const auto& process : std::set(processes_)) process->End();
}

// --- IsolatedProcess ---

IsolatedProcess::IsolatedProcess(std::shared_ptr<ProcessRunner> runner,
                                 const StartArguments& arguments)
    : runner_(std::move(runner)),
      name_(arguments.name.text()),
      plugin_(arguments.plugin),
      start_timeout_(arguments.start_timeout),
      limit_timer_(io(), runner_->clock(), [this] { OnLimit(); }),
      lease_timer_(io(), runner_->clock(), [this] { TellLease(); }),
      reap_timer_(io(), runner_->clock(), [this] { Reap(/*wait=*/false); }) {}

void IsolatedProcess::Start(IsolatedFrame start, LeaseToken lease, StopFunction stop,
                            Completion<absl::Status> completion) {
  start_ = std::move(completion);
  lease_ = std::move(lease);
  stop_ = std::move(stop);
  if (stopping_)
    return FinishStart(absl::CancelledError("the actor was stopped before it had started"));
  if (absl::Status entered = runner_->Enter(shared_from_this()); !entered.ok()) {
    // Another member may have room.
    return FinishStart(WithDelivery(std::move(entered), Delivery::kRejected));
  }
  int fd = -1;
  if (absl::Status spawned = Spawn(fd); !spawned.ok()) {
    runner_->Leave(shared_from_this());
    return FinishStart(WithDelivery(std::move(spawned), Delivery::kRejected));
  }
  pipe_ = std::make_shared<IsolatedPipe>(io(), fd, runner_->options().max_frame_bytes);
  pipe_->Start(
      [self = shared_from_this()](IsolatedFrame frame, Buffer payload) {
        self->OnFrame(std::move(frame), std::move(payload));
      },
      [self = shared_from_this()] { self->OnPipeEnd(/*wait=*/false); });
  ReadErrors();
  limit_timer_.Set(runner_->clock().Now() + start_timeout_);
  lease_told_ = lease_.until();
  start.time = ToWire(lease_told_);
  start.of_node = !runner_->options().node_settings.empty();
  start.max_frame_bytes = runner_->options().max_frame_bytes;
  lease_timer_.Set(runner_->clock().Now() + kLeasePeriod);
  if (absl::Status sent = pipe_->Send(start); !sent.ok()) {
    FinishStart(std::move(sent));
    Kill();
  }
}

absl::Status IsolatedProcess::Spawn(int& fd) {
  int pair[2], errors[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0) {
    return SystemError("socketpair", errno);
  }
  if (pipe2(errors, O_CLOEXEC) != 0) {
    const int error = errno;
    close(pair[0]);
    close(pair[1]);
    return SystemError("pipe", error);
  }
  posix_spawn_file_actions_t actions;
  posix_spawn_file_actions_init(&actions);
  posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_adddup2(&actions, errors[1], 2);
  posix_spawn_file_actions_adddup2(&actions, pair[1], kIsolatedFd);
  if (plugin_ != nullptr) {
    posix_spawn_file_actions_adddup2(&actions, plugin_->descriptor, kIsolatedPluginFd);
  }
  // It gets nothing else that the host has open.
  AddCloseFrom(&actions, (plugin_ != nullptr ? kIsolatedPluginFd : kIsolatedFd) + 1);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none, all;
  sigemptyset(&none);
  sigfillset(&all);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setsigdefault(&attributes, &all);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
  // A plugin that is no library is a script, and its path is that of the interpreter.
  const bool is_script = plugin_ != nullptr && plugin_->library == nullptr;
  const std::string& program = is_script ? plugin_->path : runner_->options().program;
  std::vector<std::string> words = {program};
  if (is_script) words.push_back(absl::StrCat("/proc/self/fd/", kIsolatedPluginFd));
  // The name is for IsolatedActorName, and for whoever looks at the list of processes.
  words.insert(words.end(), {kIsolatedFlag, std::to_string(getpid()), name_});
  if (plugin_ != nullptr && !is_script) words.push_back(plugin_->path);
  std::vector<char*> argv(words.size() + 1, nullptr);
  std::transform(words.begin(), words.end(), argv.begin(), [](auto& word) { return word.data(); });
  // Put these variables first, because getenv takes the first, and ours may have some of those names.
  std::string folders = PinStateFolders(), cluster = PinClusterOfProcess();
  std::vector<char*> variables = {folders.data(), cluster.data()};
  for (char** variable = environ; variable != nullptr && *variable != nullptr; ++variable)
    variables.push_back(*variable);
  variables.push_back(nullptr);
  pid_t pid = 0;
  const int error =
      posix_spawn(&pid, program.c_str(), &actions, &attributes, argv.data(), variables.data());
  posix_spawn_file_actions_destroy(&actions);
  posix_spawnattr_destroy(&attributes);
  close(pair[1]);
  close(errors[1]);
  if (error != 0) {
    close(pair[0]);
    close(errors[0]);
    return SystemError(program.c_str(), error);
  }
  {
    std::lock_guard lock(mutex_);
    pid_ = pid;
    if (stopping_) kill(pid_, SIGKILL);
  }
  fd = pair[0];
  errors_ = std::make_unique<asio::posix::stream_descriptor>(io(), errors[0]);
  return absl::OkStatus();
}

void IsolatedProcess::ReadErrors() {
  const size_t max = runner_->options().max_line_bytes;
  asio::async_read_until(
      *errors_, asio::dynamic_buffer(error_text_, max + 1), '\n',
      BindTo(io(), [self = shared_from_this(), max](boost::system::error_code error, size_t line) {
        const bool too_long = error == asio::error::not_found;
        std::string& text = self->error_text_;
        // Without its end, if the text has none.
        const size_t end = error ? std::min(text.size(), max) : line - 1;
        if (!error || end > 0) {
          self->runner_->Log(LogLevel::kWarning,
                             absl::StrCat("actor ", self->name_, ", process ", self->pid_, ": ",
                                          text.substr(0, end)));
        }
        text.erase(0, error ? end : line);
        if (!error || too_long) self->ReadErrors();
      }));
}

void IsolatedProcess::FinishStart(absl::Status status) {
  limit_timer_.Clear();
  if (!start_) return;
  ++(status.ok() ? runner_->counters()[&IsolatedProcessesStats::started]
                 : runner_->counters()[&IsolatedProcessesStats::start_failures]);
  auto start = std::move(start_);
  start.Complete(&io(), std::move(status));
}

void IsolatedProcess::OnLimit() {
  if (start_) {
    ++runner_->counters()[&IsolatedProcessesStats::start_timeouts];
    failed_ = absl::DeadlineExceededError(
        absl::StrCat("the process of ", name_, " has not started its actor within ",
                     start_timeout_.count(), " ms, the start_timeout of its kind"));
  } else {
    ++runner_->counters()[&IsolatedProcessesStats::killed];
    const std::string limit =
        actor_stopped_ ? absl::StrCat("the limit of its exit is ", runner_->options().stop.count())
                       : absl::StrCat("the limit ActorOptions::stop_timeout is ",
                                      duration_cast<milliseconds>(hook_time_).count());
    hook_error_ =
        absl::DeadlineExceededError(absl::StrCat("its process was killed: ", limit, " ms"));
    runner_->Log(LogLevel::kWarning,
                 absl::StrCat("actor ", name_, ", process ", pid_,
                              ": did not stop in time and is being killed; ",
                              actor_stopped_ ? "shorten its exit handlers"
                                             : "allow a longer stop timeout if it needs one"));
  }
  Kill();
}

void IsolatedProcess::TellLease() {
  if (pipe_ == nullptr) return;
  const TimePoint until = lease_.until();
  if (until != lease_told_) {
    lease_told_ = until;
    (void)pipe_->Send({.what = IsolatedFrame::kLease, .time = ToWire(until)});
  }
  lease_timer_.Set(runner_->clock().Now() + kLeasePeriod);
}

void IsolatedProcess::Deliver(uint64_t id, IsolatedFrame letter, const Buffer& content,
                              ReplyToken reply, Completion<absl::Status> handled) {
  Open open{.reply = std::move(reply), .handled = std::move(handled)};
  const auto refuse = [&](absl::Status why) {
    Answer(std::move(open), WithDelivery(std::move(why), Delivery::kRejected));
  };
  if (pid_ == 0 || stopping_ || pipe_ == nullptr) {
    return refuse(absl::UnavailableError(absl::StrCat("the process of ", name_, " has ended")));
  }
  letter.what = IsolatedFrame::kLetter;
  letter.id = id;
  if (absl::Status sent = pipe_->Send(letter, content.view()); !sent.ok()) {
    ++runner_->counters()[&IsolatedProcessesStats::frame_limit];
    return refuse(std::move(sent));
  }
  ++runner_->counters()[&IsolatedProcessesStats::letters];
  open_.emplace(id, std::move(open));
}

void IsolatedProcess::Answer(Open open, LetterOutcome outcome) {
  open.reply.Answer(std::move(outcome));
  if (open.handled) open.handled.Complete(&io(), absl::OkStatus());
}

void IsolatedProcess::Cancel(uint64_t id) {
  auto open = open_.extract(id);
  if (open.empty()) return;
  if (pipe_ != nullptr) (void)pipe_->Send({.what = IsolatedFrame::kCancel, .id = id});
  Answer(std::move(open.mapped()),
         WithDelivery(absl::CancelledError("cancelled"), Delivery::kMaybeExecuted));
}

void IsolatedProcess::Stop() {
  if (stopping_.exchange(true) || pid_ == 0) return;
  const Duration hook_time = actor_stopped_ ? Duration(0) : hook_time_;
  limit_timer_.Set(runner_->clock().Now() + runner_->options().stop + hook_time);
  TellLease();
  if (pipe_ != nullptr) (void)pipe_->Send({.what = IsolatedFrame::kStop});
}

void IsolatedProcess::Kill() {
  stopping_ = true;
  std::lock_guard lock(mutex_);
  if (pid_ > 0) kill(pid_, SIGKILL);
}

void IsolatedProcess::End() {
  Kill();
  OnPipeEnd(/*wait=*/true);
}

void IsolatedProcess::WaitEnd(Completion<absl::Status> completion) {
  if (wait_end_) wait_end_.Complete(&io(), absl::OkStatus());
  wait_end_ = std::move(completion);
  if (end_.has_value()) wait_end_.Complete(&io(), *end_);
}

void IsolatedProcess::OnFrame(IsolatedFrame frame, Buffer payload) {
  switch (frame.what) {
    case IsolatedFrame::kStarted: {
      const absl::Status status = OutcomeOf(std::move(payload)).status();
      if (!status.ok()) stopping_ = true;  // it ends by itself, and that is all there is to say
      hook_time_ = std::chrono::nanoseconds(frame.time);
      return FinishStart(status);
    }
    case IsolatedFrame::kStop:
      return stop_(static_cast<StopMode>(frame.mode), absl::OkStatus());
    case IsolatedFrame::kStopped: {
      const absl::Status why = OutcomeOf(std::move(payload)).status();
      hook_error_ = frame.hook_failed ? why : absl::OkStatus();
      actor_stopped_ = true;
      // Whatever ends it there ends it here: it was restarted as often as it may be.
      if (!stopping_) return stop_(StopMode::kAfterCurrent, why);
      return limit_timer_.Set(runner_->clock().Now() + runner_->options().stop);
    }
    case IsolatedFrame::kOwnClient:
      has_own_client_ = true;
      return;
    case IsolatedFrame::kNodeSettings:
      if (has_own_client_ || !pipe_
                                  ->Send({.what = IsolatedFrame::kNodeSettings,
                                          .node_settings = runner_->options().node_settings})
                                  .ok())
        Kill();
      return;
    case IsolatedFrame::kHandled:
      if (const auto open = open_.find(frame.id); open != open_.end() && open->second.handled) {
        open->second.handled.Complete(&io(), absl::OkStatus());
      }
      return;
    case IsolatedFrame::kAnswer:
      if (auto open = open_.extract(frame.id); !open.empty()) {
        Answer(std::move(open.mapped()), OutcomeOf(std::move(payload)));
      }
      return;
    default:
      return;
  }
}

void IsolatedProcess::OnPipeEnd(bool wait) {
  pipe_.reset();
  lease_timer_.Clear();
  Reap(wait);
}

void IsolatedProcess::Reap(bool wait) {
  if (pid_ == 0) return;
  int status = 0;
  bool reaped = false;
  {
    std::lock_guard lock(mutex_);
    pid_t gone = 0;
    do {
      gone = waitpid(pid_, &status, wait ? 0 : WNOHANG);
    } while (gone < 0 && errno == EINTR);
    reaped = gone != 0;
    if (reaped && gone != pid_) status = 0;
    if (reaped) pid_ = 0;
    // It has closed its end and goes on.
    if (!reaped && ++reaps_ == kReapsBeforeKill) kill(pid_, SIGKILL);
  }
  if (reaped) return OnReaped(status);
  reap_timer_.Set(runner_->clock().Now() + kReapPeriod);
}

void IsolatedProcess::OnReaped(int status) {
  const auto self = shared_from_this();
  const std::string text = absl::StrCat(
      "the process of ", name_, " ", EndText(status),
      start_ && WIFEXITED(status) ? "; check that main begins with RunIsolatedActor" : "");
  limit_timer_.Clear();
  const absl::Status why = failed_.ok() ? absl::UnavailableError(text) : failed_;
  end_.emplace();
  if (!stopping_) {
    ++runner_->counters()[&IsolatedProcessesStats::died];
    runner_->Log(LogLevel::kError, absl::StrCat("actor ", name_, ": ", why.message()));
    *end_ = why;
  }
  runner_->Leave(self);
  FinishStart(why);
  // Before the letters: the actor begins none for a process that is gone.
  if (wait_end_) wait_end_.Complete(&io(), *end_);
  for (auto& [id, open] : std::exchange(open_, {})) {
    Answer(std::move(open), WithDelivery(why, Delivery::kMaybeExecuted));
  }
}

}  // namespace grid::internal
