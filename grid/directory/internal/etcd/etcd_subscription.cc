// Subscribe of an EtcdBackend: all entries at one revision, then the changes from the next one on.
#include <algorithm>
#include <boost/json/serialize.hpp>
#include <chrono>
#include <limits>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/descriptors.h"
#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_keys.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {
namespace {

constexpr int kMostUnanswered = 3;
// A watch that can't ask for its progress is opened again after this time. That ends its wait at a
// hung etcd member, and comes before the idle timeout of most proxies.
constexpr std::chrono::seconds kReopenAfter{30};
// A list is read in pages only after it has timed out as a whole, because each page costs a round trip.
constexpr size_t kAllKeys = std::numeric_limits<size_t>::max();
// The first page has so few keys that the largest entries still arrive in time at 10 Mbit/s. A later
// page is sized to take one attempt. It has at most kPageFactor times the keys of the last one, and
// as many attempts as its time limit.
constexpr size_t kFirstPageKeys = 100;
constexpr int kPageFactor = 4;

class EtcdSubscription final : public Subscription {
 public:
  EtcdSubscription(boost::asio::io_context& io, std::shared_ptr<EtcdGateway> gateway,
                   std::string prefix, etcd::EtcdRange range, Duration attempt,
                   SubscriptionSink& sink, std::shared_ptr<EtcdFeeds> feeds)
      : gateway_(std::move(gateway)),
        prefix_(std::move(prefix)),
        range_(std::move(range)),
        attempt_(attempt),
        sink_(sink),
        feeds_(std::move(feeds)),
        timer_(io, gateway_->clock(), [this] { CheckProgress(); }) {
    AskForPage(feed_ || gateway_->has_long_lists() ? kFirstPageKeys : kAllKeys);
  }
  ~EtcdSubscription() override {
    *alive_ = false;
    keys_->Close();
    std::erase(*feeds_, keys_);
  }

 private:
  void AskForPage(size_t keys) {
    // A feed needs only the revision, so it reads a single key.
    json::object request = etcd::Range(next_key_, feed_ ? range_.begin + '\0' : range_.end);
    if (keys != kAllKeys) request["limit"] = std::to_string(keys);
    if (seen_ != 0) request["revision"] = std::to_string(seen_);
    gateway_->Ask("/v3/kv/range", std::move(request),
                  seen_ == 0 ? attempt_ : kPageFactor * attempt_,
                  [this, alive = alive_, keys,
                   asked = gateway_->Now()](const absl::StatusOr<json::object>& page) {
                    if (!*alive) return;
                    if (!page.ok()) return OnPageFailed(page.status(), keys);
                    OnPage(*page, keys, gateway_->Now() - asked);
                  });
  }

  void OnPageFailed(const absl::Status& why, size_t keys) {
    if (absl::IsDeadlineExceeded(why) && keys > kFirstPageKeys) return AskForPage(kFirstPageKeys);
    // etcd has compacted the list's revision, so the list must begin again.
    sink_.OnEnd(absl::IsOutOfRange(why) ? absl::UnavailableError(why.message()) : why);
  }

  void OnPage(const json::object& page, size_t keys, Duration took) {
    if (seen_ == 0) seen_ = etcd::Revision(page);
    if (gateway_->Now() - began_ > 2 * attempt_) gateway_->OnLongList();
    const json::array& pairs = JsonArray(page, "kvs");
    // The gateway limits a single response itself.
    if (keys != kAllKeys) listed_bytes_ += json::serialize(pairs).size();
    if (const size_t most = gateway_->options().max_answer_bytes; listed_bytes_ > most) {
      gateway_->CountTooLarge();
      return sink_.OnEnd(absl::ResourceExhaustedError(
          absl::StrCat("max_answer_bytes (", most, "): etcd's response is larger")));
    }
    for (const json::value& pair : pairs) {
      std::optional<Entry> entry = etcd::EntryOf(prefix_, JsonObject(pair));
      if (!entry.has_value() || feed_) continue;
      keys_->OnPut(JsonObject(pair), *entry);
      listed_.push_back(*std::move(entry));
    }
    if (keys != kAllKeys && JsonTrue(page, "more") && !pairs.empty()) {
      next_key_ = EtcdBytes(JsonObject(pairs.back()), "key") + '\0';
      const double factor = took * kPageFactor <= attempt_ ? kPageFactor : 1.0 * attempt_ / took;
      return AskForPage(
          std::max(kFirstPageKeys, static_cast<size_t>(factor * static_cast<double>(keys))));
    }
    if (feed_) feeds_->push_back(keys_);
    Open();
    sink_.OnAll(std::exchange(listed_, {}));
  }

