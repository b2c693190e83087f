// Flush of an EtcdBackend: takes every name from its holder.
//
// One transaction reads the sessions, and puts a key that blocks new registrations (etcd_keys.h). Then
// the sessions are removed, and the registrations of that moment are listed in pages, to count them and
// to remove those that are left. A key is removed by revoking its lease. A key without one, as a mirror
// or an export leaves it, is deleted. No range is deleted, because that would include the keys of any
// prefix that begins alike. The blocking key lasts for the longest of the leases after the last one was
// revoked: by then every lease token has expired.
#include <algorithm>
#include <boost/json/array.hpp>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_keys.h"

namespace grid::internal {
namespace {

constexpr size_t kMaxPageKeys = 2000;
constexpr size_t kMaxDeletesPerTransaction = 64;  // etcd's default limit is 128

// If `limit` ends it early, the next attempt does the rest. Its requests keep it alive.
class EtcdFlush final : public std::enable_shared_from_this<EtcdFlush> {
 public:
  EtcdFlush(EtcdGateway& gateway, std::string prefix, Duration limit,
            DirectoryBackend::Done<uint64_t> done)
      : gateway_(gateway),
        prefix_(std::move(prefix)),
        deadline_(gateway.Now() + limit),
        done_(std::move(done)) {}

  void Start(int64_t ttl_s) {
    ttl_s_ = ttl_s;
    Ask("/v3/lease/grant", {{"TTL", std::to_string(ttl_s)}}, &EtcdFlush::OnGranted);
  }

 private:
  using Next = void (EtcdFlush::*)(const json::object& answer);

  void Ask(const char* target, json::object body, Next next) {
    gateway_.Ask(target, std::move(body), deadline_ - gateway_.Now(),
                 [self = shared_from_this(), next](const absl::StatusOr<json::object>& answer) {
                   if (!answer.ok()) return self->done_(answer.status());
                   ((*self).*next)(*answer);
                 });
  }

  void OnGranted(const json::object& answer) {
    lease_ = JsonNumber(answer, "ID");
    const etcd::EtcdRange members = etcd::MemberRange(prefix_);
    // The key of an earlier flush stands for the sessions that it has revoked.
    const std::string key = etcd::FlushKey(prefix_);
    json::array steps{etcd::Find(key),
                      etcd::Put(key, absl::StrCat(R"({"ttl":)", ttl_s_, "}"), lease_),
                      etcd::Find(members.begin, members.end)};
    Ask("/v3/kv/txn", etcd::Transaction({}, std::move(steps)), &EtcdFlush::OnBlocked);
  }

  void OnBlocked(const json::object& answer) {
    const etcd::EtcdRange members = etcd::MemberRange(prefix_);
    const std::vector<json::object> pairs = etcd::TransactionPairs(answer);
    int64_t longest = 0;
    for (const json::object& pair : pairs)
      longest = std::max(longest, static_cast<int64_t>(JsonNumber(etcd::ValueObject(pair), "ttl")));
    if (longest > ttl_s_) return Start(longest);
    for (const json::object& pair : pairs) {
      if (members.Contains(EtcdBytes(pair, "key")) && etcd::ValueObject(pair).contains("lease"))
        NoteForRemoval(pair);
    }
    revision_ = etcd::Revision(answer);
    unlisted_ = etcd::RangeOf(prefix_, Selector::Under(Path::Root()));
    RemoveNext({});
  }

  void NoteForRemoval(const json::object& pair) {
    const uint64_t lease = JsonNumber(pair, "lease");
    if (lease == 0) {
      to_delete_.push_back(EtcdBytes(pair, "key"));
    } else if (leases_.insert(lease).second) {
      to_revoke_.push_back(lease);
    }
  }

