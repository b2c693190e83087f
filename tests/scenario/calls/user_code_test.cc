// What the program's code can't do to the library: wedge it by an exception, hold up its stop, or
// be misunderstood in silence.
#include <gmock/gmock.h>

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/steady_timer.hpp>
#include <stdexcept>

#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "tests/scenario/scenario.h"

namespace grid::user_code_test {

struct Fragile {
  bool encodes = true, decodes = true;
};
struct Removal {
  std::vector<std::string> keys;
  bool all_versions = false;
  void Clear() { keys.clear(); }
  MSGPACK_DEFINE_MAP(keys, all_versions);
};
struct Listing {
  static constexpr bool kRecycle = true;
  void Clear() { names.clear(); }
  std::vector<std::string> names;
};
struct LongerListing : Listing {
  bool truncated = false;
};
static_assert(!kRecyclable<Removal> && kRecyclable<Listing> && !kRecyclable<LongerListing>);

}  // namespace grid::user_code_test

template <>
struct grid::Codec<grid::user_code_test::Fragile> {
  static absl::Status Encode(const user_code_test::Fragile& value, Buffer& out) {
    if (!value.encodes) throw std::runtime_error("can't encode");
    out.Append(AsBytes(value.decodes ? "y" : "n"));
    return absl::OkStatus();
  }
  static absl::Status Decode(BytesView bytes, user_code_test::Fragile&, const DecodeLimits&) {
    if (AsText(bytes) == "n") throw std::runtime_error("can't decode");
    return absl::OkStatus();
  }
};

namespace grid::user_code_test {
namespace {

using ::testing::HasSubstr;

// Node 0 serves, and node 1 calls.
class UserCodeTest : public ScenarioTest {
 protected:
  void SetUp() override { MakeAndStart(); }
  Manager& server() { return cluster().manager(0); }
  Connection peer() { return cluster().Peer(1, 0); }

