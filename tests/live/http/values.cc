// A handler gets the value that was sent, of any type and by any way in, and each tool accepts its own
// output. A program of its own, so that a sanitizer's build needs no other test.
#include <gmock/gmock.h>

#include <deque>
#include <mutex>

#include "grid/http_calls.h"
#include "grid/node.h"
#include "grid/testing/seeds.h"
#include "handlers/stream_handler.h"
#include "tests/live/http/every_type.h"
#include "tests/live/http/http_caller.h"
#include "tests/live/tools_fixture.h"

namespace grid::every_type {

using live::Arguments;
using live::operator+;  // NOLINT(misc-unused-using-decls)

// `get` returns the value of a seed. The others respond with whether they were sent the last such value.
template <typename T>
class ValuesTest : public ::testing::Test {
 protected:
  static constexpr SingleHandler<uint64_t, T> kGet{HandlerId{1}, "get"};
  static constexpr SingleHandler<T, bool> kPut{HandlerId{2}, "put"};
  static constexpr StreamHandler<T, T, T> kEcho{HandlerId{3}, "echo"};  // fails at another value
  static constexpr MessageType<uint64_t, T> kAsk{"get"};
  static constexpr MessageType<T, bool> kTell{"put"};

  struct Store : Actor {
    explicit Store(ValuesTest& test) {
      On(kAsk, [](uint64_t seed, ActorContext&) { return Values(seed).Next<T>(); });
      On(kTell, [&test](const T& value, ActorContext&) { return test.IsRight(value); });
    }
  };

  void SetUp() override {
    const std::vector<std::string> members = {absl::StrCat("127.0.0.1:", host_),
                                              absl::StrCat("127.0.0.1:", front_)};
    for (const std::string& member : members) {
      NodeOptions options{.local = member, .members = members, .manager = {.log = NullLog()}};
      if (nodes_.empty()) options.start_timeout = {};
      Node& node = nodes_.emplace_back(options);
      absl::Status status = EnableHttpCalls(node);
      if (nodes_.size() == 1) status.Update(Offer(node));
      status.Update(node.Start());
      ASSERT_EQ(status, absl::OkStatus());
    }
  }
  absl::Status Offer(Node& node) {
    node.Host("test/store", [this] { return std::make_unique<Store>(*this); }, {kAsk, kTell});
    absl::Status status =
        kGet.Register(node.manager(), [](uint64_t seed) { return Values(seed).Next<T>(); });
    status.Update(kPut.Register(node.manager(), [this](const T& value) { return IsRight(value); }));
    status.Update(kEcho.Register(
        node.manager(), [this](const T& first, TypedStream<T, T>& stream, RequestContext&) {
          return stream.ResultsBlocking([&](const T& value) {
            return IsRight(first) && IsRight(value) ? stream.WriteBlocking(value)
                                                    : absl::DataLossError("another value");
          });
        }));
    return status;
  }
  bool IsRight(const T& value) const { return Same(value, Values(seed_).Next<T>()); }

  void CheckCalls() {
    const T value = Values(seed_).Next<T>();
    const Connection peer = nodes_.back().manager().Connection(nodes_.front().name());
    EXPECT_TRUE(IsRight(kGet.CallBlocking(peer, seed_).value()));
    EXPECT_TRUE(kPut.CallBlocking(peer, value).value());
    auto stream = kEcho.Open(peer, value).value();
    EXPECT_TRUE(stream.WriteBlocking(value).ok());
    EXPECT_TRUE(IsRight(stream.ReadBlocking().value().value()));
    for (Node& node : nodes_) {
      EXPECT_TRUE(IsRight(node.To("test/store/1").CallBlocking(kAsk, seed_).value().value));
      EXPECT_TRUE(node.To("test/store/1").CallBlocking(kTell, value).value().value);
    }
  }
  void CheckHttp(uint16_t port, const std::string& path) {
    live::HttpCaller caller(port);
    const std::string json = caller.Post(path + "get", absl::StrCat(seed_.load())).body;
    EXPECT_EQ(caller.Post(path + "put", json).body, "true\n") << path << json;
    if (path != "/call/") return;
    EXPECT_EQ(caller.Post("/call/put", caller.Post("/call/echo", json + json).body).body, "true\n")
        << json;
  }
  void CheckGridctl(const Arguments& form) {
    const auto run = [&](const Arguments& arguments, const std::string& input = "") {
      const live::Result result = live::RunProgram(
          Arguments{live::kGridctl, arguments[0], "--remote", nodes_.front().name()} + form +
              Arguments(arguments.begin() + 1, arguments.end()),
          input);
      EXPECT_EQ(result.status, 0) << result.err;
      return result.out.substr(0, result.out.find('\n'));
    };
    const std::string seed = absl::StrCat(seed_.load());
    std::string json = run({"call", "get", "--payload", seed});
    EXPECT_EQ(run({"call", "put", "--payload=" + json}), "true") << json;
    run({"stream", "echo", "--json", "--payload=" + json}, json + "\n");
    json = run({"stream", "echo", "--typed", "--payload=" + json}, json + "\n");
    EXPECT_EQ(run({"call", "put", "--payload-file", "-"}, json + "\n"), "true") << json;
    json = run({"ask", "--type", "get", "test/store/1", seed});
    EXPECT_EQ(run({"ask", "--type", "put", "test/store/1", json}), "true") << json;
  }

  const uint16_t host_ = live::FreePort(), front_ = live::FreePort();
  std::atomic<uint64_t> seed_{0};
  std::deque<Node> nodes_;
};

// A number or a string by itself does not look like JSON.
using Types = ::testing::Types<EveryType, int64_t, std::string>;
TYPED_TEST_SUITE(ValuesTest, Types, );

TYPED_TEST(ValuesTest, ArriveAsTheyWereSent) {
  for (const uint64_t seed : testing::Seeds(std::is_same_v<TypeParam, EveryType> ? 24 : 8)) {
    SCOPED_TRACE(absl::StrCat("GRID_SEEDS=", seed, "-", seed));
    this->seed_ = seed;
    this->CheckCalls();
    this->CheckHttp(this->host_, "/call/");
    this->CheckHttp(this->host_, "/actor/test/store/1/");
    this->CheckHttp(this->front_, "/actor/test/store/1/");
    this->CheckGridctl(seed % 4 == 0 ? Arguments{"--canonical"} : Arguments{});
    if (this->HasFailure()) return;
  }
}

}  // namespace grid::every_type
