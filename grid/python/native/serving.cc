// Handlers and actors that are written in Python.
#include "grid/python/native/buffered_stream.h"
#include "grid/python/native/owned_node.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/append.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <future>
#include <thread>

#include "absl/strings/str_split.h"
#include "grid/actor/internal/isolated/isolated_main.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/isolated_processes.h"
#include "grid/python/native/saved_state.h"
#include "handlers/internal/schema.h"

namespace grid::python {
namespace {

struct Outcome {
  absl::StatusOr<Buffer> result = absl::UnavailableError("the Python handler has gone");
  bool rejected = false;  // the handler has not run
  // What an actor's handler has ordered. Only the actor's thread can carry it out.
  std::vector<std::pair<int, Period>> timers = {};  // with Python's numbers
  std::vector<std::string> topics = {};
  bool stop = false;
};

// One run of a Python handler. It responds once, at the latest when it is dropped.
struct Job {
  ~Job() { Finish(); }
  void Finish() {
    if (respond != nullptr) std::exchange(respond, nullptr)(std::move(outcome));
    node = nullptr;
  }

  NodeHandle node;  // `respond` needs its threads
  absl::AnyInvocable<void(Outcome)> respond;
  CancelHandle cancellation = std::make_shared<Cancellation>();  // the caller has gone
  CancelHandle interruption = cancellation;                      // cancels the job's task
  Outcome outcome;
};
using JobHandle = std::shared_ptr<Job>;

// The Python object that gets the jobs of a handler, or of a kind of actor.
struct Receiver {
  // Calls its `method` with a grid.Context and the arguments. The job's response ends `context`.
  template <typename Context, typename... Arguments>
  void Submit(std::string_view method, JobHandle job, Context& context, const Caller& caller,
              Deadline deadline, Arguments... arguments) const {
    job->node = node.lock();
    if (job->node == nullptr) return;  // it is being destroyed
    context.OnCancel([of = job->cancellation] { of->Cancel(absl::CancelledError("cancelled")); });
    TextPairs metadata;
    for (const auto entry : context.meta().metadata) metadata.emplace_back(entry.key, entry.value);
    address(method, std::move(job), caller.host, std::move(metadata), deadline,
            TraceForNestedCalls(context.meta()), std::move(arguments)...);
  }

  ReplyTo address;
  std::weak_ptr<OwnedNode> node;
};

template <bool kAttachment>
const internal::Schema& AnyMessagePack() {
  static const auto& schema =
      *new internal::Schema{internal::Schema::Format::kMessagePack, kAttachment, {{}}};
  return schema;
}

// Each shape is 0 for bytes, 1 for MessagePack, or 2 for MessagePack with an attachment.
HandlerTypes TypesOf(int request, int input, int response) {
  static constexpr internal::SchemaSource kOf[] = {{}, AnyMessagePack<false>, AnyMessagePack<true>};
  static std::optional<internal::SchemaSources> all[3][3][3];
  auto& schemas = all[request][input][response];
  if (!schemas.has_value()) schemas = {kOf[request], kOf[input], kOf[response]};
  const auto name = [](int shape) { return shape == 0 ? "" : "any"; };
  return {name(request), name(input), name(response), request * input * response != 0, &*schemas};
}

void ServeHandler(ReplyTo address, const NodeHandle& node, HandlerRef handler,
                  const std::string& name, int limit, bool streams, int request,
                  std::optional<int> input, int response) {
  const Receiver receiver{std::move(address), node};
  const SingleStarter single = [receiver](Buffer body, RequestContext& context, SingleReply reply) {
    auto job = std::make_shared<Job>();
    job->respond = [to = std::move(reply)](Outcome end) mutable { to(std::move(end.result)); };
    receiver.Submit("on_request", std::move(job), context, context.caller(), context.deadline(),
                    std::move(body));
  };
  const StreamStarter stream = [receiver](Stream opened, RequestContext& context) {
    const auto to = std::make_shared<BufferedStream>(std::move(opened));
    const auto job = std::make_shared<Job>();
    job->respond = [to](const Outcome& end) { to->Finish(end.result.status()); };
    receiver.Submit("on_stream", job, context, context.caller(), context.deadline(),
                    Buffer::CopyOf(to->initial()), to);
  };
  const HandlerId id = handler.id.Named(name);
  const HandlerTypes types = TypesOf(request, input.value_or(request), response);
  const HandlerLimits limits{.max_concurrent = static_cast<uint32_t>(limit)};
  const StreamSpec spec{.id = id, .in_capacity = input ? 1U : 0U, .types = types, .limits = limits};
  Check(streams
            ? node->manager().RegisterStream(spec, stream)
            : node->manager().RegisterSingle({.id = id, .types = types, .limits = limits}, single));
}

// Each handler is a coroutine that awaits a job, so mailboxes, order and leases work as for any actor.
class PythonActor final : public Actor {
 public:
  PythonActor(std::shared_ptr<const Receiver> kind, std::weak_ptr<StateStore> store,
              const StartArguments& start)
      : kind_(std::move(kind)),
        store_(std::move(store)),
        start_(start.name.text(), {start.parameters.begin(), start.parameters.end()}) {
    OnOther(CoroutineBehaviour(std::bind_front(&PythonActor::Handle, this)));
    BeforeStop(std::bind_front(&PythonActor::RunStopHook, this));
  }
  ~PythonActor() override { kind_->address(std::string_view("on_end"), number_); }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    const auto state = std::make_shared<SavedState>(store_, context.name(), context.epoch());
    std::pair start(std::pair(start_, state), static_cast<int64_t>(context.epoch()));
    const absl::Status started = co_await RunHook(context, "on_start", std::move(start));
    co_return state->WithFenceOfLoad(started);
  }

