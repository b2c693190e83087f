#include "grid/directory/internal/election/following_backend.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/base/creation_order.h"
#include "grid/directory/internal/client/hosted_backend.h"
#include "grid/directory/internal/election/election.h"
#include "grid/directory/internal/server/registry_host.h"
#include "handlers/internal/status_in.h"
#include "handlers/internal/status_text.h"

namespace grid::internal {
namespace {

// The search is quick for as long as a failover takes, and slow during a longer outage.
constexpr std::chrono::seconds kQuickSearch{10};
constexpr std::chrono::milliseconds kQuickProbes{50};
constexpr std::chrono::milliseconds kSlowProbes{500};
constexpr std::chrono::seconds kProbeTimeout{2};

absl::Status Moved() { return absl::UnavailableError("the directory leader has changed"); }

}  // namespace

// A subscription at one host, which ends when another one is asked.
class FollowingBackend::Following final : public CreationNumber,
                                          public Subscription,
                                          public SubscriptionSink {
 public:
  Following(FollowingBackend& owner, SubscriptionSink& sink) : owner_(owner), sink_(sink) {
    owner_.subscriptions_.insert(this);
  }
  ~Following() override { owner_.subscriptions_.erase(this); }

  void Start(const Selector& selector) { inner_ = owner_.current_->Subscribe(selector, *this); }

  void OnAll(std::vector<Entry> entries) override { sink_.OnAll(std::move(entries)); }
  void OnIncomplete(std::vector<Entry> entries) override { sink_.OnIncomplete(std::move(entries)); }
  void OnPut(Entry entry) override { sink_.OnPut(std::move(entry)); }
  void OnRemove(const Name& name, uint64_t epoch) override { sink_.OnRemove(name, epoch); }
  WatchUse use() const override { return sink_.use(); }
  void OnMark(absl::AnyInvocable<void()> applied) override { sink_.OnMark(std::move(applied)); }
  void OnEnd(absl::Status why) override {
    owner_.subscriptions_.erase(this);
    sink_.OnEnd(owner_.OnFailure(std::move(why), false));  // may destroy this
  }

 private:
  FollowingBackend& owner_;
  SubscriptionSink& sink_;
  std::unique_ptr<Subscription> inner_;
};

FollowingBackend::FollowingBackend(boost::asio::io_context& io, std::shared_ptr<Clock> clock,
                                   Voters voters, Connect connect, std::function<void()> granted)
    : io_(io),
      clock_(std::move(clock)),
      voters_(std::move(voters)),
      connect_(std::move(connect)),
      granted_(std::move(granted)) {
  // Without a voter the requests fail, which begins the search.
  if (const std::vector<std::string> known = voters_(); !known.empty()) current_host_ = known[0];
  current_ = &BackendOf(current_host_);
}

DirectoryBackend& FollowingBackend::BackendOf(const std::string& host) {
  if (const auto found = backends_.find(host); found != backends_.end()) return *found->second;
  std::unique_ptr<DirectoryBackend> backend = connect_(host);
  std::lock_guard lock(mutex_);
  if (closed_) backend->Close();
  return *backends_.emplace(host, std::move(backend)).first->second;
}

void FollowingBackend::Close() {
  std::lock_guard lock(mutex_);
  closed_ = true;
  for (const auto& [host, backend] : backends_) backend->Close();
}

// --- Finding the leader ---

absl::Status FollowingBackend::OnFailure(absl::Status why, bool hangs) {
  const std::optional<std::string> hint = LeaderHint(why);
  // A voter with `--directory none` serves no directory.
  const bool no_server = absl::IsUnimplemented(why) && voters_().size() + hints_.size() > 1;
  if (!hint.has_value() && !no_server && !(hangs && absl::IsDeadlineExceeded(why))) return why;
  AddHint(hint.value_or(""));
  if (!lost_.has_value()) {
    lost_ = clock_->Now();
    probed_last_.clear();
    if (!timer_.has_value()) timer_.emplace(io_, *clock_, [this] { Search(); });
    timer_->Set(std::max(*lost_, next_search_));
  }
  if (current_host_.empty())
    return absl::UnavailableError("the directory's voters are not known yet");
  if (const auto& [leader, error] = unreachable_; !leader.empty() && hint == leader)
    return WithText(why, absl::StrCat("can't reach the directory leader ", leader, ": ", error));
  return no_server ? absl::UnavailableError(why.message()) : why;
}

void FollowingBackend::AddHint(const std::string& host) {
  if (host.empty() || std::ranges::contains(hints_, host)) return;
  hints_.push_back(host);
  if (hints_.size() > kMaxVoters) hints_.pop_front();
}

void FollowingBackend::Search() {
  const TimePoint now = clock_->Now();
  timer_->Set(now + (now - *lost_ < kQuickSearch ? kQuickProbes : kSlowProbes));
  const std::vector<std::string> voters = voters_();
  std::set<std::string> hosts(voters.begin(), voters.end());
  hosts.insert(hints_.begin(), hints_.end());
  {
    std::lock_guard lock(mutex_);
    std::erase_if(backends_, [&](const auto& entry) {
      const std::string& host = entry.first;
      return host != current_host_ && !hosts.contains(host) && !probing_.contains(host);
    });
  }
  if (hosts.empty()) return;
  if (probed_last_.empty()) {
    probed_last_ = *hosts.rbegin();
    for (const std::string& host : hosts) Probe(host, /*follows_hint=*/true);
    return;
  }
  // Every member searches at the same time, and any voter can name the leader. So they take turns.
  std::erase_if(hosts, [this](const std::string& host) { return probing_.contains(host); });
  if (hosts.empty()) return;
  const auto next = hosts.upper_bound(probed_last_);
  probed_last_ = next != hosts.end() ? *next : *hosts.begin();
  Probe(probed_last_, /*follows_hint=*/true);
}

// Only the leader responds to a lookup, also to one of no names. Other hosts name the leader.
void FollowingBackend::Probe(const std::string& host, bool follows_hint) {
  if (!probing_.insert(host).second) return;
  BackendOf(host).Resolve(
      Selector(), kProbeTimeout,
      [this, host, follows_hint](const absl::StatusOr<std::vector<Entry>>& found) {
        probing_.erase(host);
        if (!lost_.has_value()) return;
        // Only the leader has a registry.
        if (found.ok() || IsRegistryFull(found.status())) return MoveTo(host);
        const std::string hint = LeaderHint(found.status()).value_or("");
        if (hint.empty() && !hints_.empty() && host == hints_.back())
          unreachable_ = {host, std::string(found.status().message())};
        AddHint(hint);
        if (follows_hint && !hint.empty()) Probe(hint, /*follows_hint=*/false);
      });
}

void FollowingBackend::MoveTo(const std::string& host) {
  lost_.reset();
  unreachable_ = {};
  timer_->Clear();
  const bool moved = host != current_host_;
  // A host that responds to probes but fails other requests is not asked in a tight loop.
  next_search_ = clock_->Now() + (moved ? kQuickProbes : kSlowProbes);
  if (moved) {
    current_host_ = host;
    current_ = &BackendOf(host);
    // The callbacks may begin new requests and subscriptions, which go to the new host.
    const std::set<Following*, OldestFirst> former(subscriptions_.begin(), subscriptions_.end());
    for (auto& [number, fail] : std::exchange(in_flight_, {})) fail();
    for (Following* const subscription : former) {
      if (subscriptions_.contains(subscription)) subscription->OnEnd(Moved());
    }
  }
  if (found_ != nullptr) found_();
}

// --- Requests ---

template <typename Result>
absl::AnyInvocable<void(Result)> FollowingBackend::Follow(absl::AnyInvocable<void(Result)> done,
                                                          bool hangs) {
  const auto shared = std::make_shared<absl::AnyInvocable<void(Result)>>(std::move(done));
  in_flight_.emplace(++last_request_, [shared] { (*shared)(Moved()); });
  return [this, number = last_request_, hangs, shared](Result result) {
    if (in_flight_.erase(number) == 0) return;
    if (!StatusIn(result).ok()) result = OnFailure(StatusIn(result), hangs);
    (*shared)(std::move(result));
  };
}

void FollowingBackend::Renew(LeaseCall call, Duration limit, Done<LeaseGrant> done) {
  Done<LeaseGrant> noted = [this,
                            done = std::move(done)](absl::StatusOr<LeaseGrant> grant) mutable {
    if (grant.ok()) granted_();
    done(std::move(grant));
  };
  current_->Renew(std::move(call), limit, Follow(std::move(noted), true));
}
void FollowingBackend::Register(RegisterCall call, Duration limit, Done<Entry> done) {
  current_->Register(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::Reregister(std::vector<RegisterCall> calls, Duration limit,
                                  Done<std::vector<absl::Status>> done) {
  current_->Reregister(std::move(calls), limit, Follow(std::move(done)));
}
void FollowingBackend::SendCopy(std::vector<Entry> entries, Duration limit, StatusDone done) {
  current_->SendCopy(std::move(entries), limit, Follow(std::move(done)));
}
void FollowingBackend::Confirm(const std::vector<Name>& names, Duration limit,
                               Done<std::vector<std::string>> done) {
  current_->Confirm(names, limit, Follow(std::move(done)));
}

void FollowingBackend::Update(UpdateCall call, Duration limit, StatusDone done) {
  current_->Update(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::Deregister(DeregisterCall call, Duration limit, StatusDone done) {
  current_->Deregister(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::End(LeaseCall call, Duration limit, StatusDone done) {
  current_->End(std::move(call), limit, Follow(std::move(done)));
}
void FollowingBackend::Flush(Duration limit, Done<uint64_t> done) {
  current_->Flush(limit, Follow(std::move(done)));
}
void FollowingBackend::Resolve(Selector selector, Duration limit, Done<std::vector<Entry>> done) {
  current_->Resolve(std::move(selector), limit, Follow(std::move(done), true));
}

std::unique_ptr<Subscription> FollowingBackend::Subscribe(const Selector& selector,
                                                          SubscriptionSink& sink) {
  auto following = std::make_unique<Following>(*this, sink);
  following->Start(selector);
  return following;
}

}  // namespace grid::internal
