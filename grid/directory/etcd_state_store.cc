#include "grid/directory/etcd_state_store.h"

#include <algorithm>
#include <chrono>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/client/retry_loop.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "grid/directory/internal/etcd/etcd_keys.h"
#include "grid/directory/internal/etcd/prefix_owner.h"
#include "grid/directory/internal/state_record.h"
#include "grid/directory/internal/store_guard.h"
#include "grid/loop/io_strand.h"
#include "grid/loop/retries.h"

namespace grid {
namespace internal {
namespace {

// Runs one change of each name at a time, and retries it. Every write requires that the key has not
// changed since a past revision, so a write that has timed out can't land after a later one.
// Belongs to the thread of `io`.
class EtcdChanges final : public std::enable_shared_from_this<EtcdChanges> {
 public:
  EtcdChanges(asio::io_context& io, std::shared_ptr<EtcdGateway> gateway)
      : io_(io), gateway_(std::move(gateway)) {}

  void Add(RecordStore::Change change) {
    std::string key = absl::StrCat(gateway_->options().prefix, "!state/", change.name.text());
    std::list<Job>& queue = queues_[key];
    queue.push_back({std::move(change), shared_from_this(), std::move(key), ++last_number_,
                     gateway_->Now() + kLastRequest});
    if (queue.size() == 1) ready_[last_number_] = &queue.front();
    StartReady();
  }

 private:
  // No request starts later than this after its change was added.
  static constexpr std::chrono::seconds kLastRequest{24};
  static constexpr std::chrono::seconds kRequestTimeout{5}, kHedgeAfter{2};

  struct Job : RecordStore::Change {
    std::shared_ptr<EtcdChanges> owner;  // a change outlives the store
    std::string key;
    uint64_t number;
    TimePoint deadline;
    std::unique_ptr<RetryTimer> retry = nullptr;
    bool began = false;                     // it has passed the check of the prefix
    absl::Status error = absl::OkStatus();  // of the last request that failed
    // Set once a write of a Save has failed or was hedged, and so may have landed: the revision
    // known before it.
    std::optional<uint64_t> maybe_saved_after = std::nullopt;
    std::unique_ptr<LoopTimer> hedge = nullptr;
    // The requests for the present step, of which the first response counts. Null: the job ends.
    std::shared_ptr<std::set<uint64_t>> awaited = std::make_shared<std::set<uint64_t>>();
  };

  // The oldest goes first, unlike in RequestTurns. So a change that has waited for its own name does
  // not wait again behind changes with later deadlines.
  void StartReady() {
    for (; running_ < gateway_->options().max_requests && !ready_.empty(); ++running_) {
      Job& job = *ready_.extract(ready_.begin()).mapped();
      job.retry = std::make_unique<RetryTimer>(
          io_, gateway_->clock(), BackOff{.most = std::chrono::milliseconds(500)}, random_,
          [this, &job] { job.began ? Read(job) : Begin(job); });
      Begin(job);
    }
  }

  void Begin(Job& job) {
    if (const std::string cluster = owns_prefix_ ? "" : Cluster(); !cluster.empty()) {
      if (EndsIfLate(job)) return;
      const TimePoint deadline = gateway_->Now() + kRequestTimeout;
      return gateway_->Run(CheckPrefixOwner(*gateway_, cluster, IfUnowned::kTake, deadline),
                           [this, &job](const absl::Status& owned) {
                             failing_ = !owned.ok();
                             if (!owned.ok()) return OnError(job, owned);
                             owns_prefix_ = true;
                             job.retry->Clear();
                             Begin(job);
                           });
    }
    job.began = true;
    // A large state is not worth the risk of sending it twice.
    const bool small = !job.state.has_value() || job.state->size() <= size_t{64} << 10;
    job.saves() && small ? WriteOrRead(job) : Read(job);
  }

  std::string Cluster() const {
    return gateway_->options().cluster.empty() ? ClusterOfProcess() : gateway_->options().cluster;
  }

  // Finishes the job later, if it may start no further request.
  bool EndsIfLate(Job& job) {
    if (gateway_->Now() < job.deadline && !(failing_ && *job.cancelled)) return false;
    if (job.error.ok()) job.error = absl::UnavailableError("etcd is busy with earlier states");
    job.awaited = nullptr;
    PostTo(io_, [this, &job] { Finish(job, job.error); });
    return true;
  }

