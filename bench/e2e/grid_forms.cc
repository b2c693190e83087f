// bench_grid_forms_sends: one operation between two members, with one form of caller and one of
// handler, and the default options. `tools/bench --forms` runs every combination, and then each
// variant of a call. The rows `node calls` run it with many actors or subscribers.
#include <CLI/CLI.hpp>
#include <array>
#include <atomic>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/use_future.hpp>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/common/certificate.h"
#include "bench/common/deliveries.h"
#include "bench/common/sends.h"
#include "bench/e2e/item_streams.h"
#include "bench/e2e/node_pair.h"
#include "grid/actor/publisher.h"
#include "grid/peer_group.h"
#include "handlers/cancellation.h"
#include "handlers/single_handler.h"

namespace grid::bench {
namespace {

using EchoHandler = SingleHandler<std::string, std::string>;
using BlockHandler = SingleHandler<std::string, WithAttachment<>>;

constexpr EchoHandler kEcho{HandlerId{9}};
constexpr StreamHandler<std::string, NoPayload, std::string> kDownload{HandlerId{10}};
constexpr StreamHandler<NoPayload, std::string, NoPayload> kUpload{HandlerId{11}};
constexpr EchoHandler kIdempotentEcho{HandlerId{12}.Idempotent()};
constexpr EchoHandler kOrderedEcho{HandlerId{13}.Ordered()};
constexpr BlockHandler kBlock{HandlerId{14}};
constexpr BlockHandler kIdempotentBlock{HandlerId{15}.Idempotent()};
constexpr MessageType<std::string, std::string> kAsk{"bench.echo"};
constexpr MessageType<std::string> kNews{"bench.news"};
constexpr size_t kStartsInFlight = 64;
constexpr std::array<uint8_t, 4096> kBlockBytes{};

using AwaitedText = asio::awaitable<absl::StatusOr<std::string>>;

class Receiver final : public Actor {
 public:
  explicit Receiver(bool coroutines) {
    if (coroutines) {
      On(kAsk, [](const std::string& text, ActorContext&) -> AwaitedText { co_return text; });
      On(kNews, [](const std::string&, ActorContext&) -> asio::awaitable<absl::Status> {
        co_return absl::OkStatus();
      });
    } else {
      On(kAsk, [](const std::string& text, ActorContext&) { return text; });
      On(kNews, [](const std::string&, ActorContext&) { return absl::OkStatus(); });
    }
  }
};

absl::Status Register(Manager& manager, bool coroutines) {
  absl::Status status;
  if (coroutines) {
    status =
        kEcho.Register(manager, [](const std::string& text) -> AwaitedText { co_return text; });
    status.Update(kDownload.Register(manager, WriteItemsAwaited));
    status.Update(kUpload.Register(manager, ReadItemsAwaited));
  } else {
    status = kEcho.Register(manager, [](const std::string& text) { return text; });
    status.Update(kDownload.Register(manager, WriteItems));
    status.Update(kUpload.Register(manager, ReadItems));
  }
  return status;
}

absl::Status RegisterVariants(Manager& manager) {
  const auto echo = [](const std::string& text) { return text; };
  const auto read = [](const std::string&) -> absl::StatusOr<WithAttachment<>> {
    return WithAttachment<>{{},
                            Attachment(BytesView(kBlockBytes.data(), kBlockBytes.size()), nullptr)};
  };
  absl::Status status = kEcho.Register(manager, echo, {.subroute = "disk"});
  status.Update(kIdempotentEcho.Register(manager, echo));
  status.Update(kOrderedEcho.Register(manager, echo));
  status.Update(kBlock.Register(manager, read));
  status.Update(kIdempotentBlock.Register(manager, read));
  return status;
}

// Stands for the context of a handler that makes nested calls.
struct ParentContext {
  Inheritance ForNestedCall() const { return {.cancellation = cancellation}; }

  std::shared_ptr<Cancellation> cancellation = std::make_shared<Cancellation>();
};

class GridForms final : public SendingSystem {
 public:
  ~GridForms() override {
    nodes_.reset();
    io_.stop();
  }

