// The kinds with which every feature of actors is tried from another member, among the other actors
// of their host and in processes of their own. Both programs have them.
#ifndef GRID_TESTS_LIVE_ACTORS_FEATURE_KINDS_H_
#define GRID_TESTS_LIVE_ACTORS_FEATURE_KINDS_H_

#include <unistd.h>

#include <boost/asio/steady_timer.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <cstdlib>
#include <memory>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/actor_system.h"
#include "grid/actor/coroutine_actor.h"
#include "grid/actor/kind.h"
#include "grid/actor/sequence_check.h"
#include "grid/actor/target.h"

namespace grid::live::features {

struct ContextSeen {
  std::string name = {};
  uint64_t epoch = 0;
  bool lease_valid = false;
  std::string host = {};      // the sender's process
  std::string instance = {};  // of the same
  std::string actor = {};
  int64_t left_ms = 0;  // until the deadline
  std::string started_by = {};
  int64_t pid = 0;
  MSGPACK_DEFINE_MAP(name, epoch, lease_valid, host, instance, actor, left_ms, started_by, pid);
};

inline constexpr MessageType<std::string, std::string> kSame{"same"};
inline constexpr MessageType<NoPayload, std::string> kNothing{"nothing"};
inline constexpr MessageType<std::string, ContextSeen> kContext{"context"};
inline constexpr MessageType<std::string, std::string> kMember{"member"};  // by its system
// What its sender says besides.
inline constexpr MessageType<std::string, std::string> kMeta{"meta"};
inline constexpr MessageType<std::string, int64_t> kCount{"count"};  // since it was made
inline constexpr MessageType<std::string, std::string> kThrow{"throw"};
inline constexpr MessageType<std::string, std::string> kLater{"later"};  // with the next kNow
inline constexpr MessageType<std::string, int64_t> kNow{"now"};          // how many that were
inline constexpr MessageType<std::string, std::string> kTimer{"timer"};  // by a timer
// Until the sender gives up; then kGivenUp counts one more. kWaiting: how many do so now.
inline constexpr MessageType<std::string, std::string> kWait{"wait"};
inline constexpr MessageType<std::string, int64_t> kWaiting{"waiting"};
inline constexpr MessageType<std::string, int64_t> kGivenUp{"given-up"};
// Ends the actor: "queue", "current" or "kill".
inline constexpr MessageType<std::string, std::string> kEnd{"end"};
// Fails with what a call of its own has come to: "closed" or "gone".
inline constexpr MessageType<std::string, std::string> kPassOn{"pass-on"};
inline constexpr MessageType<std::vector<int64_t>> kItems{"items"};
inline constexpr MessageType<std::string, std::vector<int64_t>> kHeard{"heard"};

class Features final : public Actor {
 public:
  using Text = absl::StatusOr<std::string>;
  using Number = absl::StatusOr<int64_t>;

  explicit Features(const StartArguments& arguments) : started_by_(arguments.caller.host) {
    On(kSame, [](const std::string& text, ActorContext&) -> Text { return text; });
    On(kNothing, [](const NoPayload&, ActorContext&) -> Text { return "nothing"; });
    On(kContext, [this](const std::string&, ActorContext& context) {
      return absl::StatusOr<ContextSeen>(See(context));
    });
    On(kMeta, [](const std::string&, ActorContext& context) -> Text {
      const CallMeta meta = context.meta();
      std::string told = absl::StrCat(meta.trace.ToString(), " ", std::string(meta.trace_state));
      for (const MetadataView::Entry entry : meta.metadata) {
        absl::StrAppend(&told, " ", std::string(entry.key), "=", std::string(entry.value));
      }
      return told;
    });
    On(kCount, [this](const std::string&, ActorContext&) -> Number { return ++count_; });
    On(kMember, [](const std::string&, ActorContext& context) { return context.system().self(); });
    On(kThrow,
       [](const std::string& text, ActorContext&) -> Text { throw std::runtime_error(text); });
    On(kLater, [this](const std::string& text, Reply<std::string> reply, ActorContext&) {
      later_.emplace_back(text, std::move(reply));
    });
    On(kNow, [this](const std::string&, ActorContext&) -> Number {
      auto later = std::exchange(later_, {});
      for (auto& [text, reply] : later) reply(text);
      return static_cast<int64_t>(later.size());
    });
    On(kTimer, [](const std::string& text, Reply<std::string> reply, ActorContext& context) {
      auto waiting = std::make_shared<Reply<std::string>>(std::move(reply));
      (void)context.Once(std::chrono::milliseconds(5),
                         [text, waiting](ActorContext&) { (*waiting)(text); });
    });
    On(kWait, [this](const std::string&, ActorContext& context) -> asio::awaitable<Text> {
      ++waiting_;
      while (!context.cancelled()) co_await Pause();
      --waiting_;
      ++given_up_;
      co_return absl::StrCat("after ", given_up_);
    });
    On(kWaiting, [this](const std::string&, ActorContext&) -> Number { return waiting_; });
    On(kGivenUp, [this](const std::string&, ActorContext&) -> Number { return given_up_; });
    On(kEnd, [](const std::string& mode, ActorContext& context) -> Text {
      context.Stop(mode == "queue"     ? StopMode::kAfterQueue
                   : mode == "current" ? StopMode::kAfterCurrent
                                       : StopMode::kKill);
      return mode;
    });
    On(kPassOn, [this](const std::string& how, ActorContext&) -> Text {
      ++count_;
      return how == "closed" ? ClosedError("another") : NoSuchTargetError("another", 1, 2);
    });
    On(kItems, [this](const std::vector<int64_t>& items, ActorContext& context) -> absl::Status {
      const auto& publication = context.sender().publication;
      if (publication.has_value() && check_.Check(*publication).missed > 0) items_.push_back(-1);
      items_.insert(items_.end(), items.begin(), items.end());
      return absl::OkStatus();
    });
    On(kHeard, [this](const std::string&, ActorContext&) {
      return absl::StatusOr<std::vector<int64_t>>(items_);
    });
  }

