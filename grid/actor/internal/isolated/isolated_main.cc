#include "grid/actor/internal/isolated/isolated_main.h"

#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <charconv>
#include <cstdlib>
#include <exception>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/actor_cell.h"
#include "grid/actor/internal/host/reply_to.h"
#include "grid/actor/internal/isolated/isolated_pipe.h"
#include "grid/actor/internal/send/actor_protocol.h"
#include "grid/actor/isolated_processes.h"
#include "grid/base/uninherited_signals.h"
#include "grid/loop/io_strand.h"
#include "handlers/internal/resources.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace internal {

// A letter that the host has sent, until it has its answer. Any thread.
class OpenLetter final : public Cancellation {
 public:
  OpenLetter(uint64_t id, Acknowledgement acknowledge) : id_(id), acknowledge_(acknowledge) {}

  uint64_t id() const { return id_; }  // as the host has numbered it
  Acknowledgement acknowledge() const { return acknowledge_; }
  bool answered() const { return answered_.load(std::memory_order_acquire); }
  void SetAnswered() { answered_.store(true, std::memory_order_release); }

 private:
  const uint64_t id_;
  const Acknowledgement acknowledge_;
  std::atomic<bool> answered_{false};
};

// Wraps the actor. When a handler has ended without an answer, the host is told that the next
// letter may come; otherwise the answer tells it. On the actor's thread.
class IsolatedGuest final : public Actor {
 public:
  // `handled` is called with the letter's id when its handler has ended without an answer.
  IsolatedGuest(std::unique_ptr<Actor> actor, std::function<void(uint64_t id)> handled)
      : actor_(std::move(actor)), handled_(std::move(handled)) {
    OnOther(CoroutineBehaviour(
        [this](Letter& letter, ActorContext& context) { return Handle(letter, context); }));
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    asio::awaitable<absl::Status> start = actor_->OnStart(context);
    absl::Status started;
    if (start.valid()) started = co_await std::move(start);
    stop_hook_ = std::move(actor_->stop_hook_);
    co_return started;
  }
  void OnStop(const absl::Status& why) override { actor_->OnStop(why); }

 private:
  void OnMailboxEnd(const absl::Status& why) override { actor_->OnMailboxEnd(why); }

  asio::awaitable<void> Handle(Letter& letter, ActorContext& context) {
    // The handler may take the letter with it.
    const auto open = std::static_pointer_cast<OpenLetter>(letter.cancellation);
    // Restore the level only now, because the mailbox would have acknowledged the letter again.
    letter.acknowledge = open->acknowledge();
    if (running_++ == 0) actor_->replaced_.clear();
    const absl::Cleanup ended = [this] { --running_; };
    const Behaviour* const behaviour = actor_->Find(letter.type());
    if (behaviour == nullptr) {
      letter.reply.Refuse(UnknownTypeError(context.name().text(), letter.type()));
      co_return;
    }
    if (const auto* const plain = std::get_if<PlainBehaviour>(behaviour)) {
      (*plain)(letter, context);
    } else {
      co_await std::get<CoroutineBehaviour> (*behaviour)(letter, context);
    }
    // What the letter still has to answer is answered when it goes, which is now.
    if (!letter.reply && !open->answered()) handled_(open->id());
  }

  const std::unique_ptr<Actor> actor_;
  const std::function<void(uint64_t id)> handled_;
  size_t running_ = 0;  // handlers
};

namespace {

// Until the host has said; it has checked what it sends.
constexpr size_t kMaxFrameBytes = UINT32_MAX;

// The process of one actor: two threads, one for the pipe, so that it is heard whatever the actor
// does, and one for the actor; those of its manager, where it calls others.
class IsolatedMain {
 public:
  IsolatedMain(const KindTable& kinds, const IsolatedClientFunction& client,
               const IsolatedNode& node)
      : kinds_(kinds), client_(client), node_(node) {}

