#include "grid/directory/internal/following_backend.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "grid/directory/internal/registry_host.h"

namespace grid::internal {
namespace {

absl::Status Moved() { return absl::UnavailableError("the directory leader has changed"); }

const absl::Status& StatusIn(const absl::Status& status) { return status; }
template <typename T>
const absl::Status& StatusIn(const absl::StatusOr<T>& result) {
  return result.status();
}

}  // namespace

// A subscription at one host, which ends when another one is asked.
class FollowingBackend::Following final : public Subscription, public SubscriptionSink {
 public:
  Following(FollowingBackend& owner, SubscriptionSink& sink) : owner_(owner), sink_(sink) {
    owner_.subscriptions_.insert(this);
  }
  ~Following() override { owner_.subscriptions_.erase(this); }

  void Start(const Selector& selector) { inner_ = owner_.asked().Subscribe(selector, *this); }

  void OnAll(std::vector<Entry> entries) override { sink_.OnAll(std::move(entries)); }
  void OnPut(Entry entry) override { sink_.OnPut(std::move(entry)); }
  void OnRemove(const Name& name, uint64_t epoch) override { sink_.OnRemove(name, epoch); }
  void OnEnd(absl::Status why) override {
    owner_.subscriptions_.erase(this);
    owner_.MoveOn(why);
    if (owner_.IsNoHost(why)) why = Moved();
    sink_.OnEnd(std::move(why));  // may destroy this
  }

 private:
  FollowingBackend& owner_;
  SubscriptionSink& sink_;
  std::unique_ptr<Subscription> inner_;
};

size_t FollowingBackend::Find(const std::string& host) {
  const auto known =
      std::find_if(hosts_.begin(), hosts_.end(), [&](const Host& one) { return one.name == host; });
  const size_t place = static_cast<size_t>(known - hosts_.begin());
  if (known != hosts_.end() || connect_ == nullptr) return place;
  auto backend = connect_(host);
  if (backend != nullptr) hosts_.push_back({.name = host, .backend = std::move(backend)});
  return place;
}

// One that is of an earlier release may serve no directory, though others know it as a host.
bool FollowingBackend::IsNoHost(const absl::Status& why) const {
  return absl::IsUnimplemented(why) && hosts_.size() > 1;
}

void FollowingBackend::MoveOn(const absl::Status& why, bool hangs) {
  std::optional<std::string> keeper = KeeperOf(why);
  if (IsNoHost(why) || (hangs && absl::IsDeadlineExceeded(why))) keeper.emplace();
  if (!keeper.has_value()) return;
  const size_t known = keeper->empty() ? hosts_.size() : Find(*keeper);
  asked_ = known < hosts_.size() && known != asked_ ? known : (asked_ + 1) % hosts_.size();
  ++moves_;
  while (!subscriptions_.empty()) (*subscriptions_.begin())->OnEnd(Moved());
}

template <typename Function>
auto FollowingBackend::Follow(Function done, bool hangs) {
  return [this, moves = moves_, hangs, done = std::move(done)](auto answer) mutable {
    const absl::Status why = StatusIn(answer);
    if (moves != moves_) {
      answer = Moved();
    } else {
      MoveOn(why, hangs);
      if (IsNoHost(why)) answer = Moved();
    }
    done(std::move(answer));
  };
}

void FollowingBackend::Renew(LeaseCall call, Duration limit, Done<LeaseGrant> done) {
  asked().Renew(std::move(call), limit, Follow(std::move(done), true));
}
void FollowingBackend::Register(RegisterCall call, Duration limit, Done<Entry> done) {
  asked().Register(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::Update(UpdateCall call, Duration limit, StatusDone done) {
  asked().Update(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::Deregister(DeregisterCall call, Duration limit, StatusDone done) {
  asked().Deregister(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::End(LeaseCall call, Duration limit, StatusDone done) {
  asked().End(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::Flush(Duration limit, Done<uint64_t> done) {
  asked().Flush(limit, Follow(std::move(done)));
}
void FollowingBackend::Resolve(Selector selector, Duration limit, Done<std::vector<Entry>> done) {
  asked().Resolve(std::move(selector), limit, Follow(std::move(done), true));
}

std::unique_ptr<Subscription> FollowingBackend::Subscribe(const Selector& selector,
                                                          SubscriptionSink& sink) {
  auto following = std::make_unique<Following>(*this, sink);
  following->Start(selector);
  return following;
}

void FollowingBackend::Close() {
  for (const Host& host : hosts_) host.backend->Close();
}

}  // namespace grid::internal
