// Every form of a call, with everything that can accompany it, alone and in pairs.
//
// Node 1 makes the call while it serves one from node 0. The call ends at node 2, or at node 1
// itself. Where the form has several attempts, the first one does not succeed.
#include <gmock/gmock.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <deque>
#include <map>
#include <tuple>

#include "grid/peer_group.h"
#include "grid/testing/simulation.h"
#include "handlers/stream_handler.h"
#include "tests/directory/parsed_name.h"
#include "tests/scenario/checked_simulation.h"
#include "tests/scenario/scenario.h"

namespace grid::call_forms {
namespace {

enum class Form { kPlain, kOwnNode, kRetried, kAny, kHedged, kQuorum, kStream, kActor };
enum With : unsigned {
  kParent = 1,
  kInterceptor = 2,
  kMetadata = 4,
  kAttachment = 8,
  kCancellation = 16,
  kDrain = 32,
};

using Block = WithAttachment<int>;
constexpr HandlerId kServed{120};
constexpr SingleHandler<Block, int> kRequest{HandlerId{121}};
constexpr StreamHandler<NoPayload, Block, int> kUpload{HandlerId{122}};
constexpr MessageType<int, int> kMessage{"forms.message"};
constexpr seconds kParentTimeout{20}, kWork{2};

std::vector<unsigned> AloneAndInPairs() {
  std::vector<unsigned> all = {0};
  for (unsigned a = kParent; a <= kDrain; a *= 2) {
    for (unsigned b = a; b <= kDrain; b *= 2) all.push_back(a | b);
  }
  all.push_back(kParent | kInterceptor | kMetadata | kAttachment | kDrain);
  return all;
}

// What the handler that the call ends at has seen.
struct Arrival {
  int count = 0;
  TimePoint deadline;
  std::map<std::string, std::string> metadata;
  std::string attachment;
  bool cancelled = false;
};

class CallFormsTest : public ::testing::TestWithParam<std::tuple<Form, unsigned>> {
 public:
  // Takes kWork, and returns 7.
  asio::awaitable<absl::StatusOr<int>> Work(Inheritance call) {
    ++arrival_.count;
    arrival_.deadline = call.deadline;
    arrival_.metadata.clear();
    for (const auto [key, value] : call.meta.metadata) arrival_.metadata.emplace(key, value);
    call.cancellation->OnCancel([this] { arrival_.cancelled = true; });
    asio::awaitable<void> pause = cluster().Sleep(kWork);
    co_await std::move(pause);
    co_return 7;
  }

 protected:
  static Form form() { return std::get<0>(GetParam()); }
  static bool Has(With what) { return (std::get<1>(GetParam()) & what) != 0; }
  static int destination() { return form() == Form::kOwnNode ? 1 : 2; }
  testing::Cluster& cluster() { return simulation_->cluster(); }

  void SetUp() override {
    testing::SimulationOptions options{.nodes = 3, .drift = 0};
    if (Has(kInterceptor)) {
      options.node.manager.client_interceptors.emplace_back(
          [this](InterceptedCall& call) { return AtClient(call); });
    }
    options.node.manager.server_interceptors.emplace_back([this](InterceptedCall& call) {
      const bool refuses = form() == Form::kRetried && call.route().handler == kRequest.id() &&
                           !std::exchange(refused_, true);
      return refuses ? absl::UnavailableError("not yet") : absl::OkStatus();
    });
    simulation_.emplace(std::move(options));
    simulation_->RunFor(seconds(3));
    for (int node = 0; node < 3; ++node) Register(node);
    if (form() == Form::kActor) StartActor();
    ASSERT_TRUE(inherited_.Add("inherited", "1").ok() && own_.Add("own", "2").ok());
    cluster().Peer(0, 1).Request(
        kServed, {}, {.timeout = kParentTimeout, .metadata = inherited_},
        asio::bind_cancellation_slot(cancel_parent_.slot(), [](const RawReply&) {}));
    ASSERT_TRUE(cluster().RunUntil([&] { return parent_ != nullptr; }, seconds(1)));
  }
  void TearDown() override {
    streams_.clear();
    replies_.clear();
    cluster().RunFor(2 * kWork);
  }

  absl::Status AtClient(InterceptedCall& call) {
    const CallRoute& route = call.route();
    if (route.handler != kRequest.id() && route.handler != kUpload.id() &&
        route.message_type != "forms.message") {
      return absl::OkStatus();
    }
    if (!watching_) return absl::OkStatus();
    EXPECT_TRUE(starting_) << "an interceptor ran after the call had started";
    EXPECT_EQ(outcomes_.count(call.peer().host), 0u) << "it has seen this destination before";
    std::vector<absl::Status>& outcomes = outcomes_[call.peer().host];
    call.OnOutcome([&outcomes](const absl::Status& outcome) { outcomes.push_back(outcome); });
    return call.SetMetadata("for", call.peer().host);
  }

