#include "grid/actor/internal/locate/change_feeds.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string_view>

#include "grid/actor/internal/locate/location_table.h"

namespace grid::internal {
namespace {

constexpr size_t kMaxFeeds = 8;
constexpr size_t kMaxLookupsOfSelectors = 256;  // in flight
constexpr std::chrono::seconds kSelectorLookupTimeout{60};
// The directory counts as unavailable once it has answered no lookup for this long.
constexpr std::chrono::seconds kDirectorySilence{1};

std::string_view FirstSegment(const Path& path) {
  return std::string_view(path.text()).substr(0, path.text().find('/'));
}

bool IsAtOrBelow(std::string_view path, std::string_view above) {
  return path.starts_with(above) && (path.size() == above.size() || path[above.size()] == '/');
}

// Both have the same first segment.
Path CommonPath(const Path& a, const Path& b) {
  std::string_view common = a.text();
  while (!IsAtOrBelow(b.text(), common)) common = common.substr(0, common.rfind('/'));
  return *Path::Parse(common);
}

bool IsFullAnswer(const absl::StatusOr<Resolution>& resolution) {
  return resolution.ok() && resolution->complete && !resolution->stale;
}

}  // namespace

template <typename Function, typename... Arguments>
auto ChangeFeeds::Callback(Function function, Arguments... arguments) {
  return [this, table = table_.weak_from_this(), function,
          arguments...](const auto&... result) -> void {
    if (const auto alive = table.lock()) (this->*function)(arguments..., result...);
  };
}

void ChangeFeeds::Close() {
  const std::lock_guard lock(mutex_);
  directory_ = nullptr;
  feeds_.clear();
  unasked_.clear();
}

// --- Feeds ---

bool ChangeFeeds::IsPlain(const Selector& selector) {
  return selector.under().has_value() && selector.under()->size() > 0 && selector.where().empty() &&
         selector.except().empty();
}

bool ChangeFeeds::Serve(const Selector& selector, bool denied) {
  if (!IsPlain(selector)) return false;
  const Path& wanted = *selector.under();
  const std::lock_guard lock(mutex_);
  const auto found = feeds_.find(FirstSegment(wanted));
  const bool exists = found != feeds_.end();
  if (exists && IsAtOrBelow(wanted.text(), found->second.path.text())) return true;
  if (directory_ == nullptr || refused_ || (!exists && feeds_.size() == kMaxFeeds)) return false;
  const std::optional<size_t> own = directory_->WatchesBeforeFeeds();
  if (!own.has_value() ||
      (!denied && table_.CountWatchable() <= std::min(*own, table_.limits().max_handles)))
    return false;
  Path path = exists ? CommonPath(found->second.path, wanted) : wanted;
  absl::StatusOr<Watcher> watcher = directory_->WatchChanges(path);
  if (!watcher.ok()) return false;
  watcher->Next(Callback(&ChangeFeeds::OnEvent, ++last_number_));
  if (exists) feeds_.erase(found);
  feeds_.emplace(FirstSegment(wanted), Feed{std::move(path), *std::move(watcher), last_number_});
  table_.NoteUse(selector, LocationTable::kFollowed);
  return true;
}

uint64_t ChangeFeeds::GenerationOf(const Selector& selector) {
  const auto found =
      IsPlain(selector) ? feeds_.find(FirstSegment(*selector.under())) : feeds_.end();
  return found != feeds_.end() && IsAtOrBelow(selector.under()->text(), found->second.path.text())
             ? found->second.generation
             : 0;
}

void ChangeFeeds::OnEvent(uint64_t number, const absl::StatusOr<WatchEvent>& event) {
  std::unique_lock lock(mutex_);
  const auto found =
      std::ranges::find_if(feeds_, [&](const auto& one) { return one.second.number == number; });
  if (found == feeds_.end()) return;
  Feed& feed = found->second;
  if (event.ok()) feed.watcher.Next(Callback(&ChangeFeeds::OnEvent, number));
  if (event.ok() && !event->whole()) {
    lock.unlock();
    for (const auto& location : table_.MayMatch(event->entries[0].name))
      location->OnFeedEvent(*event);
    return;
  }
  const auto locations = table_.SelectorsUnder(feed.path);
  if (!event.ok()) {
    refused_ = true;
    feeds_.erase(found);
    lock.unlock();
    for (const auto& location : locations) location->OnFeedEnd();
    return;
  }
  feed.generation = event->complete ? ++last_number_ : 0;
  lock.unlock();
  if (!event->complete) return SetUnavailable();
  unavailable_ = false;
  size_t refreshes = table_.limits().max_handles;
  for (const auto& location : locations) location->OnFeedGap(refreshes);
}

void ChangeFeeds::Sweep() {
  std::unique_lock lock(mutex_);
  refused_ = false;
  std::erase_if(feeds_,
                [this](const auto& one) { return !table_.HasSelectorsUnder(one.second.path); });
  if (feeds_.empty() || unavailable_) return;
  lock.unlock();
  // Refresh unused lists too, because their next use may fall into a failover and miss a subscriber.
  size_t refreshes = table_.limits().max_handles;
  for (const auto& location : table_.SelectorsUnder(Path::Root())) {
    if (!location->outdated_) continue;
    if (refreshes-- == 0) return;
    location->Refresh(nullptr);
  }
}

// --- Lookups ---

void ChangeFeeds::LookUp(const std::shared_ptr<Location>& location, const Selector& selector) {
  const std::lock_guard lock(mutex_);
  if (directory_ == nullptr) return;
  if (lookups_ == 0) silent_since_ = table_.clock().Now();
  CheckLater();
  // Let a known selector pass the new ones, which hold their places throughout a failover.
  if (lookups_ < kMaxLookupsOfSelectors * (location->current_ || location->outdated_ ? 2 : 1))
    return Ask(location, selector);
  unasked_.emplace_back(location, selector);
}

void ChangeFeeds::Ask(const std::weak_ptr<Location>& location, const Selector& selector) {
  if (location.expired()) return;
  ++lookups_;
  ++table_.counters()[&ActorStats::resolved];
  directory_->Resolve(selector, kSelectorLookupTimeout,
                      Callback(&ChangeFeeds::OnResolved, location, GenerationOf(selector)));
}

void ChangeFeeds::OnResolved(const std::weak_ptr<Location>& weak, uint64_t generation,
                             const absl::StatusOr<Resolution>& resolution) {
  table_.counters()[&ActorStats::stale] += resolution.ok() && resolution->stale;
  std::unique_lock lock(mutex_);
  --lookups_;
  silent_since_ = table_.clock().Now();
  const bool covered = IsFullAnswer(resolution) && generation != 0 &&
                       std::ranges::any_of(feeds_, [&](const auto& one) {
                         return one.second.generation == generation;
                       });
  for (; !unasked_.empty() && lookups_ < kMaxLookupsOfSelectors; unasked_.pop_front())
    Ask(unasked_.front().first, unasked_.front().second);
  lock.unlock();
  if (covered) unavailable_ = false;
  if (const auto location = weak.lock()) location->OnResolved(resolution, covered);
}

// --- An unavailable directory ---

void ChangeFeeds::SetUnavailable() {
  const bool is_news = !unavailable_.exchange(true);
  std::unique_lock lock(mutex_);
  CheckLater();
  lock.unlock();
  if (!is_news) return;
  // Release the messages that wait for the refresh of a known list.
  for (const auto& location : table_.SelectorsUnder(Path::Root())) {
    if (location->outdated_) location->OnChanged();
  }
}

void ChangeFeeds::CheckLater() {
  if (feeds_.empty() || std::exchange(checking_, true)) return;
  table_.alarms().After(Duration(kDirectorySilence) / 2, Callback(&ChangeFeeds::Check));
}

void ChangeFeeds::Check() {
  std::unique_lock lock(mutex_);
  if (directory_ == nullptr) return;
  // Send a lookup to learn whether the directory responds again. If it was only silent, the feeds
  // stay open and report no event when it recovers.
  if (unavailable_)
    return directory_->Resolve(Selector(), kSelectorLookupTimeout,
                               Callback(&ChangeFeeds::OnProbed));
  checking_ = false;
  if (lookups_ == 0) return;
  if (table_.clock().Now() < silent_since_ + kDirectorySilence) return CheckLater();
  lock.unlock();
  SetUnavailable();
}

void ChangeFeeds::OnProbed(const absl::StatusOr<Resolution>& resolution) {
  const std::lock_guard lock(mutex_);
  if (IsFullAnswer(resolution)) {
    unavailable_ = false;
    silent_since_ = table_.clock().Now();
  }
  checking_ = false;
  CheckLater();
}

}  // namespace grid::internal