  void RemoveNext(const json::object&) {
    if (!to_revoke_.empty()) return RevokeNext();
    if (to_delete_.empty()) {
      // The leases were renewed until a moment ago, so the key must last for a lease from now.
      return Ask("/v3/lease/keepalive", {{"ID", std::to_string(lease_)}}, &EtcdFlush::OnHeld);
    }
    json::array steps;
    for (; !to_delete_.empty() && steps.size() < kMaxDeletesPerTransaction; to_delete_.pop_back())
      steps.push_back(etcd::Delete(to_delete_.back()));
    Ask("/v3/kv/txn", etcd::Transaction({}, std::move(steps)), &EtcdFlush::RemoveNext);
  }

  void RevokeNext() {
    const std::string lease = std::to_string(to_revoke_.back());
    to_revoke_.pop_back();
    gateway_.Ask("/v3/lease/revoke", {{"ID", lease}}, deadline_ - gateway_.Now(),
                 [self = shared_from_this()](const absl::StatusOr<json::object>& answer) {
                   // Ignore 'not found': the lease has expired, and etcd has deleted its keys.
                   if (!answer.ok() && !absl::IsNotFound(answer.status())) {
                     return self->done_(answer.status());
                   }
                   self->RemoveNext({});
                 });
  }

  void OnHeld(const json::object& answer) {
    if (JsonNumber(JsonObject(answer, "result"), "TTL") == 0) {
      return done_(absl::UnavailableError("etcd: the flush took longer than a lease"));
    }
    unlisted_.has_value() ? ListPage() : done_(removed_);
  }

  void ListPage() {
    json::object request = etcd::Range(unlisted_->begin, unlisted_->end);
    request["limit"] = std::to_string(page_keys_);
    request["revision"] = std::to_string(revision_);
    gateway_.Ask("/v3/kv/range", std::move(request), deadline_ - gateway_.Now(),
                 [self = shared_from_this()](const absl::StatusOr<json::object>& page) {
                   page.ok() ? self->OnPage(*page) : self->OnPageFailed(page.status());
                 });
  }

  void OnPageFailed(const absl::Status& why) {
    if (absl::IsResourceExhausted(why) && page_keys_ > 1) {
      page_keys_ = std::max<size_t>(page_keys_ / 8, 1);
      return ListPage();
    }
    // etcd has compacted the list's revision, so the next attempt must begin again.
    done_(absl::IsOutOfRange(why) ? absl::UnavailableError(why.message()) : why);
  }

  void OnPage(const json::object& page) {
    const std::vector<json::object> pairs = etcd::Pairs(page);
    for (const json::object& pair : pairs) {
      if (!IsOwnRegistration(pair)) continue;
      ++removed_;
      NoteForRemoval(pair);
    }
    if (pairs.empty() || !JsonTrue(page, "more")) {
      unlisted_.reset();
    } else {
      unlisted_->begin = EtcdBytes(pairs.back(), "key") + '\0';
    }
    RemoveNext({});
  }

  bool IsOwnRegistration(const json::object& pair) const {
    const json::object value = etcd::ValueObject(pair);
    if (!value.contains("member") || !etcd::EntryOf(prefix_, pair).has_value()) return false;
    // Spare an unknown lease unless the key states our prefix, because it may be another cluster's.
    const uint64_t lease = JsonNumber(pair, "lease");
    return lease == 0 || leases_.contains(lease) || value.contains("prefix_bytes");
  }

  EtcdGateway& gateway_;
  const std::string prefix_;
  const TimePoint deadline_;
  DirectoryBackend::Done<uint64_t> done_;
  uint64_t lease_ = 0;     // of the blocking key
  int64_t ttl_s_ = 0;      // of that lease
  uint64_t revision_ = 0;  // at which that key was put
  std::optional<etcd::EtcdRange> unlisted_;
  size_t page_keys_ = kMaxPageKeys;
  std::set<uint64_t> leases_;  // all that were found
  std::vector<uint64_t> to_revoke_;
  std::vector<std::string> to_delete_;
  uint64_t removed_ = 0;
};

}  // namespace

void EtcdBackend::Flush(Duration limit, Done<uint64_t> done) {
  std::make_shared<EtcdFlush>(*gateway_, prefix_, limit, std::move(done))->Start(ttl_s_);
}

}  // namespace grid::internal