  void Register(int node) {
    Manager& manager = cluster().manager(node);
    absl::Status status = manager.RegisterSingle(
        {.id = kServed}, SingleStarter([this](Buffer, RequestContext& context, SingleReply reply) {
          parent_ = &context;
          replies_.push_back(std::move(reply));
        }));
    if (node != destination()) {
      // Never responds.
      status.Update(manager.RegisterSingle(
          {.id = kRequest.id()}, SingleStarter([this](Buffer, RequestContext&, SingleReply reply) {
            replies_.push_back(std::move(reply));
          })));
    } else {
      status.Update(kRequest.Register(manager, [this](const Block& block, RequestContext& context) {
        arrival_.attachment = block.attachment.text();
        return Work(context.ForNestedCall());
      }));
      status.Update(kUpload.Register(
          manager, [this](decltype(kUpload)::HandlerStream& stream, RequestContext& context) {
            return ServeUpload(stream, context);
          }));
    }
    ASSERT_TRUE(status.ok()) << status;
  }

  asio::awaitable<absl::Status> ServeUpload(decltype(kUpload)::HandlerStream& stream,
                                            RequestContext& context) {
    const absl::StatusOr<std::optional<Block>> block = co_await stream.Read();
    if (!block.ok() || !block->has_value()) co_return absl::DataLossError("no block");
    arrival_.attachment = (*block)->attachment.text();
    asio::awaitable<absl::StatusOr<int>> work = Work(context.ForNestedCall());
    const absl::StatusOr<int> result = co_await std::move(work);
    co_return co_await stream.Write(*result);
  }

  class Worker final : public Actor {
   public:
    explicit Worker(CallFormsTest& test) {
      On(kMessage,
         [&test](const int&, ActorContext& context) { return test.Work(context.ForNestedCall()); });
    }
  };
  void StartActor() {
    testing::Probe<absl::StatusOr<ActorHandle>> started;
    simulation_->actors(2).Start(
        N("n/k/worker"), [this] { return std::make_unique<Worker>(*this); }, {}, started.Handler());
    ASSERT_TRUE(cluster().RunUntil([&] { return started.done(); }, seconds(20)));
    // The first message finds out where the actor is.
    actor_ = simulation_->actors(1).To("n/k/worker");
    bool done = false;
    actor_->Call(kMessage, 0, [&done](const auto& reply) { done = reply.ok(); });
    ASSERT_TRUE(cluster().RunUntil([&] { return done; }, seconds(20)));
    arrival_ = {};
  }

  template <typename Convert>
  auto Completion(Convert convert) {
    return asio::bind_cancellation_slot(cancel_.slot(), [this, convert](const auto& result) {
      result_ = result.ok() ? absl::StatusOr<int>(convert(*result)) : result.status();
    });
  }

  void Start() {
    const Block block = {0, Has(kAttachment) ? Attachment(AsBytes("bytes"), [] {}) : Attachment()};
    const ParentCall parent = Has(kParent) ? ParentCall(*parent_) : ParentCall();
    const MetadataView metadata = Has(kMetadata) ? own_.view() : MetadataView();
    RequestOptions options = {.metadata = metadata, .parent = parent, .answered_by = &answered_by_};
    const auto same = [](int value) { return value; };
    const auto group = [this](const std::string& first) {
      return PeerGroup::Of(cluster().manager(1), {first, cluster().name(2)}).value();
    };
    switch (form()) {
      case Form::kRetried:
        options.retry.attempts = 2;
        [[fallthrough]];
      case Form::kPlain:
      case Form::kOwnNode:
        return kRequest.Call(cluster().Peer(1, destination()), block, options, Completion(same));
      case Form::kAny:
        return kRequest.Call(group("http://down:9000").Any(), block, options, Completion(same));
      case Form::kHedged:
        return kRequest.Call(group(cluster().name(0)).Hedged(), block, options, Completion(same));
      case Form::kQuorum:
        return group("http://down:9000")
            .Quorum(kRequest, block, {.count = 1}, options,
                    Completion([this](const auto& responses) {
                      answered_by_ = responses.front().peer;
                      return responses.front().value;
                    }));
      case Form::kStream: {
        auto opened =
            kUpload.Open(group("http://down:9000").Any(),
                         {.metadata = metadata, .parent = parent, .answered_by = &answered_by_});
        ASSERT_TRUE(opened.ok()) << opened.status();
        auto& stream = streams_.emplace_back(*std::move(opened));
        stream.Write(block, [](const absl::Status&) {});
        return stream.Read(
            Completion([](const std::optional<int>& value) { return value.value_or(0); }));
      }
      case Form::kActor: {
        const Recipients to =
            Has(kParent) ? actor_->With(*parent_) : actor_->With(CallMeta{.metadata = metadata});
        return to.Call(kMessage, 0, Completion([this](const auto& reply) {
                         answered_by_ = reply.from.member;
                         return reply.value;
                       }));
      }
    }
  }

