// Subscribe of an EtcdBackend: all entries at one revision, then the changes from the next one on.
#include <map>
#include <utility>

#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_keys.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {
namespace {

constexpr int kMostUnanswered = 3;

class EtcdSubscription final : public Subscription {
 public:
  EtcdSubscription(boost::asio::io_context& io, std::shared_ptr<EtcdGateway> gateway,
                   std::string prefix, etcd::EtcdRange range, Duration attempt,
                   SubscriptionSink& sink)
      : gateway_(std::move(gateway)),
        prefix_(std::move(prefix)),
        range_(std::move(range)),
        attempt_(attempt),
        sink_(sink),
        timer_(io, gateway_->clock(), [this] { CheckProgress(); }) {
    gateway_->Ask("/v3/kv/range", etcd::Range(range_.begin, range_.end), attempt_,
                  [this, alive = alive_](const absl::StatusOr<json::object>& answer) {
                    if (*alive) OnSnapshot(answer);
                  });
  }
  ~EtcdSubscription() override { *alive_ = false; }

 private:
  void OnSnapshot(const absl::StatusOr<json::object>& answer) {
    if (!answer.ok()) return sink_.OnEnd(answer.status());
    std::vector<Entry> entries;
    for (const json::object& pair : etcd::Pairs(*answer)) {
      std::optional<Entry> entry = etcd::EntryOf(prefix_, pair);
      if (!entry.has_value()) continue;
      epochs_.insert_or_assign(EtcdBytes(pair, "key"), std::pair(entry->name, entry->epoch));
      entries.push_back(*std::move(entry));
    }
    json::object create = etcd::Range(range_.begin, range_.end);
    // Newer releases of etcd report no progress to a watch that starts at a future revision.
    snapshot_ = etcd::Revision(*answer);
    create["start_revision"] = std::to_string(snapshot_);
    endpoint_ = gateway_->endpoint();
    stream_ = gateway_->Open(
        "/v3/watch", {{"create_request", std::move(create)}}, attempt_,
        [this](const json::object& result) { OnResult(result); },
        [this](absl::Status why) { sink_.OnEnd(std::move(why)); });
    if (interval_.count() > 0) timer_.Set(gateway_->Now() + interval_);
    sink_.OnAll(std::move(entries));
  }

  // An etcd member that hangs keeps its connections open, so only a missing response shows it.
  void CheckProgress() {
    if (++unanswered_ > kMostUnanswered) {
      gateway_->OnSilentStream(endpoint_);
      return sink_.OnEnd(absl::UnavailableError("etcd has stopped responding to the watch"));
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
    if (EtcdTrue(result, "canceled")) {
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
    const json::object& pair = EtcdObject(event, "kv");
    if (EtcdNumber(pair, "mod_revision") <= snapshot_) return;
    const std::string key = EtcdBytes(pair, "key");
    const auto known = epochs_.find(key);
    if (EtcdText(event, "type") == "DELETE") {
      if (known == epochs_.end()) return;
      const auto [name, epoch] = known->second;
      epochs_.erase(known);
      return sink_.OnRemove(name, epoch);
    }
    std::optional<Entry> entry = etcd::EntryOf(prefix_, pair);
    if (!entry.has_value()) return;
    epochs_.insert_or_assign(key, std::pair(entry->name, entry->epoch));
    sink_.OnPut(*std::move(entry));
  }

  const std::shared_ptr<EtcdGateway> gateway_;
  const std::string prefix_;
  const etcd::EtcdRange range_;
  const Duration attempt_;
  SubscriptionSink& sink_;
  std::map<std::string, std::pair<Name, uint64_t>> epochs_;  // what was told, by key
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::unique_ptr<HttpExchange> stream_;
  uint64_t snapshot_ = 0;  // its revision
  size_t endpoint_ = 0;    // of the stream
  const Duration interval_ = gateway_->options().watch_progress;
  int unanswered_ = 0;  // intervals
  LoopTimer timer_;
};

}  // namespace

std::unique_ptr<Subscription> EtcdBackend::Subscribe(const Selector& selector,
                                                     SubscriptionSink& sink) {
  return std::make_unique<EtcdSubscription>(io_, gateway_, prefix_,
                                            etcd::RangeOf(prefix_, selector), attempt_, sink);
}

}  // namespace grid::internal
