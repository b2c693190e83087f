// Every form of handler against every promise, between two nodes with default options.
//
// Each form serves two disks: subroutes, or actors of those names. A request is "ok", "fail", "throw" or
// "hang". The last waits until the test repairs the disk.
#include <gmock/gmock.h>

#include <atomic>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/use_future.hpp>
#include <condition_variable>
#include <deque>
#include <future>
#include <map>
#include <mutex>
#include <stdexcept>

#include "grid/node.h"
#include "grid/run_on_worker.h"
#include "handlers/single_handler.h"
#include "tests/live/embedding_kit.h"
#include "tests/live/free_port.h"

namespace grid::live::handler_forms {

using Code = absl::StatusCode;
using Errors = std::map<std::string, uint64_t>;
using Access = SingleHandler<std::string, NoPayload>;

enum class Form {
  kFunction,
  kCoroutine,
  kStarter,
  kOrdered,
  kBlockingStream,
  kAwaitedStream,
  kActor
};

constexpr MessageType<std::string, int> kAccessMessage{"disk.access"};
constexpr std::chrono::milliseconds kShortTimeout{1'500}, kLongTimeout{120'000};

class Disks {
 public:
  template <typename Context>
  void Enter(Context& context) {
    deadline = context.deadline();
    context.OnCancel([this] { ++cancelled; });
  }
  absl::Status Run(const std::string& request) {
    ++started;
    if (request == "throw") throw std::runtime_error("bad sector");
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [&] { return repaired_ || request != "hang"; });
    return request == "fail" ? absl::DataLossError("bad sector") : absl::OkStatus();
  }
  void Start(const std::string& request, Access::Reply reply) {
    if (const std::lock_guard lock(mutex_); request == "hang" && !repaired_) {
      ++started;
      return replies_.push_back(std::move(reply));
    }
    reply(Run(request));
  }
  void Repair() {
    std::unique_lock lock(mutex_);
    repaired_ = true;
    std::vector<Access::Reply> replies = std::exchange(replies_, {});
    lock.unlock();
    changed_.notify_all();
    for (Access::Reply& reply : replies) reply(absl::OkStatus());
  }

  std::atomic<int> started = 0, cancelled = 0;
  std::atomic<TimePoint> deadline;

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  bool repaired_ = false;
  std::vector<Access::Reply> replies_;
};

struct DiskActor : Actor {
  DiskActor(Disks& disks, Manager& manager) {
    On(kAccessMessage,
       [&](const std::string& request,
           ActorContext& context) -> asio::awaitable<absl::StatusOr<int>> {
         disks.Enter(context);
         const auto run = [&] { return disks.Run(request); };
         if (request == "throw") co_return run();
         const absl::Status status = co_await RunOnWorker(manager, run);
         if (!status.ok()) co_return status;
         co_return 0;
       });
  }
};

template <typename Handler>
auto OnInitialPayload(Handler handler) {
  return [handler](Stream& stream, RequestContext& context) {
    return handler(std::string(AsText(stream.initial())), context);
  };
}

class HandlerForms : public ::testing::TestWithParam<Form> {
 protected:
  struct Call {
    Code Wait() { return ended.get().code(); }
    void Cancel() {
      stream.has_value() ? stream->Cancel() : signal.emit(asio::cancellation_type::terminal);
    }

    std::promise<absl::Status> end;
    std::shared_future<absl::Status> ended = end.get_future().share();
    asio::cancellation_signal signal;
    std::optional<Stream> stream;
  };

  static bool Is(Form form) { return GetParam() == form; }
  static bool IsStream() { return Is(Form::kBlockingStream) || Is(Form::kAwaitedStream); }