  // The usual Save takes one request, because the record already has the holder's epoch.
  void WriteOrRead(Job& job) {
    const std::string head = StateRecord::Head(job.epoch);
    const auto is = [&job](const char* target, const char* result, const char* field,
                           const std::string& value) {
      return json::object{
          {"key", EtcdBase64(job.key)}, {"target", target}, {"result", result}, {field, value}};
    };
    json::array conditions{is("VALUE", "GREATER", "value", EtcdBase64(head + ' ')),
                           is("VALUE", "LESS", "value", EtcdBase64(head + '!')),
                           is("MOD", "LESS", "mod_revision", std::to_string(revision_ + 1))};
    Ask(job, /*writes=*/true,
        etcd::Transaction(std::move(conditions), {PutOf(job)}, {etcd::Find(job.key)}),
        [this, &job](const json::object& answer) {
          etcd::Succeeded(answer) ? Finish(job) : OnRead(job, etcd::TransactionPairs(answer));
        });
  }

  void Read(Job& job) {
    Ask(job, /*writes=*/false, etcd::Range(job.key),
        [this, &job](const json::object& answer) { OnRead(job, etcd::Pairs(answer)); });
  }

  void OnRead(Job& job, const std::vector<json::object>& pairs) {
    absl::StatusOr<StateRecord> record = StateRecord();
    if (!pairs.empty()) record = StateRecord::Parse(EtcdBytes(pairs[0], "value"));
    if (!record.ok()) {
      return Finish(job, absl::DataLossError(
                             absl::StrCat("etcd, ", job.key, ": ", record.status().message())));
    }
    const uint64_t before = record->epoch;
    if (absl::Status fenced = record->Enter(job.name, job.epoch, job.access); !fenced.ok()) {
      // The later holder may have loaded this very state, so the Save must not count as refused.
      return Finish(job, job.maybe_saved_after ? absl::UnavailableError(fenced.message()) : fenced);
    }
    if (!job.saves()) job.state = std::move(record->state);
    if (!job.saves() && job.epoch == before) return Finish(job);
    const uint64_t revision = pairs.empty() ? 0 : JsonNumber(pairs[0], "mod_revision");
    // A write that has timed out has landed. An equal state alone would not suffice, because only a
    // new revision keeps the writes of earlier changes from landing later.
    if (job.maybe_saved_after && revision > *job.maybe_saved_after && job.epoch == before &&
        record->state == job.state) {
      return Finish(job);
    }
    Ask(job, /*writes=*/true, etcd::Transaction({etcd::Changed(job.key, revision)}, {PutOf(job)}),
        [this, &job](const json::object& answer) {
          etcd::Succeeded(answer) ? Finish(job) : Read(job);
        });
  }

  static json::object PutOf(const Job& job) {
    return etcd::PutWithoutLease(job.key, StateRecord{job.epoch, job.state}.ToString());
  }

  // Later calls `next`, or retries the job, or finishes it.
  void Ask(Job& job, bool writes, json::object body,
           absl::AnyInvocable<void(const json::object&)> next) {
    if (EndsIfLate(job)) return;
    const uint64_t request = ++last_number_;
    job.awaited->insert(request);
    const auto retry = [this, &job, writes, known = revision_](const absl::Status& error) {
      if (writes && job.saves() && !job.maybe_saved_after) job.maybe_saved_after = known;
      OnError(job, error);
    };
    // A slow server looks like a silent one. So the job is retried early at the next endpoint, while
    // this request stays in flight. Only a minority of a working etcd can be silent.
    const TimePoint hedge_at = gateway_->Now() + kHedgeAfter;
    job.hedge = std::make_unique<LoopTimer>(
        io_, gateway_->clock(), [this, retry, endpoint = gateway_->endpoint()] {
          gateway_->LeaveEndpoint(endpoint);
          retry(absl::UnavailableError("etcd is slow to respond"));
        });
    const uint32_t failures = job.retry->failures();
    if (failures < gateway_->options().endpoints.size() / 2 && hedge_at < job.deadline)
      job.hedge->Set(hedge_at);
    auto done = [this, &job, alive = std::weak_ptr(job.awaited), request, failures, retry, writes,
                 known = revision_,
                 next = std::move(next)](const absl::StatusOr<json::object>& answer) mutable {
      if (alive.expired()) return;
      // A write that has landed ends the job, whichever step that has reached meanwhile.
      const bool landed = writes && answer.ok() && etcd::Succeeded(*answer);
      if (job.awaited->erase(request) == 0 && !landed) return;
      if (!answer.ok() && failures != job.retry->failures()) return;  // it has been retried already
      job.hedge->Clear();
      failing_ = !answer.ok();
      if (!answer.ok()) return retry(answer.status());
      job.awaited->clear();
      job.retry->Clear();
      // Responses overtake each other, but only a restored backup goes back behind `known`.
      const uint64_t revision = etcd::Revision(*answer);
      revision_ = revision < known ? revision : std::max(revision_, revision);
      next(*answer);
    };
    gateway_->Run(gateway_->Ask(writes ? "/v3/kv/txn" : "/v3/kv/range", std::move(body),
                                gateway_->Now() + kRequestTimeout),
                  std::move(done));
  }

