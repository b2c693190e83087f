// Flush of an EtcdBackend: takes every name from its holder.
//
// One transaction reads the sessions, and puts a key that blocks new registrations (etcd_keys.h). Then
// the sessions' leases are revoked one by one, which deletes their registrations. It deletes no range,
// because that would include the keys of any prefix that begins alike. The blocking key lasts for the
// longest of the leases after the last session was revoked: by then every lease token has expired.
#include <algorithm>
#include <boost/json/array.hpp>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_keys.h"

namespace grid::internal {
namespace {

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
    sessions_.clear();
    int64_t longest = 0;
    for (const json::object& pair : etcd::TransactionPairs(answer)) {
      const json::object value = etcd::ValueObject(pair);
      longest = std::max(longest, static_cast<int64_t>(JsonNumber(value, "ttl")));
      std::string lease = JsonText(value, "lease");
      if (!lease.empty()) sessions_.push_back(std::move(lease));
    }
    if (longest > ttl_s_) return Start(longest);
    RevokeNext();
  }

  void RevokeNext() {
    if (sessions_.empty()) {
      // The sessions were renewed until a moment ago, so the key must last for a lease from now.
      return Ask("/v3/lease/keepalive", {{"ID", std::to_string(lease_)}}, &EtcdFlush::OnHeld);
    }
    Ask("/v3/lease/timetolive", {{"ID", sessions_.back()}, {"keys", true}}, &EtcdFlush::OnKeys);
  }

  void OnKeys(const json::object& answer) {
    for (const json::value& key : JsonArray(answer, "keys"))
      removed_ += !EtcdBytes({{"key", key}}, "key").starts_with(prefix_ + etcd::kMark);
    const std::string session = std::move(sessions_.back());
    sessions_.pop_back();
    gateway_.Ask("/v3/lease/revoke", {{"ID", session}}, deadline_ - gateway_.Now(),
                 [self = shared_from_this()](const absl::StatusOr<json::object>& answer) {
                   // One that has ended by itself is not found.
                   if (!answer.ok() && !absl::IsNotFound(answer.status())) {
                     return self->done_(answer.status());
                   }
                   self->RevokeNext();
                 });
  }

  void OnHeld(const json::object& answer) {
    if (JsonNumber(JsonObject(answer, "result"), "TTL") == 0) {
      return done_(absl::UnavailableError("etcd: the flush took longer than a lease"));
    }
    done_(removed_);
  }

  EtcdGateway& gateway_;
  const std::string prefix_;
  const TimePoint deadline_;
  DirectoryBackend::Done<uint64_t> done_;
  uint64_t lease_ = 0;                 // of the key
  int64_t ttl_s_ = 0;                  // of that lease
  std::vector<std::string> sessions_;  // leases that are still to be revoked
  uint64_t removed_ = 0;
};

}  // namespace

void EtcdBackend::Flush(Duration limit, Done<uint64_t> done) {
  std::make_shared<EtcdFlush>(*gateway_, prefix_, limit, std::move(done))->Start(ttl_s_);
}

}  // namespace grid::internal
