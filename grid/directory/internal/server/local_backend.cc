#include "grid/directory/internal/server/local_backend.h"

#include <functional>
#include <utility>
#include <vector>

#include "grid/loop/io_gate.h"

namespace grid::internal {
namespace {

absl::Status Unreachable() { return absl::UnavailableError("the directory can't be reached"); }

class LocalSubscription final : public std::enable_shared_from_this<LocalSubscription> {
 public:
  LocalSubscription(std::shared_ptr<IoGate> gate, SubscriptionSink* sink, std::string member,
                    std::shared_ptr<RegistryHost> host)
      : gate_(std::move(gate)), sink_(sink), member_(std::move(member)), host_(std::move(host)) {}

  void Start(const Selector& selector) {
    absl::StatusOr<std::unique_ptr<RegistryHost::Watch>> watch = Unreachable();
    if (host_->Reachable(member_)) {
      // On the thread of whoever changes the table.
      watch = host_->StartWatch(
          selector, sink_->use(),
          [gate = gate_, weak = weak_from_this()] {
            gate->PostTo(weak, [](LocalSubscription& self) { self.Drain(); });
          },
          member_);
    }
    if (watch.ok()) {
      watch_ = *std::move(watch);
      gate_->PostTo(weak_from_this(), [](LocalSubscription& self) { self.Drain(); });
      return;
    }
    gate_->PostTo(weak_from_this(),
                  [why = watch.status()](LocalSubscription& self) { self.End(why); });
  }
  void Stop() {
    sink_ = nullptr;
    watch_.reset();
  }

 private:
  void Drain() {
    while (sink_ != nullptr && watch_ != nullptr) {
      if (!host_->Reachable(member_)) return End(Unreachable());
      absl::StatusOr<std::optional<WatchEvent>> next = watch_->Take();
      if (!next.ok()) return End(next.status());
      std::optional<WatchEvent> event = *std::move(next);
      if (!event.has_value()) return PassMark();
      if (event->whole()) {
        event->complete ? sink_->OnAll(std::move(event->entries))
                        : sink_->OnIncomplete(std::move(event->entries));
      } else if (event->kind == WatchEvent::Kind::kRemoved) {
        sink_->OnRemove(event->entries[0].name, event->entries[0].epoch);
      } else {
        sink_->OnPut(std::move(event->entries[0]));
      }
    }
  }

  void PassMark() {
    const uint64_t mark = watch_->TakeMark();
    if (mark == 0) return;
    sink_->OnMark(
        std::bind_front(&RegistryHost::OnApplied, host_, member_, watch_->follower(), mark));
  }

  void End(const absl::Status& why) {
    watch_.reset();
    if (sink_ != nullptr) std::exchange(sink_, nullptr)->OnEnd(why);
  }

  const std::shared_ptr<IoGate> gate_;
  SubscriptionSink* sink_;  // null once stopped or ended
  const std::string member_;
  const std::shared_ptr<RegistryHost> host_;
  std::unique_ptr<RegistryHost::Watch> watch_;
};

class LocalBackend final : public DirectoryBackend {
 public:
  LocalBackend(std::shared_ptr<RegistryHost> host, boost::asio::io_context& io, std::string member)
      : host_(std::move(host)), gate_(std::make_shared<IoGate>(io)), member_(std::move(member)) {}
  ~LocalBackend() override { gate_->Close(); }

  void Renew(LeaseCall call, Duration /*limit*/, Done<LeaseGrant> done) override {
    Ask(std::move(done), &Registry::Renew, call);
  }
  void Register(RegisterCall call, Duration /*limit*/, Done<Entry> done) override {
    auto answered = [this, done = std::move(done)](absl::StatusOr<Entry> entry) mutable {
      has_followers_ = entry.ok() && host_->HasFollowers(*entry);
      done(std::move(entry));
    };
    Ask(std::move(answered), &Registry::Register, call);
  }

