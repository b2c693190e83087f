// ManagerContext: what all parts of one manager share. Its members are fixed after construction, and
// each may be used from any thread.
//
// It is a member of ManagerCore. A Link keeps it alive through its owner.
#ifndef GRID_GRID_RUNTIME_LINK_MANAGER_CONTEXT_H_
#define GRID_GRID_RUNTIME_LINK_MANAGER_CONTEXT_H_

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "grid/base/log_limit.h"
#include "grid/loop/alarms.h"
#include "grid/mux/memory_share.h"
#include "grid/options.h"
#include "grid/runtime/access/credentials.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/link/handler_calls.h"
#include "grid/runtime/link/lagging_replicas.h"
#include "grid/runtime/link/orphans.h"
#include "grid/runtime/scheduler/stream_work.h"
#include "handlers/handler_table.h"
#include "handlers/internal/interceptor_chain.h"
#include "serialization/control_payloads.h"
#include "serialization/zstd_codec.h"

namespace grid {

class Link;

// LinkTable: the links of a manager that may still start handlers, also those whose Peer has been
// replaced or removed. Any thread.
class LinkTable {
 public:
  // The name of a member or client, which is empty for other links, and Caller::connection.
  using Key = std::pair<std::string, uint64_t>;

  void Add(const Key& key, const std::shared_ptr<Link>& link) {
    const std::lock_guard lock(mutex_);
    links_.emplace(key, link);
  }
  void Remove(const Key& key) {
    const std::lock_guard lock(mutex_);
    links_.erase(key);
  }
  // Null if that member or client has none.
  std::shared_ptr<Link> Find(const std::string& name) const {
    const std::lock_guard lock(mutex_);
    const auto found = links_.lower_bound({name, 0});
    return found != links_.end() && found->first.first == name ? found->second.lock() : nullptr;
  }
  std::vector<std::shared_ptr<Link>> All() const {
    std::vector<std::shared_ptr<Link>> all;
    const std::lock_guard lock(mutex_);
    for (const auto& [key, weak] : links_) {
      if (auto link = weak.lock()) all.push_back(std::move(link));
    }
    return all;
  }

 private:
  mutable std::mutex mutex_;
  std::map<Key, std::weak_ptr<Link>> links_ ABSL_GUARDED_BY(mutex_);
};

class Dispatcher;
class PoolTrimmer;
class WorkerPool;
}  // namespace grid

namespace grid::internal {

// A name for a client that has none: "client-" and 64 random bits. They don't come from a seed,
// because two runs of one program must differ.
std::string UniqueClientName();

class ManagerContext {
 public:
  explicit ManagerContext(ManagerOptions given);
  ~ManagerContext();

  // The extensions that we announce as the side that dials or accepts. `encrypted`: our socket has TLS.
  enum class Side { kDialer, kAcceptor };
  Extensions extensions(Side side, bool encrypted = false) const;
  // Applies only the access rules in force, as for a stream that is open already. Logs a denial.
  absl::Status CheckRules(const Caller& caller, const CallRoute& route) const;
  void Log(LogLevel level, std::string_view message) const { options.log->Log(level, message); }
  // Limits a warning that may repeat: true once a minute for each `subject`.
  bool WarningIsDue(std::string_view subject);
  // The removed handlers whose calls have not been notified yet. True for the first of a batch.
  bool AddUnlinked(HandlerTable::Shared use);
  std::vector<HandlerTable::Shared> TakeUnlinked();
  uint64_t Random();
  double RandomFraction();  // 0 to 1
  std::chrono::nanoseconds RandomBetween(std::chrono::nanoseconds least,
                                         std::chrono::nanoseconds most);

  // Our name as the program wrote it. Peers are sent this spelling, because version 1
  // compares names byte by byte.
  const std::string written_local;
  const ManagerOptions options;  // with the canonical name, a clock and logs
  const std::shared_ptr<Clock> clock = options.clock;
  const Credentials credentials;
  const bool watches_credentials;  // tokens or certificates come from files
  const bool has_rules;            // access rules are among the server interceptors
  const InterceptorChain server_interceptors, client_interceptors;
  HandlerTable handlers;
  const std::shared_ptr<BufferPool> pool;
  const std::shared_ptr<MemoryTotals> memory = std::make_shared<MemoryTotals>();
  const absl::StatusOr<std::shared_ptr<ZstdCodec>> codec;  // Start returns its error
  const std::shared_ptr<IoLoops> loops;
  const std::shared_ptr<Alarms> alarms;  // they fire on the first loop, until the manager stops
  const std::shared_ptr<PoolTrimmer> trimmer;
  const std::unique_ptr<HandlerCalls> calls;  // null: calls are not counted by handler
  StreamWork stream_work{options.limits.max_buffered_bytes};  // the workers' tasks refer to it
  const std::shared_ptr<WorkerPool> workers;
  // One for each loop; none if the I/O threads or the workers are the program's.
  std::vector<std::unique_ptr<Dispatcher>> dispatchers;
  const std::shared_ptr<Orphans> orphans = std::make_shared<Orphans>(alarms, options.log);
  TrailingStreams trailing{options.limits};
  Stragglers stragglers;
  std::atomic<size_t> upload_backlog_bytes{0};  // of all uploads that await their quorum
  LinkTable links;
  InstanceId instance{};

 private:
  std::mutex mutex_;
  std::mt19937_64 random_ ABSL_GUARDED_BY(mutex_);
  LogLimit warnings_ ABSL_GUARDED_BY(mutex_){std::chrono::minutes(1), 10'000};
  std::vector<HandlerTable::Shared> unlinked_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_LINK_MANAGER_CONTEXT_H_