  void Open() {
    json::object create = etcd::Range(range_.begin, range_.end);
    // Newer releases of etcd report no progress to a watch that starts at a future revision.
    create["start_revision"] = std::to_string(seen_);
    known_ = seen_;
    endpoint_ = gateway_->endpoint();
    duplex_ = gateway_->duplex_watches();
    started_ = false;
    stream_ = gateway_->Open(
        "/v3/watch", {{"create_request", std::move(create)}}, attempt_, duplex_,
        [this](const json::object& result) { OnResult(result); },
        [this](absl::Status why) { End(std::move(why)); });
    timer_.Set(gateway_->Now() + (duplex_ ? interval_ : attempt_));
  }

  void End(absl::Status why) {
    // Other errors are etcd's own, such as a denied permission.
    if (!started_ && (absl::IsDeadlineExceeded(why) || absl::IsUnavailable(why))) {
      gateway_->OnWatchStart(duplex_, false);
    }
    sink_.OnEnd(std::move(why));
  }

  // An etcd member that hangs keeps its connections open, so only a missing response shows it.
  void CheckProgress() {
    if (!duplex_ && started_) return Open();
    if (!duplex_ || ++unanswered_ > kMostUnanswered) {
      gateway_->OnSilentStream(endpoint_);
      return End(absl::UnavailableError("etcd has stopped responding to the watch"));
    }
    if (gateway_->endpoint() != endpoint_) {
      return sink_.OnEnd(absl::UnavailableError("requests go to another etcd endpoint now"));
    }
    stream_->Write(R"({"progress_request":{}})");
    timer_.Set(gateway_->Now() + interval_);
  }

  void OnResult(const json::object& result) {
    const std::shared_ptr<bool> alive = alive_;
    unanswered_ = 0;
    if (!std::exchange(started_, true)) {
      gateway_->OnWatchStart(duplex_, true);
      if (!duplex_) timer_.Set(gateway_->Now() + kReopenAfter);
      // etcd was restored from a backup, and would be silent until it has caught up.
      const uint64_t revision = etcd::Revision(result);
      if (revision != 0 && revision < known_) {
        return sink_.OnEnd(absl::UnavailableError("etcd has gone back to an earlier revision"));
      }
    }
    if (JsonTrue(result, "canceled")) {
      // What was asked for is forgotten there: begun again, with all there is.
      return sink_.OnEnd(absl::UnavailableError("etcd cancelled the watch"));
    }
    const json::value* events = result.if_contains("events");
    if (events == nullptr || !events->is_array()) return;
    for (const json::value& event : events->get_array()) {
      if (event.is_object()) OnEvent(event.get_object());
      if (!*alive) return;
    }
  }

  void OnEvent(const json::object& event) {
    const json::object& pair = JsonObject(event, "kv");
    const uint64_t revision = JsonNumber(pair, "mod_revision");
    if (revision <= known_) return;
    // The events of one revision come in one response.
    seen_ = std::max(seen_, revision);
    if (JsonText(event, "type") == "DELETE")
      return keys_->OnDeleted(EtcdBytes(pair, "key"), revision);
    std::optional<Entry> entry = etcd::EntryOf(prefix_, pair);
    if (!entry.has_value()) return;
    keys_->OnPut(pair, *entry);
    sink_.OnPut(*std::move(entry));
  }

  const std::shared_ptr<EtcdGateway> gateway_;
  const std::string prefix_;
  const etcd::EtcdRange range_;
  const Duration attempt_;
  const TimePoint began_ = gateway_->Now();
  SubscriptionSink& sink_;
  const bool feed_ = sink_.use() == WatchUse::kFeed;
  const std::shared_ptr<EtcdFeeds> feeds_;
  const std::shared_ptr<WatchedKeys> keys_ = std::make_shared<WatchedKeys>(range_, sink_);
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::unique_ptr<HttpExchange> stream_;
  uint64_t seen_ = 0;  // the last revision that the sink has got
  // Of the pages so far.
  std::string next_key_ = range_.begin;
  std::vector<Entry> listed_;
  size_t listed_bytes_ = 0;
  // Of the stream.
  uint64_t known_ = 0;  // seen_ when it was opened
  size_t endpoint_ = 0;
  bool duplex_ = false, started_ = false;
  const Duration interval_ = gateway_->options().watch_progress;
  int unanswered_ = 0;  // intervals
  LoopTimer timer_;
};

}  // namespace

std::unique_ptr<Subscription> EtcdBackend::Subscribe(const Selector& selector,
                                                     SubscriptionSink& sink) {
  const auto watches = static_cast<size_t>(feeds_.use_count());
  if (sink.use() == WatchUse::kCache && 2 * watches >= DescriptorLimit()) {
    gateway_->Warn(
        "topics and selectors that fit no feed use half of the file descriptors; keep topics below "
        "at most eight first segments, or raise ulimit -n: ",
        absl::ResourceExhaustedError(
            absl::StrCat(watches, " watches each have a connection to etcd")));
  }
  return std::make_unique<EtcdSubscription>(
      io_, gateway_, prefix_, etcd::RangeOf(prefix_, selector), attempt_, sink, feeds_);
}

}  // namespace grid::internal