  const char* name() const override { return "grid_forms"; }
  void Adjust(Workload& workload) const override { workload.size = bytes_; }
  void AddFlags(CLI::App& app) override {
    app.add_option("--port", port_, "the first of two that it listens on")->required();
    app.add_option("--operation", operation_, "a stream has one operation in flight")
        ->check(CLI::IsMember({"call", "download", "upload", "group", "quorum", "actor", "names",
                               "publication", "topic"}));
    app.add_option("--targets", targets_,
                   "actors for names and publication, or subscribers for topic")
        ->check(CLI::Range(1, 100'000));
    app.add_option("--size", bytes_, "bytes of a message");
    app.add_option("--variant", variant_, "of the operation call; see bench/README.md")
        ->check(CLI::IsMember({"plain", "idempotent", "retry", "wait-for-ready", "ordered",
                               "subroute", "metadata", "parent", "any", "hedged", "attached",
                               "into", "into-idempotent"}));
    app.add_option("--caller", caller_)
        ->check(CLI::IsMember({"blocking", "coroutine", "callback", "embedded"}));
    app.add_option("--handler", handler_)->check(CLI::IsMember({"function", "coroutine"}));
    app.add_option("--tls", certificate_, "use TLS, and write the certificate to this file");
  }

  absl::Status Start() override {
    text_.assign(bytes_, 'x');
    absl::Status status;
    if (!certificate_.empty()) status = WriteBenchCertificate(certificate_);
    nodes_.emplace(port_, certificate_, caller_ == "embedded" ? &io_ : nullptr);
    io_thread_ = std::jthread([this, work = asio::make_work_guard(io_)] { io_.run(); });
    const bool coroutines = handler_ == "coroutine";
    nodes_->host.Host("bench/echo",
                      [coroutines] { return std::make_unique<Receiver>(coroutines); });
    status.Update(Register(nodes_->host.manager(), coroutines));
    status.Update(Register(nodes_->caller.manager(), coroutines));
    status.Update(RegisterVariants(nodes_->host.manager()));
    if (status.ok()) status = nodes_->Start();
    if (!status.ok()) return status;
    return operation_ == "topic" ? Subscribe() : StartActors();
  }

  Tally Run(const Workload& workload, const Window& window) override {
    window_ = window;
    lanes_ = workload.inflight;
    Node& node = nodes_->caller;
    const std::string host = nodes_->host.name();
    const Connection peer = node.manager().Connection(host);
    if (operation_ == "call") return CallVariant(peer);
    if (operation_ == "group")
      return Call(kEcho, PeerGroup::Of(node.manager(), {host}).value().Any());
    if (operation_ == "quorum") {
      const PeerGroup both = PeerGroup::Of(node.manager(), {host, node.name()}).value();
      return Repeat(
          [&] { return both.QuorumBlocking(kEcho, text_); },
          [&](auto token) { return both.Quorum(kEcho, text_, {}, {}, std::move(token)); });
    }
    if (operation_ == "actor") {
      const Recipients actor = node.To("bench/echo/1");
      return Repeat([&] { return actor.CallBlocking(kAsk, text_); },
                    [&](auto token) { return actor.Call(kAsk, text_, std::move(token)); });
    }
    if (operation_ == "names") {
      std::atomic<size_t> calls{0};
      const auto next = [&] { return node.To(names_[calls++ % names_.size()]); };
      return Repeat([&] { return next().CallBlocking(kAsk, text_); },
                    [&](auto token) { return next().Call(kAsk, text_, std::move(token)); });
    }
    if (operation_ == "publication" || operation_ == "topic") {
      const char* const path = operation_ == "topic" ? "bench/news" : "bench/echo";
      Publisher topic(node.To(Selector::Under(*Path::Parse(path)), Routing::All()));
      const auto publish = [&](auto token) {
        return topic.Publish(kNews, text_, std::move(token));
      };
      return Repeat([&] { return publish(asio::use_future).get(); }, publish);
    }
    lanes_ = 1;
    if (operation_ == "upload") {
      ItemWriter stream = kUpload.Open(peer).value();
      return Repeat([&] { return stream.WriteBlocking(text_); },
                    [&](auto token) { return stream.Write(text_, std::move(token)); });
    }
    ItemReader stream = kDownload.Open(peer, text_).value();
    return Repeat([&] { return stream.ReadBlocking(); },
                  [&](auto token) { return stream.Read(std::move(token)); });
  }

 private:
  absl::Status Subscribe() {
    absl::Status status;
    for (size_t i = 0; i < targets_ && status.ok(); ++i) {
      status = nodes_->host.Subscribe("bench/news", kNews, [](const std::string&) {}).status();
    }
    return status;
  }
  absl::Status StartActors() {
    absl::Status status;
    while (names_.size() < targets_ && status.ok()) {
      std::vector<std::future<absl::StatusOr<Answer<std::string>>>> calls;
      while (names_.size() < targets_ && calls.size() < kStartsInFlight) {
        names_.push_back(absl::StrCat("bench/echo/", names_.size() + 1));
        calls.push_back(nodes_->caller.To(names_.back()).Call(kAsk, text_, asio::use_future));
      }
      for (auto& call : calls) status.Update(call.get().status());
    }
    return status;
  }

  bool Succeeded(const auto& result) const { return result.ok(); }
  bool Succeeded(const absl::StatusOr<std::optional<std::string>>& read) const {
    return StatusOfItem(read).ok();
  }
  bool Succeeded(const absl::StatusOr<PublishReport>& report) const {
    return report.ok() && report->reached.size() == targets_;
  }

  Tally CallVariant(const Connection& peer) {
    if (variant_ == "plain") return Call(kEcho, peer);
    if (variant_ == "idempotent") return Call(kIdempotentEcho, peer);
    if (variant_ == "retry") return Call(kEcho, peer, {.retry = {.attempts = 3}});
    if (variant_ == "wait-for-ready") return Call(kEcho, peer, {.wait_for_ready = true});
    if (variant_ == "ordered") return Call(kOrderedEcho, peer);
    if (variant_ == "subroute") return Call(kEcho, peer.Subroute("disk"));
    if (variant_ == "metadata") {
      Metadata metadata;
      metadata.Add("tenant", "blue").IgnoreError();
      return Call(kEcho, peer, {.metadata = metadata.view()});
    }
    if (variant_ == "parent") {
      ParentContext parent;
      return Call(kEcho, peer, {.parent = parent});
    }
    if (variant_ == "any" || variant_ == "hedged") {
      Node& node = nodes_->caller;
      const PeerGroup both =
          PeerGroup::Of(node.manager(), {nodes_->host.name(), node.name()}).value();
      return Call(kEcho, variant_ == "any" ? both.Any() : both.Hedged());
    }
    lanes_ = 1;  // concurrent calls can't share the memory
    if (variant_ == "attached") return Call(kBlock, peer);
    return Call(variant_ == "into" ? kBlock : kIdempotentBlock, peer,
                {.attachment_into = MutableBytes(memory_.data(), memory_.size())});
  }
  template <typename Resp>
  Tally Call(const SingleHandler<std::string, Resp>& handler, const Requester& to,
             const RequestOptions& options = {}) {
    return Repeat([&] { return handler.CallBlocking(to, text_, options); },
                  [&](auto token) { return handler.Call(to, text_, options, std::move(token)); });
  }

  // Each lane repeats the operation until the window ends. `start` takes a completion token.
  template <typename Blocking, typename Initiate>
  Tally Repeat(const Blocking& blocking, const Initiate& start) {
    const auto block = [&] {
      while (Count(Succeeded(blocking()))) continue;
    };
    std::vector<std::jthread> threads;
    for (size_t i = 0; i < lanes_; ++i) {
      if (caller_ == "blocking") {
        threads.emplace_back(block);
      } else if (caller_ == "callback") {
        CallBack(start);
      } else {
        asio::co_spawn(io_, Await(start), asio::detached);
      }
    }
    Tally tally;
    std::this_thread::sleep_until(window_.begin);
    const uint64_t before = completed_;
    std::this_thread::sleep_until(window_.end);
    tally.requests = completed_ - before;
    // The meter reads the switches of the lanes' threads at the window's end, so those must outlast it.
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    over_ = true;
    if (!ended_.WaitFor(lanes_) || failed_)
      tally.first_error = absl::UnavailableError("an operation has failed");
    return tally;
  }
  template <typename Initiate>
  void CallBack(const Initiate& start) {
    start([this, &start](const auto& result) {
      if (Count(this->Succeeded(result))) CallBack(start);
    });
  }
  template <typename Initiate>
  asio::awaitable<void> Await(const Initiate& start) {
    for (bool more = true; more;) more = Count(Succeeded(co_await start(asio::use_awaitable)));
  }
  // False if the lane has ended.
  bool Count(bool succeeded) {
    ++completed_;
    if (succeeded && !over_) return true;
    if (!succeeded) failed_ = true;
    ended_.Add(1);
    return false;
  }

  int port_ = 0;
  std::string operation_ = "call", caller_ = "coroutine", handler_ = "function", certificate_;
  std::string variant_ = "plain";
  std::array<uint8_t, kBlockBytes.size()> memory_{};
  size_t bytes_ = 200, targets_ = 1;
  std::string text_;
  std::vector<std::string> names_;
  Window window_;
  size_t lanes_ = 0;
  std::atomic<uint64_t> completed_{0};
  std::atomic<bool> over_{false}, failed_{false};
  Deliveries ended_;
  asio::io_context io_;
  std::jthread io_thread_;
  std::optional<NodePair> nodes_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::GridForms forms;
  return grid::bench::MainOfSends(forms, argc, argv);
}
