#include "grid/directory/internal/etcd/prefix_owner.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/internal/etcd/etcd_keys.h"

namespace grid::internal {
namespace {

// Returns an error if `request` has failed, or if the ClusterKey in its result `pairs` names another cluster.
absl::Status JudgeOwner(EtcdGateway& gateway, const std::string& cluster,
                        const absl::Status& request, const std::vector<json::object>& pairs) {
  if (absl::IsPermissionDenied(request)) {
    gateway.Warn("etcd: can't keep other clusters from using this prefix: ", request);
    return absl::OkStatus();
  }
  if (pairs.empty() || EtcdBytes(pairs[0], "value") == cluster) return request;
  const std::string& prefix = gateway.options().prefix;
  const std::string text =
      absl::StrCat("the prefix ", Quoted(prefix), " belongs to the cluster ",
                   Quoted(EtcdBytes(pairs[0], "value")), ", not to ", Quoted(cluster),
                   ": give each cluster its own --etcd-prefix (EtcdOptions::prefix); if the first "
                   "name is outdated or a mistake, delete etcd's key ",
                   Quoted(etcd::ClusterKey(prefix)));
  return WithErrorKind(absl::PermissionDeniedError(text), "two clusters share a prefix in etcd");
}

}  // namespace

void CheckPrefixOwner(EtcdGateway& gateway, const std::string& cluster, IfUnowned if_unowned,
                      Duration limit, absl::AnyInvocable<void(absl::Status)> done) {
  if (cluster.empty()) return done(absl::OkStatus());
  const std::string key = etcd::ClusterKey(gateway.options().prefix);
  // Read first, because etcd denies a transaction with a put to a user who may only read.
  auto on_read = [&gateway, cluster, if_unowned, key, deadline = gateway.Now() + limit,
                  done = std::move(done)](const absl::StatusOr<json::object>& read) mutable {
    const std::vector<json::object> pairs = etcd::Pairs(read.value_or(json::object()));
    if (!read.ok() || !pairs.empty() || if_unowned == IfUnowned::kLeave)
      return done(JudgeOwner(gateway, cluster, read.status(), pairs));
    gateway.Ask("/v3/kv/txn",
                etcd::Transaction({etcd::Created(key, "", 0)},
                                  {etcd::PutWithoutLease(key, cluster)}, {etcd::Find(key)}),
                deadline - gateway.Now(),
                [&gateway, cluster,
                 done = std::move(done)](const absl::StatusOr<json::object>& taken) mutable {
                  done(JudgeOwner(gateway, cluster, taken.status(),
                                  etcd::TransactionPairs(taken.value_or(json::object()))));
                });
  };
  gateway.Ask("/v3/kv/range", etcd::Range(key), limit, std::move(on_read));
}

}  // namespace grid::internal
