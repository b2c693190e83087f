// Handlers and actors that are written in Python.
#include "grid/python/native/buffered_stream.h"
#include "grid/python/native/owned_node.h"

#include <boost/asio/append.hpp>
#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/post.hpp>

#include "grid/actor/internal/topic_filter.h"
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
  const CancelHandle cancellation = std::make_shared<Cancellation>();
  Outcome outcome;
};
using JobHandle = std::shared_ptr<Job>;

// The Python object that gets the jobs of a handler, or of a kind of actor.
struct Receiver {
  // Calls its `method` with a grid.Context and the arguments. The job's response ends `context`.
  template <typename Context, typename... Arguments>
  void Submit(std::string_view method, JobHandle job, Context& context, const Caller& caller,
              Arguments... arguments) const {
    job->node = node.lock();
    if (job->node == nullptr) return;  // it is being destroyed
    context.OnCancel([of = job->cancellation] { of->Cancel(absl::CancelledError("cancelled")); });
    TextPairs metadata;
    for (const auto entry : context.meta().metadata) metadata.emplace_back(entry.key, entry.value);
    address(method, std::move(job), caller.host, std::move(metadata), context.deadline(),
            std::move(arguments)...);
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

void ServeHandler(ReplyTo address, const NodeHandle& node, int number, const std::string& name,
                  int limit, bool streams, int request, std::optional<int> input, int response) {
  const Receiver receiver{std::move(address), node};
  const SingleStarter single = [receiver](Buffer body, RequestContext& context, SingleReply reply) {
    auto job = std::make_shared<Job>();
    job->respond = [to = std::move(reply)](Outcome end) mutable { to(std::move(end.result)); };
    receiver.Submit("on_request", std::move(job), context, context.caller(), std::move(body));
  };
  const StreamStarter stream = [receiver](Stream opened, RequestContext& context) {
    const auto to = std::make_shared<BufferedStream>(std::move(opened));
    const auto job = std::make_shared<Job>();
    job->respond = [to](const Outcome& end) { to->Finish(end.result.status()); };
    receiver.Submit("on_stream", job, context, context.caller(), Buffer::CopyOf(to->initial()), to);
  };
  const HandlerId id = HandlerId{number}.Named(name);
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
  PythonActor(Receiver kind, const StartArguments& start)
      : kind_(std::move(kind)),
        start_(start.name.text(), {start.parameters.begin(), start.parameters.end()}) {
    OnOther(CoroutineBehaviour(std::bind_front(&PythonActor::Handle, this)));
    BeforeStop([this](ActorContext& context) { return RunHook(context, "on_stop", 0); });
  }
  ~PythonActor() override { kind_.address(std::string_view("on_end"), number_); }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    return RunHook(context, "on_start", start_);
  }

 private:
  // A kill cancels the job, but still waits for it: the actor keeps its name while Python runs.
  template <typename Argument>
  asio::awaitable<Outcome> AwaitJob(ActorContext& context, const char* method, Argument& argument) {
    const auto begin = [this, &context, method, &argument](auto handler) {
      auto job = std::make_shared<Job>();
      if (auto slot = asio::get_associated_cancellation_slot(handler); slot.is_connected()) {
        slot.assign([of = job->cancellation](auto) { of->Cancel(absl::CancelledError("killed")); });
      }
      job->respond = [resume = std::move(handler)](Outcome end) mutable {
        asio::post(asio::append(std::move(resume), std::move(end)));
      };
      kind_.Submit(method, std::move(job), context, context.sender().process, number_,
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
    for (const auto& topic : outcome.topics) status.Update(co_await context.Subscribe(topic));
    if (outcome.stop) context.Stop();
    co_return status;
  }

  template <typename Argument>
  asio::awaitable<absl::Status> RunHook(ActorContext& context, const char* method, Argument given) {
    const Outcome outcome = co_await AwaitJob(context, method, given);
    co_return co_await Obey(context, outcome);
  }

  asio::awaitable<void> Handle(Letter& letter, ActorContext& context) {
    std::pair message(std::string(letter.type()), Buffer::CopyOf(letter.body()));
    Outcome outcome = co_await AwaitJob(context, "on_message", message);
    const absl::Status status = co_await Obey(context, outcome);
    if (outcome.rejected) co_return letter.reply.Refuse(status);
    status.ok() ? letter.reply.Answer(std::move(outcome.result)) : letter.reply.Fail(status);
  }

  static inline std::atomic<int64_t> made_{0};
  const int64_t number_ = ++made_;  // a name may have an old and a new actor at once
  const Receiver kind_;
  const std::pair<std::string, TextPairs> start_;
};

void HostKind(ReplyTo address, const NodeHandle& node, const std::string& path, bool on_call,
              std::optional<int> count) {
  Kind kind{.path = Checked(Path::Parse(path))};
  kind.factory = [receiver = Receiver{std::move(address), node}](const StartArguments& start) {
    return std::unique_ptr<Actor>(std::make_unique<PythonActor>(receiver, start));
  };
  if (on_call) kind.activation = Activation::OnCall();
  if (count.has_value()) kind.activation = Activation::Count(static_cast<size_t>(*count));
  Check(kind.Check());
  node->Host(std::move(kind));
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
  job->outcome.result = response.Copy();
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

bool IsCancelled(const JobHandle& job) { return job->cancellation->cancelled(); }

void AwaitCancellation(ReplyTo reply, const JobHandle& job) {
  job->cancellation->OnCancel([reply] { reply(absl::OkStatus()); });
}

[[maybe_unused]] const bool kServingExports[] = {
    Export<ServeHandler>("serve", "to", "node", "id", "name", "limit", "streams", "request",
                         "input", "response"),
    Export<HostKind>("host", "to", "node", "path", "activation", "activation"),
    Export<Order>("order", "job", "timer", "seconds", "topic"),
    Export<AnswerJob>("answer", "job", "response"),
    Export<FailJob>("fail", "job", "code", "text", "details", "rejected"),
    Export<IsCancelled>("is_cancelled", "job"),
    Export<AwaitCancellation>("await_cancellation", "reply", "job")};

}  // namespace
}  // namespace grid::python
