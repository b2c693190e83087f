#include "grid/directory/internal/etcd/prefix_owner.h"

#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/error_kind.h"
#include "grid/base/text_cursor.h"
#include "grid/directory/internal/etcd/etcd_keys.h"

namespace grid::internal {

asio::awaitable<absl::Status> CheckPrefixOwner(EtcdGateway& gateway, std::string cluster,
                                               IfUnowned if_unowned, TimePoint deadline) {
  if (cluster.empty()) co_return absl::OkStatus();
  const std::string& prefix = gateway.options().prefix;
  const std::string key = etcd::ClusterKey(prefix);
  // Read first, because etcd denies a transaction with a put to a user who may only read.
  EtcdAnswer answer = co_await gateway.Range(etcd::Range(key), deadline);
  std::vector<json::object> pairs = etcd::Pairs(answer.value_or(json::object()));
  if (answer.ok() && pairs.empty() && if_unowned == IfUnowned::kTake) {
    const json::object take = etcd::Transaction(
        {etcd::Created(key, "", 0)}, {etcd::PutWithoutLease(key, cluster)}, {etcd::Find(key)});
    answer = co_await gateway.Transact(take, deadline);
    pairs = etcd::TransactionPairs(answer.value_or(json::object()));
  }
  if (absl::IsPermissionDenied(answer.status())) {
    gateway.Warn("etcd: can't keep other clusters from using this prefix: ", answer.status());
    co_return absl::OkStatus();
  }
  if (pairs.empty() || EtcdBytes(pairs[0], "value") == cluster) co_return answer.status();
  const std::string text =
      absl::StrCat("the prefix ", Quoted(prefix), " belongs to the cluster ",
                   Quoted(EtcdBytes(pairs[0], "value")), ", not to ", Quoted(cluster),
                   ": give each cluster its own --etcd-prefix (EtcdOptions::prefix); if the first "
                   "name is outdated or a mistake, delete etcd's key ",
                   Quoted(key));
  co_return WithErrorKind(absl::PermissionDeniedError(text), "two clusters share a prefix in etcd");
}

}  // namespace grid::internal