 private:
  // A kill or the stop hook's timeout interrupts the job, and still waits for it: the actor keeps its
  // name while Python runs.
  template <typename Argument>
  asio::awaitable<Outcome> AwaitJob(ActorContext& context, const char* method, Argument& argument,
                                    Deadline deadline = Deadline::max()) {
    const auto begin = [this, &context, method, &argument, deadline](auto handler) {
      auto job = std::make_shared<Job>();
      job->interruption = std::make_shared<Cancellation>();
      if (auto slot = asio::get_associated_cancellation_slot(handler); slot.is_connected()) {
        slot.assign([of = job->interruption](auto) { of->Cancel(absl::CancelledError("killed")); });
      }
      job->respond = [resume = std::move(handler)](Outcome end) mutable {
        asio::post(asio::append(std::move(resume), std::move(end)));
      };
      kind_->Submit(method, std::move(job), context, context.sender().process, deadline, number_,
                    std::move(argument));
    };
    using Token = const asio::use_awaitable_t<>;
    return asio::async_initiate<Token, void(Outcome)>(begin, asio::use_awaitable);
  }

  asio::awaitable<absl::Status> Obey(ActorContext& context, const Outcome& outcome) {
    absl::Status status = outcome.result.status();
    for (const auto& [timer, period] : outcome.timers) {
      const auto run = [this, n = timer](ActorContext& now) { return RunHook(now, "on_timer", n); };
      status.Update(context.Every(period, run).status());
    }
    // Begin all subscriptions before awaiting the first, because each takes 100 ms on etcd.
    for (const auto& topic : outcome.topics) context.Subscribe(topic, [](const absl::Status&) {});
    for (const auto& topic : outcome.topics) status.Update(co_await context.Subscribe(topic));
    if (outcome.stop) context.Stop();
    co_return status;
  }

  template <typename Argument>
  asio::awaitable<absl::Status> RunHook(ActorContext& context, const char* method, Argument given) {
    const Outcome outcome = co_await AwaitJob(context, method, given);
    co_return co_await Obey(context, outcome);
  }

  // Returns the job's own result, because a plain method runs to its end despite a cancellation.
  asio::awaitable<absl::Status> RunStopHook(ActorContext& context) {
    co_await asio::this_coro::throw_if_cancelled(false);
    co_return co_await RunHook(context, "on_stop", static_cast<int64_t>(context.epoch()));
  }

  asio::awaitable<void> Handle(Letter& letter, ActorContext& context) {
    std::pair message(std::pair<std::string, std::string>(letter.type(), context.sender().topic()),
                      Buffer::CopyOf(letter.body()));
    // Pass on only the deadline of a sender that waits, or a relay would end with its first message's.
    const bool awaited = letter.acknowledge == Acknowledgement::kProcessed;
    const Deadline deadline = awaited ? context.deadline() : Deadline::max();
    Outcome outcome = co_await AwaitJob(context, "on_message", message, deadline);
    const absl::Status status = co_await Obey(context, outcome);
    if (outcome.rejected) co_return letter.reply.Refuse(status);
    status.ok() ? letter.reply.Answer(std::move(outcome.result)) : letter.reply.Fail(status);
  }

