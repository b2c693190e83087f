// The away keys of an EtcdBackend: how a registration puts and replaces them, and how a release keeps one.
#include <chrono>
#include <map>
#include <optional>
#include <ranges>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/away.h"
#include "grid/directory/internal/client/retry_loop.h"
#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_keys.h"

namespace grid::internal {
namespace {

// The releases within this time share one lease.
constexpr std::chrono::seconds kReleaseLeaseOpen{3};
// etcd allows 128 parts in a transaction by default.
constexpr size_t kMostDeletions = 100;

// The keys that the part `index` of a transaction has counted or deleted.
uint64_t KeysOfPart(const json::object& answer, size_t index) {
  const json::array& responses = JsonArray(answer, "responses");
  if (index >= responses.size()) return 0;
  const json::object& response = JsonObject(responses[index]);
  return JsonNumber(JsonObject(response, "response_range"), "count") +
         JsonNumber(JsonObject(response, "response_delete_range"), "deleted");
}

// Deletes the away keys in `range` that `holder` replaces.
json::array DeleteReplaced(const std::string& prefix, const Entry& holder,
                           const json::object& range) {
  struct AwayKey {
    std::string key, member;
  };
  std::map<uint64_t, AwayKey> away;  // by epoch
  for (const json::object& pair : etcd::Pairs(range) | std::views::reverse) {
    const std::optional<Entry> entry = etcd::EntryOf(prefix, pair);
    if (!entry.has_value() || entry->epoch >= holder.epoch) continue;
    away[entry->epoch] = {EtcdBytes(pair, "key"), entry->member};
    if (entry->presence != Entry::Presence::kAway) away.erase(entry->epoch);
  }
  const std::vector<AwayKey> replaced = ReplacedBy(
      holder, away | std::views::values | std::ranges::to<std::vector>(), &AwayKey::member);
  json::array steps;
  for (const AwayKey& one : replaced | std::views::take(kMostDeletions))
    steps.push_back(etcd::Delete(one.key));
  return steps;
}

}  // namespace

std::string EtcdBackend::AwayKey(const Name& name, uint64_t incarnation, uint64_t request) const {
  if (!MayBeAway(name)) return {};
  return absl::StrCat(prefix_ + name.text() + etcd::kAwayMark, absl::Hex(incarnation), "-",
                      request);
}

void EtcdBackend::AddAwaySteps(const RegisterCall& call, const std::string& value,
                               json::array& steps) const {
  const std::string name = prefix_ + call.name.text();
  const std::string own = AwayKey(call.name, call.incarnation, call.request);
  steps.push_back(etcd::Put(own, value, away_lease_));
  if (ReplacesEarlierHolders(call.holding, call.attributes)) {
    // Delete around the new key, because etcd refuses to put and delete one key in a transaction.
    steps.push_back(etcd::Delete(name + etcd::kAwayMark, own));
    steps.push_back(etcd::Delete(own + '\0', name + etcd::kBehindAwayMark));
  } else {
    steps.push_back(etcd::Count(name + etcd::kMark, name + etcd::kBehindMark));
    steps.push_back(etcd::Count(name + etcd::kAwayMark, name + etcd::kBehindAwayMark));
  }
}

void EtcdBackend::ReplaceAway(Entry holder, const json::object& answer, Duration limit,
                              Done<Entry> done) {
  const uint64_t first = KeysOfPart(answer, 2), second = KeysOfPart(answer, 3);
  const bool deleted = ReplacesEarlierHolders(holder.holding, holder.attributes);
  const bool any = keys_[holder.epoch].replaced_away =
      deleted ? first + second > 0 : second > first;
  if (deleted || !any) return done(std::move(holder));
  // Ignore a failure from here on: the name is held, and an away key expires by itself.
  const etcd::EtcdRange range = etcd::RangeOf(prefix_, Selector::Of({holder.name}).WithAway());
  gateway_->Ask("/v3/kv/range", etcd::Range(range.begin, range.end), limit,
                [this, holder = std::move(holder), deadline = gateway_->Now() + limit,
                 done = std::move(done)](const absl::StatusOr<json::object>& keys) mutable {
                  if (!keys.ok()) return done(std::move(holder));
                  gateway_->Ask(
                      "/v3/kv/txn", etcd::Transaction({}, DeleteReplaced(prefix_, holder, *keys)),
                      deadline - gateway_->Now(),
                      [holder, done = std::move(done)](const auto&) mutable { done(holder); });
                });
}

void EtcdBackend::KeepAsAway(DeregisterCall call, Duration limit, StatusDone done) {
  const TimePoint now = gateway_->Now();
  auto retry = [this, call, deadline = now + limit](Return returns, StatusDone then) mutable {
    call.returns = returns;
    Remove(std::move(call), deadline - gateway_->Now(), std::move(then));
  };
  if (now >= release_lease_.open_until) {
    return gateway_->Ask(
        "/v3/lease/grant", {{"TTL", std::to_string((kAwayTime + kReleaseLeaseOpen).count())}},
        limit,
        [this, retry, done = std::move(done)](const absl::StatusOr<json::object>& answer) mutable {
          if (MayPass(answer.status())) return done(answer.status());
          // Release the name all the same, because a full etcd grants no lease.
          if (!answer.ok()) return retry(Return::kNever, std::move(done));
          release_lease_ = {JsonNumber(*answer, "ID"), gateway_->Now() + kReleaseLeaseOpen};
          retry(Return::kExpected, std::move(done));
        });
  }
  const OwnKey& own = keys_.at(call.epoch);
  gateway_->Ask(
      "/v3/kv/txn",
      etcd::Transaction(
          {etcd::Created(own.key, "", own.created), etcd::Created(own.away, "", own.created)},
          {etcd::Delete(own.key), etcd::ChangeLease(own.away, release_lease_.id)}),
      limit,
      [this, retry, epoch = call.epoch,
       done = std::move(done)](const absl::StatusOr<json::object>& answer) mutable {
        if (MayPass(answer.status())) return done(answer.status());
        // The name's next holder may have deleted the away key, and a full etcd takes only deletions.
        if (!answer.ok() || !etcd::Succeeded(*answer))
          return retry(Return::kNever, std::move(done));
        keys_.erase(epoch);
        done(absl::OkStatus());
      });
}

}  // namespace grid::internal