 private:
  static asio::awaitable<void> Pause() {
    asio::steady_timer timer(co_await asio::this_coro::executor, std::chrono::milliseconds(1));
    co_await timer.async_wait(asio::use_awaitable);
  }
  ContextSeen See(ActorContext& context) const {
    const Sender& sender = context.sender();
    const Duration left = context.deadline() - RealClock()->Now();
    return {.name = context.name().text(),
            .epoch = context.epoch(),
            .lease_valid = context.lease().valid(),
            .host = sender.process.host,
            .instance = {sender.process.instance.begin(), sender.process.instance.end()},
            .actor = sender.actor.has_value() ? sender.actor->text() : "",
            .left_ms = std::chrono::duration_cast<std::chrono::milliseconds>(left).count(),
            .started_by = started_by_,
            .pid = getpid()};
  }

  const std::string started_by_;
  int64_t count_ = 0;
  int64_t waiting_ = 0;
  int64_t given_up_ = 0;
  std::vector<std::pair<std::string, Reply<std::string>>> later_;
  SequenceCheck check_;
  std::vector<int64_t> items_;
};

// Takes letters until there are two, and answers each with the other's text; ends at "end".
inline asio::awaitable<absl::Status> Exchange(Mailbox& mailbox, ActorContext&) {
  for (std::vector<Letter> letters;;) {
    absl::StatusOr<Letter> letter = co_await mailbox.Receive();
    if (!letter.ok()) co_return absl::OkStatus();
    const absl::StatusOr<std::string> text = letter->Read(kSame);
    if (text.ok() && *text == "end") {
      letter->Answer(kSame, text);
      co_return absl::OkStatus();
    }
    letters.push_back(*std::move(letter));
    if (letters.size() < 2) continue;
    const absl::StatusOr<std::string> first = letters[0].Read(kSame),
                                      second = letters[1].Read(kSame);
    letters[0].Answer(kSame, second);
    letters[1].Answer(kSame, first);
    letters.clear();
  }
}

// Below test/: features; narrow, with room for one letter; wide, with two handlers at a time;
// fragile, which an exception ends; closed, to all but its own member; shared; exchange.
inline KindTable FeatureKinds() {
  KindTable kinds;
  const auto add = [&kinds](const std::string& path, ActorOptions options,
                            Kind::Factory factory = nullptr) {
    if (factory == nullptr) {
      factory = [](const StartArguments& arguments) -> absl::StatusOr<std::unique_ptr<Actor>> {
        return std::make_unique<Features>(arguments);
      };
    }
    const absl::Status status = kinds.Add(
        {.path = *Path::Parse(path), .factory = std::move(factory), .options = std::move(options)});
    if (!status.ok()) std::abort();
  };
  add("test/features", {});
  add("test/narrow", {.mailbox = {.capacity = 1}});
  add("test/wide", {.concurrency = 2});
  add("test/fragile", {.on_exception = OnException::kStop});
  add("test/closed", {.trusted_callers = {"http://somebody"}});
  add("test/shared", {.holding = Holding::kShared});
  add("test/exchange", {}, [](const StartArguments&) -> absl::StatusOr<std::unique_ptr<Actor>> {
    return CoroutineActor(Exchange)();
  });
  return kinds;
}

}  // namespace grid::live::features

#endif  // GRID_TESTS_LIVE_ACTORS_FEATURE_KINDS_H_
