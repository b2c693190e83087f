// One class as streams, a quorum, an actor and a topic; Saved; and Client.
// clang-format Language: Cpp
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/post.hpp>
#include <functional>
#include <future>
#include <set>

#include "grid/actor/saved.h"
#include "grid/client.h"
#include "grid/node.h"
#include "grid/remote_actor.h"
#include "tests/live/default_pair.h"

namespace grid::classes_test {

using asio::awaitable;
using std::chrono::milliseconds;
using ::testing::AllOf;
using ::testing::HasSubstr;

std::string FreeAddress() { return "http://127.0.0.1:" + std::to_string(live::FreePort()); }

struct Log {
  virtual ~Log() = default;
  virtual absl::StatusOr<Attachment> Tail(uint64_t bytes, Attachment data) = 0;
  virtual absl::Status Count(int until, Writer<int>& out) = 0;
  virtual awaitable<absl::StatusOr<int>> Sum(const std::string_view& name, Reader<int>& in) = 0;
  virtual absl::Status Drop(Reader<Attachment>& in) = 0;
  virtual awaitable<std::string> Echo(const std::string_view& text,
                                      const std::span<const int>& numbers) = 0;
  // clang-format off
  [[=Named{"Size"}, =MethodOptions{.id = 300}]] virtual int Length([[=Named{"of"}]] std::string text) = 0;
  // clang-format on
};

struct MemoryLog final : Log {
  absl::StatusOr<Attachment> Tail(uint64_t bytes, Attachment data) override {
    return data.Slice(data.size() - bytes, bytes);
  }
  absl::Status Count(int until, Writer<int>& out) override {
    for (int i = 0; i < until; ++i) out.WriteBlocking(i).IgnoreError();
    return absl::OutOfRangeError("the end");
  }
  awaitable<absl::StatusOr<int>> Sum(const std::string_view& name, Reader<int>& in) override {
    int sum = 0;
    const absl::Status read =
        co_await in.Results([&](int one) { return sum += one, absl::OkStatus(); });
    if (name == "dropped") dropped.set_value(read);
    co_return sum + static_cast<int>(name.size());
  }
  absl::Status Drop(Reader<Attachment>& in) override {
    return in.ResultsBlocking(
        [](const Attachment& one) { return absl::NotFoundError(std::string(one.text())); });
  }
  awaitable<std::string> Echo(const std::string_view& text,
                              const std::span<const int>& numbers) override {
    co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
    co_return std::string(text) + std::to_string(numbers.back());
  }
  int Length(std::string text) override { return static_cast<int>(text.size()); }

  std::promise<absl::Status> dropped;
};

class ClassTest : public ::testing::Test {
 protected:
  ClassTest() { EXPECT_EQ(Serve<Log>(server_, log_), absl::OkStatus()); }
  void Listen() { ASSERT_EQ(server_.StartListening().status(), absl::OkStatus()); }

