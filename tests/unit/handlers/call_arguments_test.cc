// Requests in each form, in the places where their callers write them. AddressSanitizer sees whether
// each is destroyed once.
#include <gtest/gtest.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <list>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "handlers/single_handler.h"

namespace grid::call_arguments_test {
namespace {

constexpr char kLong[] = "a text that is too long for the string itself";

struct Inner {
  std::string text = {};
  MSGPACK_DEFINE_MAP(text);
};
struct Question {
  std::string name = {};
  Inner inner = {};
  int number = 7;
  std::string other = kLong;
  MSGPACK_DEFINE_MAP(name, inner, number, other);
};
constexpr SingleHandler<Question, Question> kAsk{HandlerId{9}};

// Answers each request with its own payload, at once.
class Mirror final : public Requester {
 public:
  explicit Mirror(asio::io_context& io) : io_(io) {}
  void StartRequest(HandlerId, PayloadRef payload, const RequestOptions&,
                    ReplyHandler completion) const override {
    Buffer copy = Buffer::CopyOf(payload.view());
    asio::post(io_, [this, copy = std::move(copy), completion = std::move(completion)]() mutable {
      completion.Reply(io_, *pool_, std::move(copy));
    });
  }

 private:
  asio::io_context& io_;
  const std::shared_ptr<BufferPool> pool_ = BufferPool::Create();
};

class CallArgumentsTest : public ::testing::Test {
 public:
  void Run(asio::awaitable<void> coroutine) {
    asio::co_spawn(io_, std::move(coroutine), asio::detached);
    io_.run();
  }
  void Expect(const absl::StatusOr<Question>& answer, const std::string& name,
              const std::string& inner) {
    ASSERT_TRUE(answer.ok()) << answer.status();
    EXPECT_EQ(answer->name, name);
    EXPECT_EQ(answer->inner.text, inner);
    EXPECT_EQ(answer->number, 7);
    EXPECT_EQ(answer->other, kLong);
    ++answers_;
  }

  asio::io_context io_;
  Mirror mirror_{io_};
  int answers_ = 0;
};

TEST_F(CallArgumentsTest, InBraces_InsideCoAwait) {
  const std::string variable = kLong;
  Run([](CallArgumentsTest* test, Mirror& to, const std::string& name) -> asio::awaitable<void> {
    test->Expect(co_await kAsk.Call(to, {.name = kLong}), kLong, "");
    test->Expect(co_await kAsk.Call(to, {.name = "short", .inner = {.text = kLong}}), "short",
                 kLong);
    test->Expect(co_await kAsk.Call(to, {.name = name}, {.timeout = std::chrono::seconds(1)}), name,
                 "");
    test->Expect(co_await kAsk.Call(to, {}), "", "");
  }(this, mirror_, variable));
  EXPECT_EQ(answers_, 4);
  EXPECT_EQ(variable, kLong);
}

TEST_F(CallArgumentsTest, Otherwise) {
  Run([](CallArgumentsTest* test, Mirror& to) -> asio::awaitable<void> {
    auto later = kAsk.Call(to, {.name = kLong});
    test->Expect(co_await std::move(later), kLong, "");
    const Question named{.name = kLong};
    test->Expect(co_await kAsk.Call(to, named), kLong, "");
    test->Expect(co_await kAsk.Call(to, named), kLong, "");
    Question moved{.name = kLong};
    test->Expect(co_await kAsk.Call(to, std::move(moved)), kLong, "");
    const auto make = [] { return Question{.name = kLong}; };
    test->Expect(co_await kAsk.Call(to, make()), kLong, "");
    test->Expect(co_await kAsk.Call(to, Question{.name = kLong}), kLong, "");
    test->Expect(co_await kAsk.Call(to, {.inner = Inner{.text = kLong}}), "", kLong);
  }(this, mirror_));
  EXPECT_EQ(answers_, 7);
}

// Counts the copies of the request that it is a part of.
struct Counted {
  Counted(const char* from = "") : text(from) {}  // NOLINT(google-explicit-constructor)
  Counted(Counted&&) = default;
  Counted(const Counted& other) : text(other.text) { ++copies; }
  static inline int copies = 0;
  std::string text;
  MSGPACK_DEFINE_MAP(text);
};
constexpr SingleHandler<Counted, Inner> kCounted{HandlerId{11}};

TEST_F(CallArgumentsTest, BracedConvertedAndNamedRequestsAreNotCopied) {
  std::vector<absl::StatusOr<Inner>> answers;
  Run([](Mirror& to, auto& out) -> asio::awaitable<void> {
    const Counted named(kLong);
    out.push_back(co_await kCounted.Call(to, named));
    out.push_back(co_await kCounted.Call(to, {kLong}));
    out.push_back(co_await kCounted.Call(to, kLong));
  }(mirror_, answers));
  ASSERT_EQ(answers.size(), 3u);
  for (const auto& answer : answers) EXPECT_EQ(answer.value_or(Inner()).text, kLong);
  EXPECT_EQ(Counted::copies, 0);
}

struct Linked {
  std::map<std::string, int> by_name = {};
  std::map<int, std::string> by_number = {};
  std::set<std::string> set = {};
  std::list<int> list = {};
  MSGPACK_DEFINE_MAP(by_name, by_number, set, list);
  bool operator==(const Linked&) const = default;
};
constexpr SingleHandler<Linked, Linked> kLinked{HandlerId{10}};

TEST_F(CallArgumentsTest, ListsAndTrees_InBraces_GivenOrLeftOut) {
  const Linked full{{{"a", 1}, {kLong, 2}}, {{1, kLong}}, {"a", "b", kLong}, {3, 2, 1}};
  std::vector<absl::StatusOr<Linked>> answers;
  Run([](Mirror& to, const Linked& all, auto& out) -> asio::awaitable<void> {
    out.push_back(co_await kLinked.Call(
        to,
        {.by_name = all.by_name, .by_number = all.by_number, .set = all.set, .list = all.list}));
    out.push_back(co_await kLinked.Call(to, {.list = all.list}));
  }(mirror_, full, answers));
  ASSERT_EQ(answers.size(), 2u);
  EXPECT_EQ(answers[0].value_or(Linked()), full);
  EXPECT_EQ(answers[1].value_or(Linked()), Linked{.list = full.list});
}

}  // namespace
}  // namespace grid::call_arguments_test