  // `limited`: one call of a disk runs at a time, and one waits.
  void Serve(bool limited = false) {
    ASSERT_EQ(server_.Start(), absl::OkStatus());
    for (const char* disk : {"disk0", "disk1"})
      ASSERT_EQ(Register(disk, limited), absl::OkStatus());
    ASSERT_EQ(client_.Start(), absl::OkStatus());
    ASSERT_EQ(peer().WaitConnectedBlocking(kLongTimeout), absl::OkStatus());
    ASSERT_EQ(Send("ok").Wait(), Code::kOk);
    ASSERT_TRUE(WaitFor([&] { return Served().running == 0; }));
    disks_.started = disks_.cancelled = 0;
  }

  absl::Status Register(const std::string& disk, bool limited) {
    const HandlerLimits limits =
        limited ? HandlerLimits{.max_concurrent = 1, .max_queued = 1} : HandlerLimits();
    const RegisterOptions options{.subroute = disk, .limits = limits};
    const StreamSpec spec{.id = access_.id(), .subroute = disk, .limits = limits};
    const auto function = [this](const std::string& request, RequestContext& context) {
      disks_.Enter(context);
      return disks_.Run(request);
    };
    const auto coroutine = [this](const std::string& request, RequestContext& context) {
      return Await(request, context);
    };
    switch (GetParam()) {
      case Form::kFunction:
        return access_.Register(manager(), function, options);
      case Form::kCoroutine:
      case Form::kOrdered:
        return access_.Register(manager(), coroutine, options);
      case Form::kStarter:
        return access_.RegisterStarter(
            manager(),
            [this](const std::string& request, RequestContext& context, Access::Reply reply) {
              disks_.Enter(context);
              disks_.Start(request, std::move(reply));
            },
            options);
      case Form::kBlockingStream:
        return manager().RegisterStream(spec, StreamFunction(OnInitialPayload(function)));
      case Form::kAwaitedStream:
        return manager().RegisterStream(spec, StreamCoroutine(OnInitialPayload(coroutine)));
      case Form::kActor:
        break;
    }
    ActorOptions of_actor;
    if (limited) of_actor.mailbox.capacity = 1;
    const auto make = [this] { return std::make_unique<DiskActor>(disks_, manager()); };
    const auto actor =
        server_.actors()
            .Start(Name::Parse("store/disk/" + disk).value(), make, of_actor, asio::use_future)
            .get();
    if (actor.ok()) actors_.push_back(*actor);
    return actor.status();
  }

  asio::awaitable<absl::Status> Await(std::string request, RequestContext& context) {
    disks_.Enter(context);
    const auto run = [&] { return disks_.Run(request); };
    if (request == "throw") co_return run();
    co_return co_await RunOnWorker(manager(), context, run);
  }

  Call& Send(const std::string& request, std::chrono::milliseconds timeout = kLongTimeout,
             const std::string& disk = "disk0") {
    Call& call = calls_.emplace_back();
    auto done = asio::bind_cancellation_slot(
        call.signal.slot(), [&call](const auto& result) { call.end.set_value(result.status()); });
    if (Is(Form::kActor)) {
      const CallPolicy once{.deadline = timeout, .attempts = 1};
      client_.To("store/disk/" + disk, once).Call(kAccessMessage, request, done);
    } else if (!IsStream()) {
      access_.Call(peer().Subroute(disk), request, {.timeout = timeout}, done);
    } else if (auto stream = peer().Subroute(disk).OpenStream(access_.id(), AsBytes(request),
                                                              {.timeout = timeout});
               stream.ok()) {
      call.stream.emplace(*std::move(stream)).Read(done);
    } else {
      call.end.set_value(stream.status());
    }
    return call;
  }
  // Returns once the handler hangs.
  Call& Hang(std::chrono::milliseconds timeout = kLongTimeout) {
    const int before = disks_.started;
    Call& call = Send("hang", timeout);
    EXPECT_TRUE(WaitFor([&] { return disks_.started > before; }));
    return call;
  }