  const std::shared_ptr<MemoryLog> log_ = std::make_shared<MemoryLog>();
  const Attachment data_{AsBytes("abcdef"), nullptr};
  Manager server_{{.local = FreeAddress(), .log = NullLog()}};
  const ManagerOptions quiet_{.log = NullLog()};
};

TEST_F(ClassTest, HasAttachmentsAndStreams) {
  Listen();
  const Remote<Log> log = As<Log>(Client(server_.local(), quiet_));
  EXPECT_EQ(log.Tail.Blocking(2, data_).value().text(), "ef");
  std::vector<int> read;
  const auto keep = [&](int one) { return read.push_back(one), absl::OkStatus(); };
  EXPECT_TRUE(absl::IsOutOfRange(log.Count(3)->ResultsBlocking(keep)));
  EXPECT_THAT(read, ::testing::ElementsAre(0, 1, 2));
  auto sum = log.Sum("four");
  EXPECT_TRUE(sum->WriteBlocking(10).ok() && sum->WriteBlocking(20).ok());
  EXPECT_EQ(sum->FinishBlocking().value(), 34);
  auto drop = log.Drop();
  EXPECT_EQ(drop->WriteBlocking(data_), absl::OkStatus());
  EXPECT_EQ(drop->FinishBlocking().message(), "abcdef");
  EXPECT_EQ(log.Sum("dropped")->WriteBlocking(1), absl::OkStatus());
  EXPECT_FALSE(log_->dropped.get_future().get().ok());
}

TEST_F(ClassTest, CoroutineKeepsAReferenceToAView) {
  Listen();
  const auto log = As<Log>(Client(server_.local(), quiet_));
  EXPECT_EQ(log.Echo.Blocking("number ", std::vector{1, 7}).value(), "number 7");
}

TEST_F(ClassTest, AnnotationsGiveNamesAndIds) {
  Listen();
  constexpr SingleHandler<StringMap, int> kSize{HandlerId{300}};
  EXPECT_EQ(kSize.CallBlocking(Client(server_.local(), quiet_), {{"of", "abc"}}).value(), 3);
  EXPECT_EQ(kMethod<^^Log::Length>.id().name(), "Log.Size");
}

struct Queue {
  virtual ~Queue() = default;
  virtual int Peek() = 0;
  virtual int Write() = 0;
};
struct Replica {
  virtual ~Replica() = default;
  virtual int Scan() = 0;  // has the derived id of Queue.Write
};
struct Both final : Queue, Replica {
  int Peek() override { return 1; }
  int Write() override { return 2; }
  int Scan() override { return 3; }
};

TEST_F(ClassTest, FailedServeNamesBothMethodsAndServesNone) {
  Listen();
  const auto both = std::make_shared<Both>();
  ASSERT_EQ(Serve<Replica>(server_, both), absl::OkStatus());
  EXPECT_THAT(Serve<Queue>(server_, both).ToString(),
              AllOf(HasSubstr("Queue.Write"), HasSubstr("Replica.Scan")));
  const Client client(server_.local(), quiet_);
  EXPECT_TRUE(absl::IsUnimplemented(As<Queue>(client).Peek.Blocking().status()));
  ASSERT_EQ(Serve<Queue>(server_, both, {.subroute = "a/b"}), absl::OkStatus());
  EXPECT_EQ(As<Queue>(client.Subroute("a").Subroute("b")).Write.Blocking().value(), 2);
}

TEST_F(ClassTest, ClientWaitsForAServerThatStartsLater) {
  for (const auto& servers : {std::vector{server_.local()}, {FreeAddress(), server_.local()}}) {
    Manager late({.local = servers.back(), .log = NullLog()});
    ASSERT_EQ(Serve<Log>(late, log_), absl::OkStatus());
    const Client client(servers, quiet_);
    ASSERT_TRUE(client.Group().ok());  // each first dial has failed
    constexpr milliseconds kLong = std::chrono::minutes(1);
    auto call =
        kMethod<^^Log::Length>.Call(client, {"abc"}, {.connect_timeout = kLong}, asio::use_future);
    auto stream = As<Log>(client).Sum("", {.connect_timeout = kLong});
    ASSERT_EQ(late.StartListening().status(), absl::OkStatus());
    EXPECT_EQ(call.get().value(), 3);
    EXPECT_EQ(stream->FinishBlocking().value(), 0);
  }
}

TEST_F(ClassTest, ClientGivesTheReasonWhenNoServerComes) {
  for (const auto& servers : {std::vector{FreeAddress()}, {FreeAddress(), FreeAddress()}}) {
    const Client client(servers, quiet_);
    ASSERT_TRUE(client.Group().ok());
    const auto log = As<Log>(client);
    for (const absl::Status& status :
         {log.Length.Blocking("", {.connect_timeout = milliseconds(50)}).status(),
          log.Count(1, {.connect_timeout = milliseconds(50)})->ReadBlocking().status()}) {
      EXPECT_TRUE(absl::IsUnavailable(status) && IsSafeToRetry(status)) << status;
      EXPECT_THAT(status.ToString(), HasSubstr("refused"));
    }
  }
}

TEST_F(ClassTest, ClientWithWrongServersFailsEachCall) {
  for (const Client& client :
       {Client("no host", quiet_), Client(std::vector<std::string>(), quiet_)}) {
    EXPECT_TRUE(absl::IsInvalidArgument(client.status()));
    EXPECT_TRUE(absl::IsInvalidArgument(As<Log>(client).Length.Blocking("").status()));
    EXPECT_TRUE(absl::IsInvalidArgument(As<Log>(client).Count(1).status()));
    EXPECT_TRUE(absl::IsInvalidArgument(
        kMethod<^^Log::Length>.Call(client, {}, {}, asio::use_future).get().status()));
  }
}

TEST_F(ClassTest, GroupOfAClientHasQuorums) {
  Listen();
  Manager second({.local = FreeAddress(), .log = NullLog()});
  ASSERT_TRUE(Serve<Log>(second, log_).ok() && second.StartListening().ok());
  const Client client({server_.local(), second.local(), FreeAddress()}, quiet_);
  const PeerGroup group = client.Group().value();
  ASSERT_EQ(group.WaitConnectedBlocking(2, std::chrono::minutes(1)), absl::OkStatus());
  EXPECT_EQ(As<Log>(group).Tail.QuorumBlocking(1, data_).value().at(1).value.text(), "f");
  EXPECT_FALSE(As<Log>(group).Tail.QuorumBlocking(1, data_, {.count = 3}).ok());
  auto upload = As<Log>(group).Sum.Quorum("");
  EXPECT_EQ(upload->WriteBlocking(5), absl::OkStatus());
  EXPECT_EQ(upload->FinishBlocking().value().at(1).value, 5);
}

struct First {
  std::vector<int> items;
};
struct Second {
  [[= Named{"items"}]] std::vector<int> numbers;
  std::optional<std::string> owner;
};

// Its conversion refuses what it has sent.
struct Unreadable {
  void msgpack_unpack(const msgpack::object&) { throw msgpack::type_error(); }
  void msgpack_pack(auto& out) const { out.pack_int(1); }
};
struct Third {
  std::vector<Unreadable> items;
};
struct Tree {
  std::vector<Tree> children;
};
static_assert(internal::AlwaysLoads<Second>() && !internal::AlwaysLoads<Tree>());
static_assert(internal::AlwaysLoads<std::set<int>>() &&
              !internal::AlwaysLoads<std::set<int, std::function<bool(int, int)>>>());

struct Cart {
  virtual ~Cart() = default;
  virtual awaitable<absl::StatusOr<size_t>> Add(std::unique_ptr<size_t> count, ActorContext&) = 0;
  virtual awaitable<absl::Status> Own(std::string owner) = 0;
};
struct Sales {
  virtual ~Sales() = default;
  virtual absl::Status Sold(size_t count) = 0;
};

template <typename State>
class SavedCart : public ActorOf<Cart> {
 public:
  SavedCart(const std::shared_ptr<StateStore>& store, SavedOptions options)
      : state_(store, options), twin_(store) {}

