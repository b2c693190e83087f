// Random calls and streams between three managers on real sockets, with and without faults.
//
// Each operation completes once, runs at most once and carries the right bytes. It fails only for a
// reason that the test gave it. Ordered calls run in their order, and a lost connection or a removal
// leaves no gap among them. A handler that is removed runs no call after its function was destroyed.
// Afterwards the managers are connected, and hold no resources.
//
// A seed fixes the options and each thread's choices, but not the timing. To reproduce a failure,
// combine GRID_SEEDS with --gtest_repeat.
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/bind_executor.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <iterator>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/manager.h"
#include "grid/peer_group.h"
#include "grid/sleep.h"
#include "grid/testing/seeds.h"
#include "tests/live/embedding_kit.h"
#include "tests/live/free_port.h"
#include "tests/live/threads/random_operations_checks.h"
#include "tests/sanitized.h"
#include "tests/temp_dir.h"

namespace grid::live::random_operations {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using Response = absl::StatusOr<Buffer>;

constexpr size_t kManagers = 3, kCallers = 3, kFaultsPerRound = 6;
constexpr size_t kOperationsPerCaller = kSanitized ? 100 : 400;
// No healthy operation takes this long, even on a busy machine.
constexpr milliseconds kLongTimeout{60'000};

constexpr HandlerId kOnWorker{1}, kOnIoThread{2}, kCoroutine{3}, kLimited{4}, kCallback{5};
constexpr HandlerId kBlockingStream{6}, kCoroutineStream{7}, kUnregistered{8};
constexpr std::array kCallHandlers{kOnWorker, kOnIoThread, kCoroutine, kLimited, kCallback};

// These two have a subroute for each form of handler. The second is removed and registered again.
constexpr HandlerId kOrdered = HandlerId{9}.Ordered(), kPassing{10}, kPassingStream{11};
constexpr std::array kForms{"worker", "io", "coroutine", "starter"};

enum class Faults { kNone, kWithShortRedialPause, kWithDefaultRedialPause };

bool TestHasFailed() { return ::testing::Test::HasFailure(); }

// The managers, handlers, callers and faults of one seed.
class Round {
 public:
  Round(uint64_t seed, std::vector<std::string> hosts, Faults faults, Messages& messages)
      : random_(seed),
        hosts_(std::move(hosts)),
        faults_(faults != Faults::kNone),
        default_redial_pause_(faults == Faults::kWithDefaultRedialPause),
        messages_(messages) {}

  void Run() {
    auto work = asio::make_work_guard(program_io_);
    std::thread program_thread([this] { program_io_.run(); });
    for (size_t i = 0; i < kManagers; ++i) managers_[i] = StartManager(i);
    ExpectAllConnected();
    if (!TestHasFailed()) {
      RunCallersAndFaults();
      ExpectAllConnected();
      for (const auto& manager : managers_) ExpectIdle(*manager);
      EXPECT_TRUE(WaitFor([this] { return messages_.unreleased_attachments() == 0; }));
    }
    for (const auto& manager : managers_) StopManager(*manager);
    for (auto& manager : managers_) manager.reset();
    work.reset();
    program_thread.join();
    ASSERT_TRUE(history_.AllCompleted());
    history_.Check();
    for (const Pipeline& pipeline : pipelines_) pipeline.Check();
    EXPECT_EQ(pending_removals_, 0);
  }

 private:
  // --- Managers and faults ---

  ManagerOptions DrawOptions(const std::string& host) {
    ManagerOptions options = NodeOptions(host);
    if (default_redial_pause_) options.timeouts = Timeouts();
    options.timeouts.dial = options.timeouts.handshake = options.timeouts.write_stall =
        kLongTimeout;
    options.io_threads = 1 + static_cast<int>(random_.Below(3));
    options.worker_threads = random_.OneIn(3) ? 1 : 4;
    options.extensions.unmasked = !random_.OneIn(6);
    options.extensions.unchecked = !random_.OneIn(6);
    if (random_.OneIn(4)) options.extensions.fragment_bytes = 4096U << random_.Below(8);
    if (random_.OneIn(6)) options.sockets.send_buffer_bytes = 64 << 10;
    if (random_.OneIn(8)) options.poll_budget = microseconds(50);
    // A full output queue refuses calls, so a low limit counts as a fault.
    if (faults_ && random_.OneIn(3)) options.limits.max_output_bytes = 1 << 20;
    return options;
  }

  std::shared_ptr<Manager> StartManager(size_t index) {
    auto manager = std::make_shared<Manager>(DrawOptions(hosts_[index]));
    absl::Status status = RegisterHandlers(*manager);
    for (const std::string& host : hosts_) {
      if (host != hosts_[index]) status.Update(manager->AddPeer(host));
    }
    status.Update(manager->StartListening().status());
    EXPECT_EQ(status, absl::OkStatus());
    return manager;
  }

  void StopManager(Manager& manager) {
    const ManagerStats stats = manager.Stats();
    EXPECT_EQ(stats.callback_exceptions, 0U);
    for (const auto& drop : stats.total.drops) {
      for (const char* violation : {"bad-", "malformed", "out-of-sequence"}) {
        EXPECT_FALSE(absl::StrContains(drop.first, violation)) << drop.first;
      }
    }
    if (random_.OneIn(2)) {
      const auto stopped = std::make_shared<std::promise<void>>();
      const std::future<void> drained = stopped->get_future();
      manager.Drain(milliseconds(random_.Below(50)), [stopped] { stopped->set_value(); });
      EXPECT_TRUE(drained.wait_for(kLongTimeout) == std::future_status::ready);
    }
    manager.Stop();
  }

  std::shared_ptr<Manager> ManagerAt(size_t index) {
    const std::lock_guard lock(managers_mutex_);
    return managers_[index];
  }

  static void DisconnectAll(Manager& manager) {
    for (const auto& peer : manager.Connections())
      manager.Disconnect(peer.connection).IgnoreError();
  }

  void InjectFault() {
    const size_t index = random_.Below(kManagers);
    const std::shared_ptr<Manager> manager = ManagerAt(index);
    switch (random_.Below(3)) {
      case 0:
        DisconnectAll(*manager);
        break;
      case 1: {
        const std::string& host = hosts_[(index + 1 + random_.Below(kManagers - 1)) % kManagers];
        EXPECT_EQ(manager->RemovePeer(host), absl::OkStatus());
        // A caller's new PeerGroup may add the peer first.
        const absl::Status added = manager->AddPeer(host);
        EXPECT_TRUE(added.ok() || absl::IsAlreadyExists(added)) << added;
        break;
      }
      default: {
        StopManager(*manager);
        std::shared_ptr<Manager> restarted = StartManager(index);
        const std::lock_guard lock(managers_mutex_);
        managers_[index] = std::move(restarted);
      }
    }
  }

  void RunCallersAndFaults() {
    std::vector<std::thread> callers;
    for (size_t i = 0; i < kCallers; ++i) {
      callers.emplace_back([this, seed = random_.Next()] { RunCaller(Random(seed)); });
    }
    callers.emplace_back([this, seed = random_.Next()] {
      Random random(seed);
      for (size_t i = 0; i < pipelines_.size(); ++i) InterruptPipeline(random, i);
    });
    // The callers' progress triggers the faults, so a slow machine gets as many as a fast one.
    for (size_t i = 1; faults_ && i <= kFaultsPerRound; ++i) {
      const size_t due = i * kCallers * kOperationsPerCaller / (kFaultsPerRound + 1);
      while (history_.begun() < due) std::this_thread::sleep_for(milliseconds(1));
      InjectFault();
    }
    for (std::thread& caller : callers) caller.join();
    EXPECT_TRUE(WaitFor([this] { return history_.AllCompleted(); }));
  }

  void ExpectAllConnected() {
    for (const auto& manager : managers_) {
      for (const std::string& host : hosts_) {
        absl::Status status;
        const auto responds = [&] {
          status = manager->Connection(host).RequestBlocking(kUnregistered, {}).status();
          return absl::IsUnimplemented(status);
        };
        ASSERT_TRUE(WaitFor(responds)) << manager->local() << " to " << host << ": " << status;
      }
    }
  }

  static void ExpectIdle(const Manager& manager) {
    ManagerStats stats;
    uint64_t calls = 0;
    const auto idle = [&] {
      stats = manager.Stats();
      calls = stats.total.incoming_requests + stats.total.outgoing_requests +
              stats.total.incoming_streams + stats.total.outgoing_streams + stats.worker_queue;
      // Open connections may keep a few small buffers.
      return calls == 0 && stats.total.output_bytes == 0 &&
             stats.buffer_bytes_in_use <= (64U << 10);
    };
    EXPECT_TRUE(WaitFor(idle)) << manager.local() << " holds " << calls << " calls, "
                               << stats.total.output_bytes << " bytes of output and "
                               << stats.buffer_bytes_in_use << " bytes of buffers";
  }

  // --- Handlers ---

  absl::Status RegisterHandlers(Manager& manager) {
    const SingleFunction on_worker = [this, &manager](BytesView request, RequestContext& context) {
      const Script script = Receive(request, context.attachment());
      if (script.action == Action::kDelay) std::this_thread::sleep_for(milliseconds(5));
      if (script.action == Action::kNestedCall) CallNested(manager, script, context);
      return Respond(script);
    };
    const SingleFunction on_io = [this](BytesView request, RequestContext& context) {
      return Respond(Receive(request, context.attachment()));
    };
    const SingleCoroutine coroutine = [this](Buffer request, RequestContext&) {
      return ServeCall(std::move(request));
    };
    const SingleStarter callback = [this](Buffer request, RequestContext&, SingleReply reply) {
      const Script script = Receive(request.view(), request.attachment());
      asio::post(program_io_, [this, script, reply = std::move(reply)]() mutable {
        // A dropped reply gives the caller kInternal, as an exception does.
        if (script.action != Action::kThrow) reply(Respond(script));
      });
    };
    const StreamFunction blocking_stream = [this](Stream& stream, RequestContext&) {
      return ServeStreamBlocking(stream);
    };
    const StreamCoroutine coroutine_stream = [this](Stream& stream, RequestContext&) {
      return ServeStream(stream);
    };
    absl::Status status = manager.RegisterSingle({.id = kOnWorker}, on_worker);
    status.Update(manager.RegisterSingle({.id = kOnWorker, .subroute = "short"}, on_worker));
    status.Update(manager.RegisterSingle({.id = kOnIoThread, .run_on = RunOn::kIoThread}, on_io));
    status.Update(manager.RegisterSingle({.id = kCoroutine}, coroutine));
    status.Update(
        manager.RegisterSingle({.id = kLimited, .limits = {.max_concurrent = 2}}, coroutine));
    status.Update(manager.RegisterSingle({.id = kCallback}, callback));
    status.Update(
        manager.RegisterStream({.id = kBlockingStream, .in_capacity = 1}, blocking_stream));
    status.Update(
        manager.RegisterStream({.id = kCoroutineStream, .in_capacity = 1}, coroutine_stream));
    for (const char* form : kForms) {
      status.Update(RegisterAs(manager, kOrdered, form,
                               [this](const Script& script) { CheckOrder(script); }));
      status.Update(RegisterPassing(manager, form));
    }
    return status;
  }

  absl::Status RegisterAs(Manager& manager, HandlerId id, const std::string& form,
                          const std::function<void(const Script&)>& run) {
    const auto serve = [this, run](BytesView request, const Attachment& attachment,
                                   const RequestContext&) {
      const Script script = Receive(request, attachment);
      if (script.action == Action::kDelay) std::this_thread::sleep_for(milliseconds(5));
      run(script);
      return Respond(script);
    };
    return RegisterForm(manager, id, form, form, serve);
  }

  absl::Status RegisterForm(
      Manager& manager, HandlerId id, const std::string& subroute, const std::string& form,
      const std::function<Response(BytesView, const Attachment&, const RequestContext&)>& serve) {
    const SingleSpec spec{.id = id,
                          .subroute = subroute,
                          .run_on = form == "io" ? RunOn::kIoThread : RunOn::kWorkerPool};
    if (form == "coroutine") {
      return manager.RegisterSingle(
          spec, SingleCoroutine([serve](Buffer request,
                                        RequestContext& context) -> asio::awaitable<Response> {
            const absl::Status slept = co_await ::grid::Sleep(milliseconds(request.size() % 2));
            slept.IgnoreError();
            co_return serve(request.view(), request.attachment(), context);
          }));
    }
    if (form == "starter") {
      return manager.RegisterSingle(
          spec, SingleStarter([this, serve](const Buffer& request, RequestContext& context,
                                            SingleReply reply) {
            asio::post(program_io_,
                       [response = serve(request.view(), request.attachment(), context),
                        reply = std::move(reply)]() mutable { reply(std::move(response)); });
          }));
    }
    return manager.RegisterSingle(spec, [serve](BytesView request, RequestContext& context) {
      return serve(request, context.attachment(), context);
    });
  }

  // The position of an ordered call is the first operation of its batch. The numbers rise from there.
  void CheckOrder(const Script& script) {
    EXPECT_LE(
        last_of_batch_.at(script.position).exchange(script.operation, std::memory_order_relaxed),
        script.operation)
        << "an ordered call was overtaken";
  }

  // Each function checks the state that it owns.
  absl::Status RegisterPassing(Manager& manager, const std::string& form) {
    const std::string state(100, 's');
    absl::Status status = RegisterAs(manager, kPassing, form, [state](const Script&) {
      EXPECT_EQ(state, std::string(100, 's'));
    });
    const StreamSpec spec{.id = kPassingStream, .subroute = form, .in_capacity = 1};
    if (form == "worker") {
      status.Update(manager.RegisterStream(
          spec, StreamFunction([this, state](Stream& stream, RequestContext&) {
            absl::Status served = ServeStreamBlocking(stream);
            EXPECT_EQ(state, std::string(100, 's'));
            return served;
          })));
    } else {
      status.Update(
          manager.RegisterStream(spec, StreamCoroutine([this](Stream& stream, RequestContext&) {
                                   return ServeStream(stream);
                                 })));
    }
    return status;
  }

  void ReplacePassing(Manager& manager, const std::string& form) {
    const std::lock_guard lock(replace_mutex_);
    for (const HandlerId id : {kPassing, kPassingStream}) {
      ++pending_removals_;
      EXPECT_EQ(manager.Unregister(id, form, [this] { --pending_removals_; }), absl::OkStatus());
    }
    EXPECT_EQ(RegisterPassing(manager, form), absl::OkStatus());
    manager.Stats();
  }

  Script Receive(BytesView request, const Attachment& attachment) {
    const Script script = messages_.CheckRequest(request, attachment);
    history_.RecordRun(script.operation);
    return script;
  }

  Response Respond(const Script& script) {
    if (script.action == Action::kThrow) throw std::runtime_error("scripted exception");
    if (script.action == Action::kReturnError) return absl::AbortedError("scripted error");
    return messages_.Make(script, script.response);
  }

  asio::awaitable<Response> ServeCall(Buffer request) {
    const Script script = Receive(request.view(), request.attachment());
    if (script.action == Action::kDelay) {
      const absl::Status slept = co_await ::grid::Sleep(milliseconds(5));
      slept.IgnoreError();
    }
    co_return Respond(script);
  }

  Buffer RespondInStream(const Buffer& message) {
    const Script script = messages_.CheckRequest(message.view(), message.attachment());
    return messages_.Make(script, script.response);
  }

  absl::Status ServeStreamBlocking(Stream& stream) {
    Receive(stream.initial(), Attachment());
    absl::Status status;
    while (status.ok()) {
      const ReadResult message = stream.ReadBlocking();
      if (!message.ok() || !message->has_value()) return message.status();
      status = stream.WriteBlocking(RespondInStream(**message));
    }
    return status;
  }

  asio::awaitable<absl::Status> ServeStream(Stream& stream) {
    Receive(stream.initial(), Attachment());
    absl::Status status;
    while (status.ok()) {
      const ReadResult message = co_await stream.Read();
      if (!message.ok() || !message->has_value()) co_return message.status();
      Buffer response = RespondInStream(**message);
      status = co_await stream.Write(std::move(response));
    }
    co_return status;
  }

  // --- Callers ---

  void RunCaller(Random random) {
    for (size_t left = kOperationsPerCaller; left > 0;) {
      const size_t count = std::min<size_t>(left, 1 + random.Below(30));
      // Each batch has its own generator, so that its results don't change later choices.
      RunBatch(Random(random.Next()), count);
      left -= count;
    }
  }

  void AwaitConnection(size_t from, const std::string& host) {
    if (host == hosts_[from]) return;
    const auto connected = [&] {
      return ManagerAt(from)->Connection(host).state() == ConnectionState::kConnected;
    };
    EXPECT_TRUE(WaitFor(connected)) << hosts_[from] << " did not reconnect to " << host;
  }

  // Begins exactly `count` operations of one manager.
  void RunBatch(Random random, size_t count) {
    const size_t from = random.Below(kManagers);
    const size_t to = random.Below(kManagers);
    const std::string& host = hosts_[to];
    // Calls without a connection fail at once. Unless most batches wait, one fault uses them all up.
    if (!random.OneIn(8)) AwaitConnection(from, host);
    const std::shared_ptr<Manager> manager = ManagerAt(from);
    const Connection peer = manager->Connection(host);
    if (random.OneIn(4)) return CallShortHandler(random, peer, count);
    if (random.OneIn(4)) return CallInOrder(random, *manager, peer, count);
    if (random.OneIn(4)) return CallDuringRemovals(random, peer, *ManagerAt(to), count);
    const absl::StatusOr<PeerGroup> group = PeerGroup::Of(*manager, hosts_);
    EXPECT_TRUE(group.ok() || faults_) << group.status();
    for (size_t i = 0; i < count; ++i) {
      if (random.OneIn(10)) {
        RunStream(Random(random.Next()), peer);
      } else if (random.OneIn(6) && group.ok()) {
        CallAnyHandler(random, group->Any());
      } else {
        CallAnyHandler(random, peer);
      }
    }
  }

  milliseconds DrawTimeout(Random& random) const {
    if (random.OneIn(8)) return milliseconds(1 + random.Below(10));
    return faults_ ? milliseconds(1000) : kLongTimeout;
  }

  // `may_fail`: the operation has a short timeout, or may have been cancelled.
  void Complete(const Script& script, const absl::Status& status, bool may_fail) {
    absl::StatusCode expected = absl::StatusCode::kOk;
    if (script.action == Action::kReturnError) expected = absl::StatusCode::kAborted;
    if (script.action == Action::kThrow) expected = absl::StatusCode::kInternal;
    if (status.ok() || !(may_fail || faults_)) {
      EXPECT_EQ(status.code(), expected) << status;
    }
    history_.RecordResult(script.operation, status);
  }

  void CompleteCall(const Script& script, const Response& response, bool may_fail) {
    if (response.ok()) messages_.CheckResponse(*response, script);
    Complete(script, response.status(), may_fail);
  }

  // A series of short calls lets the handler run inline. A rare slow one then blocks the I/O thread.
  void CallShortHandler(Random& random, const Connection& peer, size_t count) {
    const Subroute route = peer.Subroute("short");
    for (size_t i = 0; i < count; ++i) {
      const Script script{.operation = history_.Begin(),
                          .action = random.OneIn(100) ? Action::kDelay : Action::kRespond};
      const Response response =
          route.RequestBlocking(kOnWorker, messages_.Make(script, script.request));
      CompleteCall(script, response, /*may_fail=*/false);
    }
  }

  void CallInOrder(Random& random, Manager& manager, const Connection& peer, size_t count) {
    const Subroute route = peer.Subroute(kForms[random.Below(kForms.size())]);
    const size_t first = history_.Begin();
    for (size_t i = 0; i < count; ++i) {
      const Script script{.operation = i == 0 ? first : history_.Begin(),
                          .position = first,
                          .action = random.OneIn(10) ? Action::kDelay : Action::kRespond,
                          .request = Messages::Draw(random),
                          .response = Messages::Draw(random)};
      RequestOptions options{.timeout = DrawTimeout(random), .wait_for_ready = !random.OneIn(6)};
      options.compression.enabled = random.OneIn(8);
      if (random.OneIn(4)) options.retry.attempts = 3;
      route.Request(kOrdered, messages_.Make(script, script.request), options,
                    [this, script, may_fail = options.timeout < kLongTimeout](
                        const Response& response) { CompleteCall(script, response, may_fail); });
      if (faults_ && random.OneIn(40)) DisconnectAll(manager);
    }
  }

  // Ends the connection or the registration of a line while many of its calls wait.
  void InterruptPipeline(Random& random, size_t number) {
    const size_t from = random.Below(kManagers);
    const size_t to = (from + 1 + random.Below(kManagers - 1)) % kManagers;
    AwaitConnection(from, hosts_[to]);
    const std::shared_ptr<Manager> caller = ManagerAt(from), server = ManagerAt(to);
    const std::string name = absl::StrCat("pipeline-", number);
    // Only a worker runs calls while the I/O thread withdraws others, so that form gets more pipelines.
    const std::string form = number < kForms.size() ? kForms[number] : "worker";
    Pipeline& pipeline = pipelines_[number];
    const auto open = [&](int registration) {
      // The size of a request is its number.
      const auto serve = [&pipeline, registration](BytesView request, const Attachment&,
                                                   const RequestContext& context) -> Response {
        pipeline.RecordRun(request.size(), context.caller().connection, registration);
        std::this_thread::sleep_for(microseconds(50));
        return Buffer();
      };
      EXPECT_EQ(RegisterForm(*server, kOrdered, name, form, serve), absl::OkStatus());
    };
    const Subroute route = caller->Connection(hosts_[to]).Subroute(name);
    std::vector<std::future<Response>> responses;
    const auto send_until = [&](size_t calls) {
      while (responses.size() < calls) {
        const std::string request(responses.size(), 'x');
        responses.push_back(
            route.Request(kOrdered, Buffer::CopyOf(AsBytes(request)), {}, asio::use_future));
      }
    };

    open(1);
    send_until(Pipeline::kCalls - 50);
    responses[random.Below(20)].wait();
    if (faults_ && random.OneIn(2)) {
      DisconnectAll(random.OneIn(2) ? *caller : *server);
    } else {
      EXPECT_EQ(server->Unregister(kOrdered, name), absl::OkStatus());
      open(2);
    }
    send_until(Pipeline::kCalls);
    for (size_t i = 0; i < responses.size(); ++i) {
      const absl::Status status = responses[i].get().status();
      EXPECT_TRUE(faults_ || status.ok() || absl::IsUnimplemented(status)) << status;
      pipeline.RecordResult(i, status);
    }
  }

  void CallDuringRemovals(Random& random, const Connection& peer, Manager& server, size_t count) {
    const std::string form = kForms[random.Below(kForms.size())];
    const Subroute route = peer.Subroute(form);
    for (size_t i = 0; i < count; ++i) {
      Script script{.operation = history_.Begin(),
                    .action = random.OneIn(4) ? Action::kDelay : Action::kRespond};
      if (random.OneIn(6)) {
        absl::StatusOr<Stream> stream = route.OpenStream(
            kPassingStream, messages_.Make(script, script.request).view(), {.has_input = true});
        if (random.OneIn(2)) std::this_thread::sleep_for(microseconds(random.Below(1000)));
        ReplacePassing(server, form);
        const absl::Status status =
            stream.ok() ? ExchangeMessages(random, *stream, script, /*abandon=*/false)
                        : stream.status();
        Complete(script, status, absl::IsUnavailable(status) || absl::IsUnimplemented(status));
        continue;
      }
      script.request = Messages::Draw(random);
      script.response = Messages::Draw(random);
      route.Request(kPassing, messages_.Make(script, script.request),
                    {.compression = {.enabled = random.OneIn(4)}},
                    [this, script](const Response& response) {
                      CompleteCall(script, response, absl::IsUnimplemented(response.status()));
                    });
      if (random.OneIn(4)) ReplacePassing(server, form);
    }
  }

  void CallNested(const Manager& manager, const Script& parent, RequestContext& context) {
    const Script script{
        .operation = history_.Begin(), .request = parent.response, .response = parent.request};
    const Connection peer = manager.Connection(hosts_[parent.request.offset % kManagers]);
    const Response response = peer.RequestBlocking(
        kCoroutine, messages_.Make(script, script.request), {.parent = context});
    CompleteCall(script, response, /*may_fail=*/true);
  }

  void CallAnyHandler(Random& random, const Requester& peer) {
    const HandlerId handler = kCallHandlers[random.Below(kCallHandlers.size())];
    const Script script{
        .operation = history_.Begin(),
        .action = random.OneIn(4) ? static_cast<Action>(random.Below(5)) : Action::kRespond,
        .request = Messages::Draw(random),
        .response = Messages::Draw(random)};
    RequestOptions options{.timeout = DrawTimeout(random),
                           .wait_for_ready = random.OneIn(6),
                           .priority = static_cast<Priority>(random.Below(4))};
    options.compression.enabled = random.OneIn(16);
    if (random.OneIn(8)) options.retry.attempts = 3;
    // The completion owns this memory, so that a sanitizer reports any later write to it.
    const auto memory = std::make_shared<std::vector<uint8_t>>(
        random.OneIn(4) ? script.response.attached_bytes : 0);
    if (!memory->empty()) options.attachment_into = MutableBytes(*memory);
    const bool may_fail = options.timeout < kLongTimeout;
    auto complete = [this, script, memory, may_fail](Response response) {
      CompleteCall(script, response, may_fail);
    };

    Buffer request = messages_.Make(script, script.request);
    if (random.OneIn(8)) {
      asio::cancellation_signal cancel;
      std::future<Response> future =
          peer.Request(handler, std::move(request), options,
                       asio::bind_cancellation_slot(cancel.slot(), asio::use_future));
      if (random.OneIn(2)) std::this_thread::sleep_for(microseconds(random.Below(400)));
      cancel.emit(asio::cancellation_type::terminal);
      const Response response = future.get();
      CompleteCall(script, response, may_fail || absl::IsCancelled(response.status()));
    } else if (random.OneIn(4)) {
      complete(peer.RequestBlocking(handler, std::move(request), options));
    } else if (random.OneIn(2)) {
      peer.Request(handler, std::move(request), options,
                   asio::bind_executor(program_io_, complete));
    } else {
      peer.Request(handler, std::move(request), options, complete);
    }
  }

  void RunStream(Random random, const Connection& peer) {
    const Script script{.operation = history_.Begin()};
    const StreamOptions options{.has_input = true,
                                .timeout = DrawTimeout(random),
                                .priority = static_cast<Priority>(random.Below(4))};
    const HandlerId handler = random.OneIn(2) ? kBlockingStream : kCoroutineStream;
    const bool abandon = random.OneIn(6);
    absl::StatusOr<Stream> stream =
        peer.OpenStream(handler, messages_.Make(script, script.request).view(), options);
    const absl::Status status =
        stream.ok() ? ExchangeMessages(random, *stream, script, abandon) : stream.status();
    Complete(script, status,
             options.timeout < kLongTimeout || (abandon && absl::IsCancelled(status)));
  }

  // Writes two messages at a time and reads their responses. More could fill both windows.
  absl::Status ExchangeMessages(Random& random, Stream& stream, Script script, bool abandon) {
    for (size_t pairs = random.Below(5); pairs > 0; --pairs) {
      std::array<Script, 2> in_flight;
      for (Script& sent : in_flight) {
        ++script.position;
        script.request = Messages::Draw(random);
        script.response = Messages::Draw(random);
        sent = script;
        absl::Status written = stream.WriteBlocking(messages_.Make(sent, sent.request));
        if (!written.ok()) return written;
      }
      if (abandon && pairs == 1) return absl::CancelledError("the caller abandoned the stream");
      for (const Script& sent : in_flight) {
        const ReadResult message = stream.ReadBlocking();
        if (!message.ok()) return message.status();
        if (!message->has_value()) return absl::DataLossError("the stream ended early");
        messages_.CheckResponse(**message, sent);
      }
    }
    stream.CloseSend();
    const ReadResult end = stream.ReadBlocking();
    EXPECT_FALSE(end.ok() && end->has_value()) << "the stream has an extra message";
    return end.status();
  }

  Random random_;  // only for the test's main thread
  const std::vector<std::string> hosts_;
  const bool faults_, default_redial_pause_;
  Messages& messages_;
  History history_{2 * kCallers * kOperationsPerCaller};  // each call may make a nested one
  asio::io_context program_io_;  // runs replies and completions outside the managers
  std::array<std::atomic<size_t>, 2 * kCallers * kOperationsPerCaller> last_of_batch_{};
  std::array<Pipeline, 2 * kForms.size()> pipelines_;
  std::atomic<int> pending_removals_ = 0;
  std::mutex replace_mutex_;
  std::mutex managers_mutex_;
  std::array<std::shared_ptr<Manager>, kManagers> managers_;
};

std::ptrdiff_t OpenDescriptors() {
  return std::distance(std::filesystem::directory_iterator("/proc/self/fd"),
                       std::filesystem::directory_iterator());
}

void RunRounds(const std::string& transport, Faults faults) {
  const ::grid::test::TempDir folder;
  std::vector<std::string> hosts;
  for (size_t i = 0; i < kManagers; ++i) {
    hosts.push_back(transport == "Unix" ? absl::StrCat("unix:", folder.File("socket"), i)
                                        : NameOf(FreePort(), transport == "Tls"));
  }
  Messages messages;
  const std::ptrdiff_t descriptors = OpenDescriptors();
  for (const uint64_t seed : ::grid::testing::Seeds(2)) {
    // Each test draws other options and operations from the same seed.
    uint64_t mixed = 3 * seed + static_cast<uint64_t>(faults);
    for (const char c : transport) mixed = 31 * mixed + static_cast<uint64_t>(c);
    Round(mixed, hosts, faults, messages).Run();
    EXPECT_TRUE(WaitFor([&] { return OpenDescriptors() <= descriptors; }));
    ASSERT_FALSE(TestHasFailed()) << "again: GRID_SEEDS=" << seed << "-" << seed;
  }
}

// The parameter names the transport.
class RandomOperationsThreads : public ::testing::TestWithParam<std::string> {};

TEST_P(RandomOperationsThreads, WithoutFaults_SucceedWithTheRightBytes) {
  RunRounds(GetParam(), Faults::kNone);
}

TEST_P(RandomOperationsThreads, WithDisconnectsAndRestarts_CompleteOnceAndLeakNothing) {
  RunRounds(GetParam(), Faults::kWithShortRedialPause);
}

TEST(RandomOperationsRedialThreads, WithTheDefaultPause_CompleteOnceAndLeakNothing) {
  RunRounds("Tcp", Faults::kWithDefaultRedialPause);
}

INSTANTIATE_TEST_SUITE_P(Transports, RandomOperationsThreads,
                         ::testing::Values("Tcp", "Tls", "Unix"),
                         [](const auto& transport) { return transport.param; });

}  // namespace
}  // namespace grid::live::random_operations
