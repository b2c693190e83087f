// The kinds that the tests of isolated actors have in both programs: the host's and, started by it,
// the actor's own.
#ifndef GRID_TESTS_LIVE_ACTORS_ISOLATED_KINDS_H_
#define GRID_TESTS_LIVE_ACTORS_ISOLATED_KINDS_H_

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <memory>
#include <stdexcept>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/isolated_client.h"
#include "grid/actor/kind.h"

namespace grid::live {

inline constexpr MessageType<std::string, std::string> kEcho{"echo"};
inline constexpr MessageType<std::string, std::string> kRepeat{"repeat"};  // eight times
inline constexpr MessageType<std::string, int64_t> kPid{"pid"};
inline constexpr MessageType<std::string, std::string> kWhoAsks{"who-asks"};
inline constexpr MessageType<std::string, bool> kLeaseValid{"lease-valid"};
inline constexpr MessageType<std::string, bool> kAwaitLeaseEnd{"await-lease-end"};  // 10 s at most
inline constexpr MessageType<std::string, std::string> kFail{"fail"};
inline constexpr MessageType<std::string, std::string> kDrop{"drop"};
inline constexpr MessageType<std::string, std::string> kSay{"say"};
inline constexpr MessageType<std::string, std::string> kCrash{"crash"};
inline constexpr MessageType<std::string, std::string> kExit{"exit"};
inline constexpr MessageType<std::string, std::string> kHang{"hang"};
inline constexpr MessageType<std::string, int64_t> kRunShell{"run-shell"};
// Forks a child that waits, and responds with its id. With a signal's number it sends that at once, and
// responds with the child's status.
inline constexpr MessageType<std::string, int64_t> kForkChild{"fork-child"};
// To whoever is below the path that is sent.
inline constexpr MessageType<std::string, std::string> kCallOn{"call-on"};
inline constexpr MessageType<std::string> kSendOn{"send-on"};
inline constexpr MessageType<std::string> kCallName{"call-name"};
inline constexpr MessageType<std::string> kUseSystemOnCancel{"use-system-on-cancel"};

inline CallPolicy Within(std::chrono::milliseconds deadline) {
  CallPolicy policy;
  policy.deadline = deadline;
  return policy;
}

class Worker final : public Actor {
 public:
  using Text = absl::StatusOr<std::string>;