  int Run() {
    IoStrand::Of(io_).AssumeOneThread();
    pipe_ = std::make_shared<IsolatedPipe>(io_, kIsolatedFd, kMaxFrameBytes);
    // The host is gone, and with it whom any of this is for: nothing is waited for.
    pipe_->Start([this](IsolatedFrame frame,
                        Buffer payload) { OnFrame(std::move(frame), std::move(payload)); },
                 [] { _exit(EXIT_FAILURE); });
    std::thread actors = NamedThread("grid-actor", [this] { actors_.run(); });
    io_.run();
    // Leave the thread running, because the actor may have left work on it.
    actors.detach();
    std::fflush(nullptr);
    // Skip the exit handlers without a lease, because they could overwrite the next holder's data.
    if (lease_ != nullptr && !lease_->Valid()) _exit(EXIT_SUCCESS);
    return EXIT_SUCCESS;
  }

 private:
  void OnFrame(IsolatedFrame frame, Buffer payload) {
    switch (frame.what) {
      case IsolatedFrame::kStart:
        return Start(std::move(frame));
      case IsolatedFrame::kLetter:
        return Put(std::move(frame), std::move(payload));
      case IsolatedFrame::kNodeSettings:
        has_node_settings_ = true;
        return node_settings_.set_value(std::move(frame.node_settings));
      case IsolatedFrame::kCancel:
        if (const auto found = open_.find(frame.id); found != open_.end()) {
          found->second->Cancel(absl::CancelledError("cancelled by the sender"));
        }
        return;
      case IsolatedFrame::kLease:
        if (lease_ != nullptr) lease_->Extend(LeaseEndFromWire(frame.time, lease_->Suspended()));
        // The host kills the process of any other actor.
        if (cell_ != nullptr && cell_->options().fenced_stop_hook && !lease_->Valid()) {
          cell_->LoseLease(cell_->lease().why());
        }
        return;
      case IsolatedFrame::kStop:
        stop_ = true;
        if (stopped_) return End();
        if (cell_ != nullptr) cell_->Stop(StopMode::kAfterCurrent);
        return;
      default:
        return;
    }
  }

  void Start(IsolatedFrame frame) {
    absl::StatusOr<StartArguments> arguments = FromMessage(frame.start);
    if (!arguments.ok()) return FailStart(arguments.status());
    arguments->caller = CallerOf(frame);
    pipe_->SetMaxFrameBytes(frame.max_frame_bytes);
    const Kind* const kind = kinds_.Find(arguments->name);
    if (kind == nullptr) {
      return FailStart(absl::NotFoundError(
          absl::StrCat("this program has no kind for ", arguments->name.text())));
    }
    lease_ = std::make_shared<LeaseToken::State>(
        RealClock(), LeaseEndFromWire(frame.time, LeaseToken::SuspendedBy(*RealClock())));
    runtime_ = std::make_shared<ActorRuntime>(io_, actors_, RealClock(), DefaultLog());
    // Its mailbox is with the host, which then stops us.
    runtime_->stop_self = [this](StopMode mode) {
      Say({.what = IsolatedFrame::kStop, .mode = static_cast<uint8_t>(mode)});
    };
    const Name name = arguments->name;
    const std::string local = IsolatedClientName(name, frame.epoch);
    if (client_ == nullptr) {
      if (frame.of_node) UseMembersCredentials(local);
    } else if (const absl::Status used = UseOwnClient({*arguments, local}); !used.ok()) {
      return FailStart(
          {used.code(), absl::StrCat("the client of the actor's process: ", used.message())});
    }
    ActorOptions options = kind->options;
    options.idle = {};  // the host decides when an idle actor stops
    cell_ = std::make_shared<ActorCell>(
        runtime_, name, std::move(options),
        [this, kind, start = *std::move(arguments)] { return MakeGuest(*kind, start); });
    cell_->Start(
        frame.epoch, LeaseToken(lease_), Completion<absl::Status>([this](absl::Status started) {
          const bool hook = started.ok() && cell_->started_with_hook();
          PostTo(io_, [this, hook, started = std::move(started)] { OnStarted(started, hook); });
        }));
  }