  void Confirm(const std::vector<Name>& names, Duration /*limit*/,
               Done<std::vector<std::string>> done) override {
    host_->Confirm(names, member_,
                   [gate = gate_, done = std::move(done)](std::vector<std::string> late) mutable {
                     gate->Post([gate, done = std::move(done), late = std::move(late)]() mutable {
                       if (!gate->closed()) done(std::move(late));
                     });
                   });
  }
  void Reregister(std::vector<RegisterCall> calls, Duration /*limit*/,
                  Done<std::vector<absl::Status>> done) override {
    Ask(std::move(done), [&](Registry& table, TimePoint now) {
      std::vector<absl::Status> statuses;
      statuses.reserve(calls.size());
      for (const RegisterCall& call : calls) statuses.push_back(table.Register(call, now).status());
      return statuses;
    });
  }
  void SendCopy(std::vector<Entry> entries, Duration /*limit*/, StatusDone done) override {
    Ask(std::move(done), &Registry::AddCopy, entries);
  }
  void Update(UpdateCall call, Duration /*limit*/, StatusDone done) override {
    Ask(std::move(done), &Registry::Update, call);
  }
  void Deregister(DeregisterCall call, Duration /*limit*/, StatusDone done) override {
    Ask(std::move(done), &Registry::Deregister, call);
  }
  void End(LeaseCall call, Duration /*limit*/, StatusDone done) override {
    Ask(std::move(done), [&](Registry& table, TimePoint now) {
      table.End(call, now);
      return absl::OkStatus();
    });
  }
  void Flush(Duration /*limit*/, Done<uint64_t> done) override {
    Ask(std::move(done), &Registry::Flush);
  }
  void Resolve(Selector selector, Duration /*limit*/, Done<std::vector<Entry>> done) override {
    host_->OnLookup(member_, selector);
    // The table may become complete before the answer arrives, but the answer does not.
    auto answered = [this, complete = host_->Complete(),
                     done = std::move(done)](absl::StatusOr<std::vector<Entry>> found) mutable {
      complete_ = complete;
      done(std::move(found));
    };
    Ask(std::move(answered), &Registry::Resolve, selector);
  }

  std::unique_ptr<Subscription> Subscribe(const Selector& selector,
                                          SubscriptionSink& sink) override {
    auto subscription = std::make_shared<LocalSubscription>(gate_, &sink, member_, host_);
    subscription->Start(selector);
    return std::make_unique<SubscriptionHandle<LocalSubscription>>(std::move(subscription));
  }

  bool complete() const override { return complete_; }
  std::optional<size_t> WatchesBeforeFeeds() const override { return kHostedWatchesBeforeFeeds; }
  bool IsHosted() const override { return true; }
  bool has_followers() const override { return has_followers_; }
  void Close() override { gate_->Close(); }

 private:
  // Posts what `function`, of the Registry, answers to `call`, if the table can be reached.
  template <typename DoneFor, typename Function, typename... Call>
  void Ask(DoneFor done, Function function, const Call&... call) {
    const auto answer = [&](auto result) {
      gate_->Post([gate = gate_, done = std::move(done), result = std::move(result)]() mutable {
        // Closed by our destructor at the latest, which is on this thread: while it is open, who
        // asked is there.
        if (!gate->closed()) done(std::move(result));
      });
    };
    if (!host_->Reachable(member_)) return answer(Unreachable());
    answer(host_->With([&](Registry& table, TimePoint now) {
      return std::invoke(function, table, call..., now);
    }));
  }

  const std::shared_ptr<RegistryHost> host_;
  const std::shared_ptr<IoGate> gate_;  // closed: answers are dropped
  const std::string member_;
  bool complete_ = true;        // at the last Resolve
  bool has_followers_ = false;  // at the last Register
};

}  // namespace

std::unique_ptr<DirectoryBackend> MakeLocalBackend(std::shared_ptr<RegistryHost> host,
                                                   boost::asio::io_context& io,
                                                   std::string member) {
  return std::make_unique<LocalBackend>(std::move(host), io, std::move(member));
}

}  // namespace grid::internal