  static inline std::atomic<int64_t> made_{0};
  const int64_t number_ = ++made_;  // a name may have an old and a new actor at once
  const std::shared_ptr<const Receiver> kind_;
  const std::weak_ptr<StateStore> store_;
  const std::pair<std::string, TextPairs> start_;
};

using KindHandle = std::shared_ptr<Kind>;

absl::Status RefuseIsolation(const StartArguments& start) {
  if (!start.isolated) return absl::OkStatus();
  return absl::FailedPreconditionError("a Python actor can be isolated only if its kind is");
}

// Also returns whether its actors are isolated. The receiver gets on_release once the kind was destroyed,
// and its last actor in this process has ended.
std::pair<KindHandle, int64_t> NewKind(
    ReplyTo address, const NodeHandle& node, const std::string& path, bool on_call,
    std::optional<int> count, std::optional<Period> idle, bool revive, std::optional<int> mailbox,
    const std::optional<std::string>& placement, std::optional<Period> start_timeout,
    std::optional<Period> stop_timeout, std::optional<bool> durable) {
  Kind kind{.path = Checked(Path::Parse(path)), .revive = revive};
  if (durable.has_value()) kind.options.attributes[kDurable] = *durable ? "true" : "false";
  const std::shared_ptr<const Receiver> receiver(new Receiver{std::move(address), node},
                                                 [](const Receiver* unused) {
                                                   unused->address(std::string_view("on_release"));
                                                   delete unused;
                                                 });
  // Keep a weak pointer to the store, because the node destroys the store before this kind.
  kind.factory = [receiver,
                  store = std::weak_ptr(node->services().store())](const StartArguments& start) {
    return std::unique_ptr<Actor>(std::make_unique<PythonActor>(receiver, store, start));
  };
  if (on_call)
    kind.activation = idle.has_value() ? Activation::OnCall(*idle) : Activation::OnCall();
  if (count.has_value()) kind.activation = Activation::Count(static_cast<size_t>(*count));
  if (idle.has_value()) kind.options.idle = *idle;
  if (mailbox.has_value()) kind.options.mailbox.capacity = static_cast<size_t>(*mailbox);
  if (placement.has_value()) kind.placement = Checked(Placement::Parse(*placement));
  kind.start_timeout = start_timeout.value_or(kind.start_timeout);
  kind.options.stop_timeout = stop_timeout.value_or(kind.options.stop_timeout);
  const bool isolated = kind.placement.isolated();
  if (!isolated) kind.admit = RefuseIsolation;
  Check(kind.Check());
  Check(kind.options.Check());
  return {std::make_shared<Kind>(std::move(kind)), isolated};
}

// A running node hosts all of the list `kinds`, or none. It takes them out of their handles.
void HostKinds(const NodeHandle& node, PyObject* kinds, int version, bool running) {
  for (Py_ssize_t i = 0; i < PyList_Size(kinds); ++i) {
    KindHandle kind;
    Read(PyList_GetItem(kinds, i), "kind", kind);
    kind->version = static_cast<uint64_t>(version);
    node->Host(std::move(*kind));
  }
  if (running) Check(node->HostAddedKinds());
}

// Makes each process of the kind run `script`. Its file is closed after the kind and its last actor.
void Isolate(const KindHandle& kind, const std::string& interpreter, const Borrowed& script) {
  constexpr int kAboveThoseOfTheProcess = 10;
  const int made = memfd_create("grid-kind", MFD_CLOEXEC);
  const bool written = made >= 0 && write(made, script.buf, script.view().size()) == script.len;
  const int file = written ? fcntl(made, F_DUPFD_CLOEXEC, kAboveThoseOfTheProcess) : -1;
  if (file < 0) PyErr_SetFromErrno(PyExc_OSError);
  close(made);
  if (file < 0) throw PythonError();
  kind->plugin.reset(new internal::PluginFile{.path = interpreter, .descriptor = file},
                     [](const internal::PluginFile* unused) {
                       close(unused->descriptor);
                       delete unused;
                     });
}

// In the process of an isolated actor. Takes the kind, and destroys it after an orderly stop.
void RunIsolated(const KindHandle& kind, const std::vector<std::string>& arguments) {
  KindTable kinds;
  Check(kinds.Add(std::move(*kind)));
  std::thread([kinds = std::move(kinds), words = arguments]() mutable {
    std::vector<char*> argv(words.size());
    std::transform(words.begin(), words.end(), argv.begin(),
                   [](auto& word) { return word.data(); });
    if (RunIsolatedActor(static_cast<int>(argv.size()), argv.data(), kinds) != EXIT_SUCCESS)
      _exit(EXIT_FAILURE);
  }).detach();
}

// Makes each reload wait for a job, whose response has the lines for the operator.
void ServeReloads(ReplyTo address, const NodeHandle& node) {
  node->services().settings.admin.reload =
      [address = std::move(address)](
          const std::string& cause) -> absl::StatusOr<std::vector<std::string>> {
    std::promise<Outcome> promise;
    std::future<Outcome> ended = promise.get_future();
    auto job = std::make_shared<Job>();
    job->respond = [to = std::move(promise)](Outcome end) mutable { to.set_value(std::move(end)); };
    address(std::string_view("on_reload"), std::move(job), cause, TextPairs(), Deadline::max(),
            std::string());
    const absl::StatusOr<Buffer> lines = ended.get().result;
    if (!lines.ok()) return lines.status();
    return std::vector<std::string>(
        absl::StrSplit(std::string(AsText(lines->view())), '\n', absl::SkipEmpty()));
  };
}

// Without a period and a topic, the order is to stop.
void Order(const std::optional<JobHandle>& running, int timer, std::optional<Period> period,
           const std::optional<std::string>& topic) {
  const JobHandle job = running.value_or(nullptr);
  if (job == nullptr || job->respond == nullptr)
    Check(absl::FailedPreconditionError("only a running handler of the actor can do this"));
  if (period.has_value()) {
    job->outcome.timers.emplace_back(timer, *period);
  } else if (topic.has_value()) {
    Check(internal::SubscriberName(*topic, uint64_t{0}).status());
    job->outcome.topics.push_back(*topic);
  } else {
    job->outcome.stop = true;
  }
}

void AnswerJob(const JobHandle& job, const Body& response) {
  job->outcome.result = response.Whole({});
  job->Finish();
}

// The values of `details` are bytes, as text with surrogateescape.
void FailJob(const JobHandle& job, int code, const std::string& text, const TextPairs& details,
             bool rejected) {
  absl::Status error(static_cast<absl::StatusCode>(code), text);
  for (const auto& [url, bytes] : details) error.SetPayload(url, absl::Cord(bytes));
  job->outcome.result = error;
  job->outcome.rejected = rejected;
  job->Finish();
}

bool IsCancelled(const JobHandle& job) {
  return job->cancellation->cancelled() || job->interruption->cancelled();
}

// Replies when the job's task must be cancelled.
void AwaitCancellation(ReplyTo reply, const JobHandle& job) {
  job->interruption->OnCancel([reply] { reply(absl::OkStatus()); });
}

[[maybe_unused]] const bool kServingExports[] = {
    Export<ServeHandler>("serve", "to", "node", "id", "name", "max_concurrent", "streams",
                         "request", "input", "response"),
    Export<NewKind>("new_kind", "to", "node", "path", "activation", "activation", "idle", "revive",
                    "mailbox", "placement", "start_timeout", "stop_timeout", "durable"),
    Export<HostKinds>("host", "node", "kinds", "version", "running"),
    Export<Isolate>("isolate", "kind", "sys.executable", "script"),
    Export<internal::PrepareIsolatedProcess>("prepare_isolated"),
    Export<RunIsolated>("run_isolated", "kind", "arguments"),
    Export<ServeReloads>("serve_reloads", "to", "node"),
    Export<Order>("order", "job", "timer", "seconds", "topic"),
    Export<AnswerJob>("answer", "job", "response"),
    Export<FailJob>("fail", "job", "code", "text", "details", "rejected"),
    Export<IsCancelled>("is_cancelled", "job"),
    Export<AwaitCancellation>("await_cancellation", "reply", "job")};

}  // namespace
}  // namespace grid::python