  void UseMembersCredentials(const std::string& local) {
    runtime_->lazy_system = [this, local]() -> ActorSystem& {
      // Refuse to wait for the settings on the thread that must receive them.
      if (io_.get_executor().running_in_this_thread() && !has_node_settings_)
        throw std::logic_error("call system() once in a handler before OnCancel or OnLost uses it");
      static const NodeOptions options = node_.inherit(FetchNodeSettings());
      return node_.system(options, local);
    };
  }

  absl::Status UseOwnClient(const IsolatedClientArguments& arguments) {
    (void)pipe_->Send({.what = IsolatedFrame::kOwnClient});
    absl::StatusOr<IsolatedClient> client;
    try {
      client = client_(arguments);
    } catch (...) {
      return absl::InternalError(ExceptionText(std::current_exception()));
    }
    if (!client.ok() || !client->node.has_value()) return client.status();
    runtime_->lazy_system = std::bind_front(node_.system, *client->node, arguments.local);
    return absl::OkStatus();
  }

  // The actor's threads.
  absl::StatusOr<std::unique_ptr<Actor>> MakeGuest(const Kind& kind, const StartArguments& start) {
    absl::StatusOr<std::unique_ptr<Actor>> actor = kind.factory(start);
    if (!actor.ok() || *actor == nullptr) return actor;
    return std::make_unique<IsolatedGuest>(*std::move(actor), [this](uint64_t id) {
      Say({.what = IsolatedFrame::kHandled, .id = id});
    });
  }
  std::map<std::string, std::string> FetchNodeSettings() {
    std::future<std::map<std::string, std::string>> settings = node_settings_.get_future();
    Say({.what = IsolatedFrame::kNodeSettings});
    return settings.get();
  }
  void Say(IsolatedFrame frame) {
    PostTo(io_, [this, frame = std::move(frame)] { (void)pipe_->Send(frame); });
  }

  void FailStart(const absl::Status& why) {
    (void)pipe_->Send({.what = IsolatedFrame::kStarted}, PayloadOf(why));
    End();
  }

  void OnStarted(const absl::Status& started, bool has_stop_hook) {
    if (!started.ok()) return FailStart(started);
    const std::chrono::nanoseconds limit = cell_->options().stop_timeout;
    (void)pipe_->Send({.what = IsolatedFrame::kStarted, .time = has_stop_hook ? limit.count() : 0},
                      PayloadOf(absl::OkStatus()));
    cell_->OnStopped(
        [this](const absl::Status& why) { PostTo(io_, [this, why] { Finish(why); }); });
  }

  void Put(IsolatedFrame frame, Buffer payload) {
    auto letter =
        std::make_shared<OpenLetter>(frame.id, static_cast<Acknowledgement>(frame.acknowledge));
    open_[frame.id] = letter;
    auto sender = std::make_shared<Sender>(
        Sender{.process = CallerOf(frame),
               .publication = PublicationFrom(frame.published).value_or(std::nullopt),
               .meta = MetaOf(frame),
               .excess_us = frame.excess_us});
    if (!frame.actor.empty()) sender->actor = *Name::Parse(frame.actor);
    sender->set_topic(frame.topic);
    ReplyToken reply = ReplyTo([this, letter](LetterOutcome outcome) {
      letter->SetAnswered();
      PostTo(io_, [this, id = letter->id(), outcome = std::move(outcome)] { Answer(id, outcome); });
    });
    cell_->Put(Letter{.message = std::move(payload),
                      .type_bytes = frame.type_bytes,
                      .nil_body = frame.nil,
                      .deadline = FromWire(frame.time),
                      .sender = std::move(sender),
                      .cancellation = std::move(letter),
                      .reply = std::move(reply)});
  }