  std::map<std::string, std::string> ExpectedMetadata() {
    std::map<std::string, std::string> expected;
    if (Has(kParent)) expected["inherited"] = "1";
    // A message to an actor has either a parent or metadata of its own.
    if (Has(kMetadata) && !(Has(kParent) && form() == Form::kActor)) expected["own"] = "2";
    if (Has(kInterceptor)) expected["for"] = cluster().name(destination());
    return expected;
  }

  Arrival arrival_;
  bool refused_ = false, watching_ = false, starting_ = false, stopped_ = false;
  std::map<std::string, std::vector<absl::Status>> outcomes_;  // by destination
  std::optional<absl::StatusOr<int>> result_;
  std::string answered_by_;
  Metadata inherited_, own_;
  asio::cancellation_signal cancel_parent_, cancel_;
  std::optional<CheckedSimulation> simulation_;
  std::optional<Recipients> actor_;
  RequestContext* parent_ = nullptr;
  std::vector<SingleReply> replies_;
  std::deque<decltype(kUpload)::CallerStream> streams_;
};

TEST_P(CallFormsTest, BehavesAsTheManualSays) {
  const TimePoint parents_deadline = parent_->deadline();
  if (Has(kDrain)) cluster().manager(1).Drain(minutes(1), [this] { stopped_ = true; });
  cluster().RunFor(milliseconds(10));
  watching_ = starting_ = true;
  Start();
  starting_ = false;
  cluster().RunFor(kWork / 2);

  if (Has(kDrain) && form() == Form::kOwnNode && !Has(kParent)) {
    // A draining node takes no new work, not even from itself.
    ASSERT_TRUE(result_.has_value());
    EXPECT_TRUE(absl::IsUnavailable(result_->status()));
    EXPECT_EQ(DeliveryOf(result_->status()), Delivery::kRejected);
    EXPECT_EQ(arrival_.count, 0);
    return;
  }
  ASSERT_FALSE(result_.has_value()) << result_->status();
  EXPECT_EQ(arrival_.count, 1);
  EXPECT_EQ(arrival_.metadata, ExpectedMetadata());
  EXPECT_EQ(arrival_.attachment, Has(kAttachment) && form() != Form::kActor ? "bytes" : "");
  EXPECT_EQ(arrival_.deadline - parents_deadline < milliseconds(5) &&
                parents_deadline - milliseconds(5) < arrival_.deadline,
            Has(kParent));

  if (Has(kCancellation) && form() == Form::kStream && !Has(kParent)) {
    streams_.back().Cancel();
  } else if (Has(kCancellation)) {
    (Has(kParent) ? cancel_parent_ : cancel_).emit(asio::cancellation_type::terminal);
  }
  cluster().RunFor(kWork);
  ASSERT_TRUE(result_.has_value());
  EXPECT_EQ(arrival_.cancelled, Has(kCancellation));
  if (Has(kCancellation)) {
    EXPECT_TRUE(absl::IsCancelled(result_->status())) << result_->status();
    EXPECT_FALSE(IsSafeToRetry(result_->status()));
  } else {
    EXPECT_EQ(result_->value_or(0), 7) << result_->status();
    EXPECT_EQ(answered_by_, cluster().name(destination()));
  }
  for (const auto& [host, outcomes] : outcomes_) {
    ASSERT_EQ(outcomes.size(), 1u) << host;
    EXPECT_EQ(outcomes.front().ok(), host == cluster().name(destination()) && !Has(kCancellation))
        << host << ": " << outcomes.front();
  }

  EXPECT_FALSE(stopped_);
  streams_.clear();
  replies_.clear();
  cluster().RunFor(kWork);
  EXPECT_EQ(stopped_, Has(kDrain));
}

INSTANTIATE_TEST_SUITE_P(
    Crossed, CallFormsTest,
    ::testing::Combine(::testing::Values(Form::kPlain, Form::kOwnNode, Form::kRetried, Form::kAny,
                                         Form::kHedged, Form::kQuorum, Form::kStream, Form::kActor),
                       ::testing::ValuesIn(AloneAndInPairs())));

}  // namespace
}  // namespace grid::call_forms