  awaitable<absl::Status> OnStart(ActorContext& context) override {
    EXPECT_THROW((void)*state_, std::logic_error);
    EXPECT_TRUE(absl::IsFailedPrecondition(co_await state_.Save({})));
    const absl::Status loaded = co_await state_.Load(context);
    EXPECT_THAT((co_await twin_.Load(context)).ToString(), HasSubstr("another Saved"));
    co_return loaded;
  }
  awaitable<absl::StatusOr<size_t>> Add(std::unique_ptr<size_t> count,
                                        ActorContext& context) override {
    State next = *state_;
    auto& [items, ... others] = next;
    const size_t size = items.size() + *count;
    items.resize(size);
    absl::Status status = co_await state_.Save(std::move(next));
    if (status.ok()) status = co_await As<Sales>(context.system().Topic("shop/sales")).Sold(*count);
    if (!status.ok()) co_return status;
    co_return size;
  }
  awaitable<absl::Status> Own(std::string owner) override {
    if constexpr (std::is_same_v<State, Second>) return state_.Save({state_->numbers, owner});
    return state_.Erase();
  }

 private:
  Saved<State> state_, twin_;
};

struct SalesCounter : ActorOf<Sales> {
  explicit SalesCounter(std::atomic<size_t>& total) : sold(total) {}
  absl::Status Sold(size_t count) override { return sold += count, absl::OkStatus(); }
  std::atomic<size_t>& sold;
};

class SavedTest : public ::testing::Test {
 protected:
  // One life of a node, which adds `count` items, and then calls Own if there is an `owner`.
  template <typename State>
  absl::StatusOr<size_t> Add(size_t count, const std::string& owner = "",
                             SavedOptions options = {}) {
    Node node({.local = FreeAddress(), .directory = "local", .manager = {.log = NullLog()}});
    node.Host("shop/cart", [&] { return std::make_unique<SavedCart<State>>(store_, options); });
    EXPECT_EQ(node.Start(), absl::OkStatus());
    const auto counter =
        node.Subscribe("shop/sales", [&] { return std::make_unique<SalesCounter>(sold_); });
    const auto cart = As<Cart>(node.To("shop/cart/7"));
    const absl::StatusOr<size_t> size = cart.Add.Blocking(std::make_unique<size_t>(count));
    EXPECT_TRUE(owner.empty() || cart.Own.Blocking(owner).ok());
    EXPECT_EQ(node.Stop(), absl::OkStatus());
    return size;
  }

  const std::shared_ptr<StateStore> store_ = MakeMemoryStateStore();
  std::atomic<size_t> sold_ = 0;
};

TEST_F(SavedTest, RollbackKeepsANewerField) {
  constexpr size_t kAboveTheLimitOfMessages = DecodeLimits().max_elements + 1;
  EXPECT_EQ(Add<Second>(2).value(), 2u);
  EXPECT_EQ(Add<First>(1).value(), 3u);  // the newer field is nil
  EXPECT_EQ(Add<Second>(1, "ann").value(), 4u);
  EXPECT_THAT(Add<First>(1).status().ToString(), HasSubstr("owner"));
  EXPECT_EQ(Add<First>(1, "erases", {.drop_unknown_fields = true}).value(), 5u);
  EXPECT_EQ(sold_, 5u);
  EXPECT_EQ(Add<First>(kAboveTheLimitOfMessages).value(), kAboveTheLimitOfMessages);
  EXPECT_EQ(Add<First>(0).value(), kAboveTheLimitOfMessages);
}

TEST_F(SavedTest, ValueThatWouldNotLoadIsNotSaved) {
  EXPECT_TRUE(absl::IsInvalidArgument(Add<Third>(1).status()));
  EXPECT_EQ(Add<Third>(0).value(), 0u);
}

}  // namespace grid::classes_test