  // The sum over both disks.
  HandlerStats Served() {
    HandlerStats sum;
    for (const HandlerStats& one :
         Is(Form::kActor) ? server_.actors().Stats().handlers : manager().Stats().served) {
      if (one.handler != access_.id().value() && one.message_type != "disk.access") continue;
      sum.calls += one.calls;
      sum.running += one.running;
      for (const auto& [code, count] : one.errors) sum.errors[code] += count;
    }
    return sum;
  }
  std::vector<CallInFlight> Listed() {
    const auto all = std::make_shared<std::promise<CallsInFlight>>();
    manager().ListCalls(1'000, [all](CallsInFlight calls) { all->set_value(std::move(calls)); });
    std::vector<CallInFlight> ours = all->get_future().get().oldest;
    std::erase_if(ours, [&](const CallInFlight& call) {
      return call.handler.value() != access_.id().value();
    });
    return ours;
  }

  // The last promise follows each of the others: nothing is left behind.
  void TearDown() override {
    disks_.Repair();
    for (Call& call : calls_) call.Wait();
    EXPECT_TRUE(WaitFor([&] {
      return Served().running == 0 && Listed().empty() && manager().Stuck().empty() &&
             manager().Stats().worker_queue == 0 && server_.actors().Stats().stuck == 0;
    }));
    EXPECT_EQ(client_.Stop(), absl::OkStatus());
    EXPECT_EQ(server_.Stop(), absl::OkStatus());
    EXPECT_TRUE(WaitFor([&] { return manager().Stats().buffer_bytes_in_use == 0; }));
  }

  Manager& manager() { return server_.manager(); }
  Connection peer() { return client_.manager().Connection(server_.name()); }

  const Access access_{Is(Form::kOrdered) ? HandlerId{1}.Ordered() : HandlerId{1}};
  Disks disks_;
  std::deque<Call> calls_;
  std::atomic<bool> removed_ = false;
  const std::string address_ = "127.0.0.1:" + std::to_string(FreePort());
  Node server_{{.local = address_, .members = {address_}, .manager = {.log = NullLog()}}};
  Node client_{{.members = {address_}, .client = true, .manager = {.log = NullLog()}}};
  std::vector<ActorHandle> actors_;
};

TEST_P(HandlerForms, ADeadlineReachesTheHandler) {
  Serve();
  EXPECT_EQ(Hang(kShortTimeout).Wait(), Code::kDeadlineExceeded);
  EXPECT_LT(disks_.deadline.load(), RealClock()->Now() + kShortTimeout);
  EXPECT_TRUE(WaitFor([&] { return disks_.cancelled == 1; }));
}

TEST_P(HandlerForms, ACancellationReachesTheHandler) {
  Serve();
  Call& call = Hang();
  call.Cancel();
  EXPECT_EQ(call.Wait(), Code::kCancelled);
  EXPECT_TRUE(WaitFor([&] { return disks_.cancelled == 1; }));
}

TEST_P(HandlerForms, AnExceptionFailsOnlyItsCall) {
  Serve();
  Call &throws = Send("throw"), &next = Send("ok");
  EXPECT_EQ(throws.Wait(), Code::kInternal);
  EXPECT_EQ(next.Wait(), Code::kOk);
}

TEST_P(HandlerForms, AHungDiskSparesTheOther) {
  Serve();
  for (int i = 0; i < 600; ++i) Send("hang");
  // All threads but the reserve. A line and an actor run one call at a time.
  const int hanging = Is(Form::kOrdered) || Is(Form::kActor) ? 1 : 448;
  ASSERT_TRUE(WaitFor([&] { return disks_.started >= hanging; }));
  EXPECT_EQ(Send("ok", std::chrono::seconds(20), "disk1").Wait(), Code::kOk);
}

TEST_P(HandlerForms, AFailedCallIsCountedAtOnceAndOnlyOnce) {
  Serve();
  EXPECT_EQ(Send("fail").Wait(), Code::kDataLoss);
  EXPECT_EQ(Hang(kShortTimeout).Wait(), Code::kDeadlineExceeded);
  const Errors expected = {{"DATA_LOSS", 1}, {"DEADLINE_EXCEEDED", 1}};
  EXPECT_TRUE(WaitFor([&] { return Served().errors == expected; }));
  disks_.Repair();
  ASSERT_TRUE(WaitFor([&] { return Served().running == 0 && Listed().empty(); }));
  EXPECT_EQ(Served().errors, expected);
  EXPECT_EQ(Served().calls, 3u);
}

TEST_P(HandlerForms, WorkThatHangsIsListedAndNamed) {
  Serve();
  Hang(kShortTimeout).Wait();
  if (Is(Form::kActor)) {
    // Programs take subroutes offline by Manager::Stuck, so actors have a list of their own.
    EXPECT_TRUE(WaitFor(
        [&] { return server_.actors().Stats().stuck_by_name.contains("store/disk/disk0"); }));
    EXPECT_TRUE(manager().Stuck().empty());
    return;
  }
  EXPECT_TRUE(WaitFor([&] {
    const std::vector<CallInFlight> listed = Listed();
    return listed.size() == 1 && listed[0].subroute == "disk0" && listed[0].ended;
  }));
  // A kept reply is never stuck: it holds no thread, and a long poll may keep it on purpose.
  if (Is(Form::kStarter)) return;
  ASSERT_TRUE(WaitFor([&] { return !manager().Stuck().empty(); }));
  EXPECT_EQ(manager().Stuck()[0].subroute, "disk0");
}

TEST_P(HandlerForms, LimitsBoundWhatRunsAndWhatWaits) {
  Serve(/*limited=*/true);
  Hang();
  Call& waits = Send("ok");
  EXPECT_EQ(Send("ok").Wait(), Code::kResourceExhausted);
  EXPECT_EQ(disks_.started, 1);
  disks_.Repair();
  EXPECT_EQ(waits.Wait(), Code::kOk);
}

TEST_P(HandlerForms, ADrainRefusesNewCallsAndAwaitsTheRunningOne) {
  Serve();
  Call& runs = Hang();
  std::future<absl::Status> stopped =
      std::async(std::launch::async, [&] { return server_.Stop(); });
  EXPECT_TRUE(WaitFor([&] { return Send("ok", kShortTimeout, "disk1").Wait() != Code::kOk; }));
  disks_.Repair();
  EXPECT_EQ(runs.Wait(), Code::kOk);
  EXPECT_EQ(stopped.get(), absl::OkStatus());
}

TEST_P(HandlerForms, ARemovalRefusesNewCallsAndAwaitsTheRunningOne) {
  Serve();
  Call& runs = Hang();
  if (Is(Form::kActor)) {
    actors_[0].Stop(StopMode::kAfterCurrent, [this](const absl::Status&) { removed_ = true; });
    EXPECT_NE(Send("ok", kShortTimeout).Wait(), Code::kOk);
  } else {
    ASSERT_TRUE(manager().Unregister(access_.id(), "disk0", [this] { removed_ = true; }).ok());
    EXPECT_EQ(Send("ok").Wait(), Code::kUnimplemented);
  }
  // A stream may be endless, so a removal ends it.
  if (IsStream()) runs.Wait();
  EXPECT_EQ(Send("ok", kLongTimeout, "disk1").Wait(), Code::kOk);
  EXPECT_FALSE(removed_);
  disks_.Repair();
  EXPECT_EQ(runs.Wait(), IsStream() ? Code::kUnavailable : Code::kOk);
  EXPECT_TRUE(WaitFor([&] { return removed_.load(); }));
}

std::string NameOfForm(const ::testing::TestParamInfo<Form>& info) {
  constexpr const char* kNames[] = {"Function",       "Coroutine",     "Starter", "Ordered",
                                    "BlockingStream", "AwaitedStream", "Actor"};
  return kNames[static_cast<int>(info.param)];
}

INSTANTIATE_TEST_SUITE_P(All, HandlerForms,
                         ::testing::Values(Form::kFunction, Form::kCoroutine, Form::kStarter,
                                           Form::kOrdered, Form::kBlockingStream,
                                           Form::kAwaitedStream, Form::kActor),
                         NameOfForm);

}  // namespace grid::live::handler_forms