  template <typename Req, typename Resp>
  absl::StatusOr<Resp> Ask(const SingleHandler<Req, Resp>& handler, const Req& request) {
    testing::Probe<absl::StatusOr<Resp>> probe;
    handler.Call(peer(), request, {}, probe.Handler());
    cluster().RunFor(seconds(1));
    return probe.done() ? std::move(probe.value()) : absl::UnknownError("never completed");
  }
  // Runs the cluster for a second, and returns how many exceptions left it.
  int RunCatching() {
    for (int thrown = 0;; ++thrown) {
      try {
        cluster().RunFor(seconds(1));
        return thrown;
      } catch (const std::range_error&) {
      }
    }
  }
  void ExpectConnectionWorks() {
    EXPECT_EQ(Text(cluster().Call(1, 0, kEcho, AsBytes("x"))), "x");
    EXPECT_EQ(Stats(1, 0).connects, 1u);
  }
};

// --- Exceptions ---

TEST_F(UserCodeTest, CompletionsThatThrow_LeaveRun_AndTheConnectionWorksOn) {
  const auto throws = [](const auto&) { throw std::range_error("the program's"); };
  ReplyProbe between;
  peer().Request(kEcho, AsBytes("x"), {}, throws);
  peer().Request(kEcho, AsBytes("in the same batch"), {}, between.Handler());
  peer().Request(kError, AsBytes("x"), {}, throws);
  peer().Request(kHang, {}, {.timeout = milliseconds(5)}, throws);
  Stream stream = *peer().OpenStream(kStreamEcho, {}, {.has_input = true});
  stream.Read(throws);
  stream.Write(AsBytes("x"), throws);
  EXPECT_EQ(RunCatching(), 5);
  EXPECT_EQ(Text(between.value()), "in the same batch");
  ExpectConnectionWorks();
  stream.Cancel();
  cluster().RunFor(seconds(1));
  ExpectIdle();
}

TEST_F(UserCodeTest, CompletionsThatThrowWhenTheConnectionIsLost_AllRun) {
  for (int i = 0; i < 3; ++i) {
    peer().Request(kHang, {}, {}, [](const RawReply&) { throw std::range_error("the program's"); });
  }
  cluster().RunFor(seconds(1));
  cluster().Sever(0, 1);
  EXPECT_EQ(RunCatching(), 3);
  EXPECT_TRUE(cluster().RunUntilConnected(0, 1));
}

TEST_F(UserCodeTest, CallbacksThatThrow_DoNotKeepOthersFromRunning) {
  int ran = 0;
  const auto throws = [&] {
    ++ran;
    throw std::runtime_error("the program's");
  };
  SingleReply kept;
  ASSERT_TRUE(
      server()
          .RegisterSingle({.id = HandlerId{120}},
                          SingleStarter([&](Buffer, RequestContext& context, SingleReply reply) {
                            context.OnDrain(throws);
                            context.OnCancel(throws);
                            context.OnCancel(throws);
                            kept = std::move(reply);
                          }))
          .ok());
  peer().Request(HandlerId{120}, {}, {}, [](const RawReply&) {});
  cluster().RunFor(seconds(1));
  server().Drain(seconds(1), throws);
  cluster().StopGracefully(0, seconds(1));
  EXPECT_EQ(ran, 4);
}

TEST_F(UserCodeTest, ACodecsException_IsTheErrorOfThatCall) {
  constexpr SingleHandler<Fragile, int> kTake{HandlerId{120}};
  constexpr SingleHandler<bool, Fragile> kGive{HandlerId{121}};
  ASSERT_TRUE(kTake.Register(server(), [](const Fragile&) { return 1; }).ok());
  ASSERT_TRUE(kGive.Register(server(), [](bool encodes) { return Fragile{encodes, false}; }).ok());
  const auto expect = [](const absl::Status& status, const char* text, Delivery delivery) {
    EXPECT_TRUE(absl::IsInternal(status)) << status;
    EXPECT_THAT(std::string(status.message()), HasSubstr(text));
    EXPECT_EQ(DeliveryOf(status), delivery);
  };
  expect(kTake.CallBlocking(peer(), {.encodes = false}).status(), "can't encode",
         Delivery::kNotSent);
  expect(Ask(kTake, {.decodes = false}).status(), "can't decode", Delivery::kExecuted);
  expect(Ask(kGive, false).status(), "can't encode", Delivery::kExecuted);
  expect(Ask(kGive, true).status(), "can't decode", Delivery::kExecuted);
  ExpectConnectionWorks();
}

// --- Executors ---

TEST_F(UserCodeTest, APendingOperation_IsWorkOfItsCompletionsExecutor) {
  asio::io_context own;
  int completed = 0;
  const auto completion = [&] {
    return asio::bind_executor(own, [&](const auto&) { ++completed; });
  };
  const auto expect_work_until_completed = [&] {
    own.restart();
    own.poll();
    EXPECT_FALSE(own.stopped());
    cluster().RunFor(seconds(1));
    own.poll();
    EXPECT_TRUE(own.stopped());
  };
  peer().Request(kEcho, AsBytes("x"), {}, completion());
  expect_work_until_completed();
  TypedStream<int, int> stream(*peer().OpenStream(kUnknown, {}, {}));
  stream.Read(completion());
  expect_work_until_completed();
  EXPECT_EQ(completed, 2);
}

TEST_F(UserCodeTest, ABlockingCallOnTheThreadOfTheTest_FailsAtOnce) {
  const absl::Status status = peer().RequestBlocking(kEcho, AsBytes("x")).status();
  EXPECT_TRUE(absl::IsFailedPrecondition(status)) << status;
  EXPECT_THAT(std::string(status.message()), HasSubstr("test cluster"));
  Stream stream = *peer().OpenStream(kStreamEcho, {}, {.has_input = true});
  EXPECT_TRUE(absl::IsFailedPrecondition(stream.WriteBlocking(AsBytes("x"))));
  EXPECT_TRUE(absl::IsFailedPrecondition(stream.ReadBlocking().status()));
}

// --- Stopping ---

TEST_F(UserCodeTest, Stop_CancelsCoroutines_AlsoThoseWhoseCallerHasLeft) {
  int cancelled = 0;
  const auto wait = [&]() -> asio::awaitable<absl::Status> {
    asio::steady_timer never(cluster().io(), asio::steady_timer::time_point::max());
    co_await never.async_wait(asio::as_tuple(asio::use_awaitable));
    ++cancelled;
    co_return absl::OkStatus();
  };
  constexpr SingleHandler<NoPayload, NoPayload> kPoll{HandlerId{120}};
  constexpr StreamHandler<NoPayload, NoPayload, int> kWatch{HandlerId{121}};
  ASSERT_TRUE(kPoll.Register(server(), [&](NoPayload) { return wait(); }).ok());
  ASSERT_TRUE(kWatch.Register(server(), [&](auto&, RequestContext&) { return wait(); }).ok());
  std::vector<TypedStream<NoPayload, int>> streams;
  for (const bool leaves : {true, false}) {
    kPoll.Call(peer(), {}, {}, [](const auto&) {});
    streams.push_back(*kWatch.Open(peer()));
    cluster().RunFor(seconds(1));
    if (!leaves) break;
    cluster().Sever(0, 1);
    cluster().RunFor(seconds(5));
  }
  EXPECT_EQ(cancelled, 0) << "only a stop cancels them";
  const TimePoint begin = cluster().Now();
  cluster().StopGracefully(0, milliseconds(500));
  EXPECT_EQ(cancelled, 4);
  EXPECT_LT(cluster().Now() - begin, milliseconds(600));
}

TEST_F(UserCodeTest, Drain_LetsACoroutineWhoseCallerHasLeftRunUntilItsLimit) {
  constexpr SingleHandler<int, NoPayload> kWrite{HandlerId{120}};
  std::vector<Duration> took;
  ASSERT_TRUE(kWrite
                  .Register(server(),
                            [&](int ms) -> asio::awaitable<absl::Status> {
                              const TimePoint begin = cluster().Now();
                              co_await cluster().Sleep(milliseconds(ms));
                              took.push_back(
                                  std::chrono::round<milliseconds>(cluster().Now() - begin));
                              co_return absl::OkStatus();
                            })
                  .ok());
  for (const int ms : {300, 9000}) kWrite.Call(peer(), ms, {}, [](const auto&) {});
  cluster().RunFor(milliseconds(100));
  cluster().Kill(1);
  cluster().RunFor(milliseconds(100));
  cluster().StopGracefully(0, milliseconds(500));
  EXPECT_THAT(took, ::testing::ElementsAre(milliseconds(300), milliseconds(700)));
}

TEST_F(UserCodeTest, Stop_DropsQueuedCalls_AndDoesNotWaitForWhatIsKept) {
  std::vector<SingleReply> replies;
  Stream kept;
  RequestContext* kept_context = nullptr;
  ASSERT_TRUE(server()
                  .RegisterSingle({.id = HandlerId{120}, .limits = {.max_concurrent = 1}},
                                  SingleStarter([&](Buffer, RequestContext&, SingleReply reply) {
                                    replies.push_back(std::move(reply));
                                  }))
                  .ok());
  ASSERT_TRUE(server()
                  .RegisterStream({.id = HandlerId{121}, .subroute = std::string(100, 's')},
                                  StreamStarter([&](Stream stream, RequestContext& context) {
                                    kept = std::move(stream);
                                    kept_context = &context;
                                  }))
                  .ok());
  for (int i = 0; i < 5; ++i) peer().Request(HandlerId{120}, {}, {}, [](const RawReply&) {});
  const auto stream = peer().Subroute(std::string(100, 's')).OpenStream(HandlerId{121}, {}, {});
  cluster().RunFor(seconds(1));
  cluster().Stop(0);
  ASSERT_EQ(replies.size(), 1u);

  // The manager is gone; what was kept is still safe to use.
  ASSERT_NE(kept_context, nullptr);
  EXPECT_TRUE(kept_context->cancelled());
  EXPECT_EQ(kept_context->caller().host, cluster().name(1));
  EXPECT_EQ(kept_context->subroute(), std::string(100, 's'));
  kept.Finish(absl::OkStatus());
  replies[0](Buffer());
}

TEST_F(UserCodeTest, Stop_NamesTheHandlerThatHoldsItUp) {
  ASSERT_TRUE(server()
                  .RegisterSingle(
                      {.id = HandlerId{120}, .subroute = "disk1"},
                      SingleCoroutine([&](Buffer, RequestContext&) -> asio::awaitable<RawReply> {
                        co_await asio::this_coro::reset_cancellation_state(
                            asio::disable_cancellation());
                        co_await cluster().Sleep(seconds(5));
                        co_return Buffer();
                      }))
                  .ok());
  for (int i = 0; i < 2; ++i) {
    peer().Subroute("disk1").Request(HandlerId{120}, {}, {}, [](const RawReply&) {});
  }
  cluster().RunFor(seconds(1));
  cluster().Stop(0);
  EXPECT_EQ(
      cluster().log(0).Count("handler 120 on subroute \"disk1\" (2 calls)", LogLevel::kWarning),
      1u);
}

// --- Values ---

struct OlderRemoval {
  std::vector<std::string> keys;
  MSGPACK_DEFINE_MAP(keys);
};

TEST_F(UserCodeTest, AFieldThatTheCallerLeavesOut_NeverHasAnEarlierCallersValue) {
  constexpr SingleHandler<Removal, bool> kNewer{HandlerId{120}};
  constexpr SingleHandler<OlderRemoval, bool> kOlder{HandlerId{120}};
  ASSERT_TRUE(kNewer
                  .Register(server(), [](const Removal& removal) { return removal.all_versions; },
                            {.run_on = RunOn::kIoThread})
                  .ok());
  EXPECT_TRUE(*Ask(kNewer, {.keys = {"x"}, .all_versions = true}));
  EXPECT_FALSE(*Ask(kOlder, {.keys = {"y"}}));
}

struct InfoOptions {
  int depth = 7;
  MSGPACK_DEFINE_MAP(depth);
};

TEST_F(UserCodeTest, NoPayload_CanBecomeAStructOrAnOptional_AtEitherEndFirst) {
  using Older = SingleHandler<NoPayload, NoPayload>;
  using Newer = SingleHandler<InfoOptions, InfoOptions>;
  using Optional = SingleHandler<std::optional<int>, std::optional<int>>;
  constexpr HandlerId kOnOlder{120}, kOnNewer{121}, kOnOptional{122};
  int depth = 0;
  std::optional<int> given = 1;
  absl::Status status =
      Older(kOnOlder).Register(server(), [](NoPayload) { return absl::OkStatus(); });
  status.Update(Newer(kOnNewer).Register(server(), [&](const InfoOptions& options) {
    depth = options.depth;
    return options;
  }));
  status.Update(
      Optional(kOnOptional).Register(server(), [&](std::optional<int> n) { return given = n; }));
  ASSERT_TRUE(status.ok()) << status;

  EXPECT_TRUE(Ask(Older(kOnNewer), {}).ok());
  EXPECT_EQ(depth, 7);
  EXPECT_TRUE(Ask(Older(kOnOptional), {}).ok());
  EXPECT_EQ(given, std::nullopt);
  EXPECT_EQ(Ask(Newer(kOnOlder), {.depth = 1}).value().depth, 7);
  EXPECT_EQ(Ask(Optional(kOnOlder), {1}).value(), std::nullopt);
  EXPECT_TRUE(absl::IsInvalidArgument(Ask(SingleHandler<int, int>(kOnOlder), 1).status()))
      << "a number has no value that stands for none";
}

TEST_F(UserCodeTest, MethodsWithOneDerivedId_NeverRunInEachOthersPlace) {
  using Method = SingleHandler<std::string, int>;
  using Streaming = StreamHandler<NoPayload, NoPayload, int>;
  int ran = 0;
  ASSERT_TRUE(Method(HandlerId{20000, "store.Admin.DropPool"})
                  .Register(server(), [&](const std::string&) { return ++ran; })
                  .ok());
  ASSERT_TRUE(
      Streaming(HandlerId{20001, "store.Admin.Wipe"})
          .Register(server(), [&](auto&, RequestContext&) { return ++ran, absl::OkStatus(); })
          .ok());
  for (const std::string& request : {std::string("small"), std::string(200'000, 'x')}) {
    const absl::Status status =
        Ask(Method(HandlerId{20000, "store.Meta.Describe"}), request).status();
    EXPECT_TRUE(absl::IsUnimplemented(status) && IsSafeToRetry(status)) << status;
  }
  auto stream = *Streaming(HandlerId{20001, "store.Meta.List"}).Open(peer());
  testing::Probe<decltype(stream)::Result> read;
  stream.Read(read.Handler());
  cluster().RunFor(seconds(1));
  EXPECT_TRUE(absl::IsUnimplemented(read.value().status())) << read.value().status();
  EXPECT_EQ(ran, 0);

  EXPECT_TRUE(Ask(Method(HandlerId{20000, "store.Admin.DropPool"}), std::string()).ok());
  EXPECT_TRUE(Ask(Method(HandlerId{20000}), std::string()).ok()) << "as an earlier release calls";
}

}  // namespace
}  // namespace grid::user_code_test