  void OnError(Job& job, const absl::Status& error) {
    if (!MayPass(error)) return Finish(job, error);
    job.error = error;
    job.retry->SetAfterFailure(job.deadline);
    // The caller may stop waiting before it gets the error.
    if (job.retry->failures() > 1)
      gateway_->Warn("etcd: the state store is retrying after an error: ", error);
  }

  void Finish(Job& job, const absl::Status& status = absl::OkStatus()) {
    using Loaded = StateStore::Loaded;
    const auto self = std::move(job.owner);
    ReadyCompletion completion =
        job.finish(status.ok() ? Loaded(std::move(job.state)) : Loaded(status));
    const auto queue = queues_.find(job.key);
    queue->second.pop_front();
    if (queue->second.empty()) {
      queues_.erase(queue);
    } else {
      ready_[queue->second.front().number] = &queue->second.front();
    }
    --running_;
    StartReady();
    completion.Run(&io_);
  }

  asio::io_context& io_;
  const std::shared_ptr<EtcdGateway> gateway_;
  std::mt19937_64 random_{static_cast<uint64_t>(gateway_->Now().time_since_epoch().count())};
  std::map<std::string, std::list<Job>> queues_;  // by key; the first job is ready or running
  std::map<uint64_t, Job*> ready_;                // by number
  size_t running_ = 0;
  bool owns_prefix_ = false;  // CheckPrefixOwner has agreed
  bool failing_ = false;  // the last request has failed
  uint64_t last_number_ = 0;
  uint64_t revision_ = 0;  // the latest that etcd has reported
};

class EtcdStateStore final : public RecordStore {
 public:
  EtcdStateStore(asio::io_context& io, std::shared_ptr<EtcdGateway> gateway,
                 uint64_t max_waiting_bytes)
      : RecordStore(max_waiting_bytes),
        io_(io),
        changes_(std::make_shared<EtcdChanges>(io, std::move(gateway))) {}
  // The changes belong to the thread of `io`.
  ~EtcdStateStore() override {
    PostTo(io_, [changes = std::move(changes_)] {});
  }

 private:
  void StartChange(Change change) override {
    PostTo(io_, [changes = changes_, change = std::move(change)]() mutable {
      changes->Add(std::move(change));
    });
  }

  asio::io_context& io_;
  std::shared_ptr<EtcdChanges> changes_;
};

}  // namespace

std::shared_ptr<StateStore> MakeStateStoreOn(std::shared_ptr<EtcdGateway> gateway,
                                             asio::io_context& io, uint64_t max_waiting_bytes) {
  return std::make_shared<EtcdStateStore>(io, std::move(gateway), max_waiting_bytes);
}

}  // namespace internal

absl::StatusOr<std::shared_ptr<StateStore>> MakeEtcdStateStore(EtcdOptions etcd,
                                                               asio::io_context& io,
                                                               std::shared_ptr<Clock> clock,
                                                               std::shared_ptr<LogSink> log) {
  if (clock == nullptr) clock = RealClock();
  log = internal::GuardedLog(log);
  auto gateway = internal::EtcdGateway::Make(std::move(etcd), io, std::move(clock), std::move(log));
  if (!gateway.ok()) return gateway.status();
  return internal::MakeStateStoreOn(*std::move(gateway), io, uint64_t{1} << 30);
}

}  // namespace grid