  explicit Worker(const StartArguments& arguments) : arguments_(arguments) {
    if (!Parameter("_hook").empty()) BeforeStop([this](ActorContext&) { return Save(); });
    if (Parameter("_exit") == "say")
      std::atexit([] { std::fputs("the exit handler ran\n", stderr); });
    if (Parameter("_exit") == "hang") std::atexit([] { Hang(); });
    On(kRunShell, [](const std::string& command, ActorContext&) -> absl::StatusOr<int64_t> {
      return std::system(command.c_str());
    });
    On(kForkChild, [](const std::string& signal, ActorContext&) -> absl::StatusOr<int64_t> {
      const pid_t child = fork();
      if (child == 0) {
        alarm(30);
        Hang();
      }
      if (signal.empty()) return child;
      int status = 0;
      kill(child, std::stoi(signal));
      waitpid(child, &status, 0);
      return status;
    });
    On(kEcho, [](const std::string& text, ActorContext&) -> Text { return text; });
    On(kRepeat, [](const std::string& text, ActorContext&) -> Text {
      std::string answer;
      for (int i = 0; i < 8; ++i) answer += text;
      return answer;
    });
    On(kPid, [](const std::string&, ActorContext&) -> absl::StatusOr<int64_t> { return getpid(); });
    On(kWhoAsks, [this](const std::string&, ActorContext& context) -> Text {
      return context.sender().process.host + " started by " + arguments_.caller.host +
             ", message " +
             std::to_string(context.sender().publication.value_or(Publication()).sequence);
    });
    On(kLeaseValid, [](const std::string&, ActorContext& context) -> absl::StatusOr<bool> {
      return context.lease().valid();
    });
    On(kAwaitLeaseEnd, [](const std::string&, ActorContext& context) -> absl::StatusOr<bool> {
      for (int i = 0; i < 10'000 && context.lease().valid(); ++i) usleep(1000);
      return !context.lease().valid();
    });
    On(kFail,
       [](const std::string& text, ActorContext&) -> Text { return absl::DataLossError(text); });
    On(kDrop, [](const std::string&, Reply<std::string>, ActorContext&) {});
    On(kSay, [](const std::string& text, ActorContext&) -> Text {
      std::fprintf(stderr, "%s\n", text.c_str());
      return text;
    });
    On(kCrash, [](const std::string&, ActorContext&) -> Text { std::abort(); });
    On(kExit, [](const std::string&, ActorContext&) -> Text { _exit(3); });
    On(kHang, [](const std::string&, ActorContext&) -> Text { Hang(); });
    On(kCallOn, [](const std::string& path, ActorContext& context) -> asio::awaitable<Text> {
      const Recipients to = Below(path, context);
      const absl::StatusOr<Answer<std::string>> answer = co_await to.Call(kEcho, path);
      if (!answer.ok()) co_return answer.status();
      co_return answer->value;
    });
    On(kUseSystemOnCancel, [](const std::string&, ActorContext& context) {
      std::promise<absl::Status> used;
      std::future<absl::Status> result = used.get_future();
      context.OnCancel([&context, used = std::move(used)]() mutable {
        try {
          (void)context.system();
          used.set_value(absl::OkStatus());
        } catch (const std::logic_error& error) {
          used.set_value(absl::FailedPreconditionError(error.what()));
        }
      });
      return result.get();
    });
    On(kCallName,
       [](const std::string& name, ActorContext& context) -> asio::awaitable<absl::Status> {
         const Recipients to = context.system().To(name);
         co_return co_await to.Send(kEcho, name);
       });
    On(kSendOn,
       [](const std::string& path, ActorContext& context) -> asio::awaitable<absl::Status> {
         const Recipients to = Below(path, context);
         co_return co_await to.Send(kEcho, path);
       });
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    lease_ = context.lease();
    const std::string mode = Parameter("_start");
    if (mode.empty()) co_return absl::OkStatus();
    if (mode == "fail") co_return absl::DataLossError("no disk");
    if (mode == "crash") std::abort();
    Hang();
  }
  void OnStop(const absl::Status&) override {
    const std::string mode = Parameter("_stop");
    if (mode.empty()) return;
    if (mode == "hang") Hang();
    usleep(200'000);
    std::fprintf(stderr, "stopped with a lease that %s\n", lease_.valid() ? "holds" : "is lost");
  }

 private:
  asio::awaitable<absl::Status> Save() {
    if (Parameter("_hook") == "hang") Hang();
    if (Parameter("_hook") == "fail") co_return absl::UnavailableError("no store");
    std::fprintf(stderr, "saved with a lease that %s\n", lease_.valid() ? "holds" : "is lost");
    co_return absl::OkStatus();
  }
  static Recipients Below(const std::string& path, ActorContext& context) {
    return context.system().To(Selector::Under(*Path::Parse(path)), {},
                               Within(std::chrono::seconds(2)));
  }
  std::string Parameter(const std::string& key) const {
    const auto found = arguments_.parameters.find(key);
    return found == arguments_.parameters.end() ? "" : found->second;
  }
  [[noreturn]] static void Hang() {
    for (;;) pause();
  }

  const StartArguments arguments_;
  LeaseToken lease_;
};

inline KindTable IsolatedKinds() {
  KindTable kinds;
  const absl::Status status = kinds.Add({.path = *Path::Parse("test/worker"),
                                         .factory =
                                             [](const StartArguments& arguments) {
                                               return absl::StatusOr<std::unique_ptr<Actor>>(
                                                   std::make_unique<Worker>(arguments));
                                             },
                                         .placement = Placement::Spread().Isolated()});
  if (!status.ok()) std::abort();
  Kind fenced = kinds.kinds().begin()->second;
  Kind hasty = fenced;
  hasty.path = *Path::Parse("test/hasty");
  hasty.options.stop_timeout = std::chrono::milliseconds(50);
  if (!kinds.Add(std::move(hasty)).ok()) std::abort();
  fenced.path = *Path::Parse("test/fenced");
  fenced.options.fenced_stop_hook = true;
  if (!kinds.Add(std::move(fenced)).ok()) std::abort();
  return kinds;
}

// The start parameters _member and _token say how the worker reaches others; without them it reaches
// none. _error: why there can't be a client.
inline absl::StatusOr<IsolatedClient> IsolatedClientOf(const IsolatedClientArguments& arguments) {
  const StartParameters& parameters = arguments.start.parameters;
  if (parameters.contains("_error")) return absl::PermissionDeniedError(parameters.at("_error"));
  if (!parameters.contains("_member")) return IsolatedClient();
  grid::NodeOptions options{
      .members = {parameters.at("_member")}, .workers = 1, .actor_threads = 1};
  options.manager.token = parameters.at("_token");
  options.manager.log = NullLog();
  return IsolatedClient{.node = std::move(options)};
}

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_ACTORS_ISOLATED_KINDS_H_