  void Answer(uint64_t id, const LetterOutcome& outcome) {
    open_.erase(id);
    const IsolatedFrame frame{.what = IsolatedFrame::kAnswer, .id = id};
    if (absl::Status sent = pipe_->Send(frame, PayloadOf(outcome)); !sent.ok()) {
      (void)pipe_->Send(frame, PayloadOf(WithDelivery(std::move(sent), Delivery::kExecuted)));
    }
  }

  // The actor is gone. Letters that are on their way are refused until the host has stopped, too.
  void Finish(const absl::Status& why) {
    node_.stop();
    const bool hook_failed = runtime_->counters[&ActorStats::stop_hooks_failed].load() > 0;
    (void)pipe_->Send({.what = IsolatedFrame::kStopped, .hook_failed = hook_failed},
                      PayloadOf(why));
    stopped_ = true;
    if (stop_) End();
  }
  void End() {
    pipe_->WhenSent([this] { io_.stop(); });
  }

  const KindTable& kinds_;
  const IsolatedClientFunction client_;
  const IsolatedNode node_;
  asio::io_context io_{1};
  asio::io_context actors_{1};
  const asio::executor_work_guard<asio::io_context::executor_type> work_{actors_.get_executor()};
  std::shared_ptr<IsolatedPipe> pipe_;
  std::shared_ptr<LeaseToken::State> lease_;
  std::promise<std::map<std::string, std::string>> node_settings_;
  bool has_node_settings_ = false;
  std::shared_ptr<ActorRuntime> runtime_;
  std::shared_ptr<ActorCell> cell_;
  std::map<uint64_t, std::shared_ptr<OpenLetter>> open_;
  bool stop_ = false;     // the host has said so
  bool stopped_ = false;  // and the actor has
};

}  // namespace

std::string IsolatedClientName(const Name& actor, uint64_t epoch) {
  constexpr size_t kMaxActorText = 200;  // of 255 bytes that a client's name may have
  const std::string& text = actor.text();
  return absl::StrCat(text.substr(text.size() - std::min(text.size(), kMaxActorText)), "@", epoch);
}

void PrepareIsolatedProcess() {
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  [[maybe_unused]] static const auto& socket = *new Uninherited(kIsolatedFd);
  // A terminal or a service manager signals all processes, and the host then acts for this one.
  // Unlike SIG_IGN, an empty handler is not inherited by the programs that the actor starts.
  struct sigaction nothing = {}, hangup = {};
  nothing.sa_handler = [](int) {};
  nothing.sa_flags = SA_RESTART;
  std::vector<int> numbers = {SIGINT, SIGTERM};
  // Keep a handler of SIGHUP, with which the program may reopen its logs.
  sigaction(SIGHUP, nullptr, &hangup);
  if (hangup.sa_handler == SIG_DFL) numbers.push_back(SIGHUP);
  static auto& signals = *new std::list<UninheritedSignals>;
  signals.emplace_back(numbers, [&] {
    for (const int number : numbers) sigaction(number, &nothing, nullptr);
  });
}

}  // namespace internal

std::optional<Name> IsolatedActorName(int argc, char** argv) {
  if (argc < 4 || std::string_view(argv[1]) != internal::kIsolatedFlag) return std::nullopt;
  const absl::StatusOr<Name> name = Name::Parse(argv[3]);
  return name.ok() ? std::optional<Name>(*name) : std::nullopt;
}

std::optional<int> internal::RunIsolatedWith(int argc, char** argv, const KindTable& kinds,
                                             const IsolatedClientFunction& client,
                                             const IsolatedNode& node) {
  if (argc < 3 || std::string_view(argv[1]) != internal::kIsolatedFlag) return std::nullopt;
  PrepareIsolatedProcess();
  // A host that has gone before that call is no longer our parent.
  const std::string_view parent = argv[2];
  pid_t expected = 0;
  std::from_chars(parent.data(), parent.data() + parent.size(), expected);
  if (getppid() != expected) return EXIT_FAILURE;
  // Never destroy it: the host takes the end of the socket for the end of the process.
  static auto& process = *new IsolatedMain(kinds, client, node);
  return process.Run();
}

}  // namespace grid
