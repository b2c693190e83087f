#include "grid/directory/etcd_state_store.h"

#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "grid/directory/internal/etcd/etcd_keys.h"
#include "grid/directory/internal/state_record.h"
#include "grid/loop/io_strand.h"

namespace grid {
namespace {

using internal::EtcdGateway;
using internal::StateRecord;

// Of each of the two requests that a Load or Save takes, and of the wait for its turn.
constexpr std::chrono::seconds kLimit{5};

// One Load or Save: reads the record, and replaces it if nobody else has done so meanwhile.
class Change final : public std::enable_shared_from_this<Change> {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<StateRecord>)>;

  Change(std::shared_ptr<EtcdGateway> gateway, std::string key, Name name, uint64_t epoch,
         std::optional<std::string> state, Done done)
      : gateway_(std::move(gateway)),
        key_(std::move(key)),
        name_(std::move(name)),
        epoch_(epoch),
        state_(std::move(state)),
        done_(std::move(done)) {}

  void Read() {
    gateway_->Ask(
        "/v3/kv/range", internal::etcd::Range(key_), kLimit,
        [self = shared_from_this()](const absl::StatusOr<internal::json::object>& answer) {
          self->OnRead(answer);
        });
  }

 private:
  void OnRead(const absl::StatusOr<internal::json::object>& answer) {
    if (!answer.ok()) return done_(answer.status());
    uint64_t revision = 0;
    StateRecord record;
    for (const internal::json::object& pair : internal::etcd::Pairs(*answer)) {
      revision = internal::JsonNumber(pair, "mod_revision");
      absl::StatusOr<StateRecord> found = StateRecord::Parse(internal::EtcdBytes(pair, "value"));
      if (!found.ok()) {
        return done_(absl::Status(found.status().code(),
                                  absl::StrCat("etcd, ", key_, ": ", found.status().message())));
      }
      record = *std::move(found);
    }
    const uint64_t before = record.epoch;
    const auto access =
        state_.has_value() ? StateRecord::Access::kSave : StateRecord::Access::kLoad;
    if (absl::Status refused = record.Enter(name_, epoch_, access); !refused.ok())
      return done_(refused);
    if (!state_.has_value() && epoch_ == before) return done_(std::move(record));
    if (state_.has_value()) record.state = state_;
    internal::json::object put = internal::etcd::PutWithoutLease(key_, record.ToString());
    gateway_->Ask(
        "/v3/kv/txn",
        internal::etcd::Transaction({internal::etcd::Changed(key_, revision)}, {std::move(put)}),
        kLimit,
        [self = shared_from_this(), record = std::move(record)](
            const absl::StatusOr<internal::json::object>& written) mutable {
          if (!written.ok()) return self->done_(written.status());
          // Somebody else has written since: perhaps a later holder.
          if (!internal::etcd::Succeeded(*written)) return self->Read();
          self->done_(std::move(record));
        });
  }

  const std::shared_ptr<EtcdGateway> gateway_;
  const std::string key_;
  const Name name_;
  const uint64_t epoch_;
  const std::optional<std::string> state_;
  Done done_;
};

class EtcdStateStore final : public StateStore {
 public:
  EtcdStateStore(asio::io_context& io, std::shared_ptr<EtcdGateway> gateway, std::string prefix)
      : io_(io), gateway_(std::move(gateway)), prefix_(std::move(prefix)) {}
  // The gateway belongs to the thread of `io`.
  ~EtcdStateStore() override {
    PostTo(io_, [gateway = std::move(gateway_)] {});
  }

  void StartLoad(Name name, uint64_t epoch, Completion<Loaded> completion) override {
    Start(std::move(name), epoch, std::nullopt,
          [&io = io_,
           completion = std::move(completion)](absl::StatusOr<StateRecord> record) mutable {
            completion.Complete(
                &io, record.ok() ? Loaded(std::move(record->state)) : Loaded(record.status()));
          });
  }
  void StartSave(Name name, uint64_t epoch, std::string state,
                 Completion<absl::Status> completion) override {
    if (absl::Status status = internal::CheckStateSize(name, state); !status.ok()) {
      return completion.Post(std::move(status));
    }
    Start(std::move(name), epoch, std::move(state),
          [&io = io_,
           completion = std::move(completion)](const absl::StatusOr<StateRecord>& record) mutable {
            completion.Complete(&io, record.status());
          });
  }

 private:
  void Start(Name name, uint64_t epoch, std::optional<std::string> state, Change::Done done) {
    std::string key = absl::StrCat(prefix_, "!state/", name.text());
    auto change = [gateway = gateway_, key = std::move(key), name = std::move(name), epoch,
                   state = std::move(state)](Duration, Change::Done over) mutable {
      std::make_shared<Change>(gateway, std::move(key), std::move(name), epoch, std::move(state),
                               std::move(over))
          ->Read();
    };
    PostTo(io_, [gateway = gateway_, change = std::move(change), done = std::move(done)]() mutable {
      gateway->turns().Run(2 * kLimit, std::move(done), std::move(change));
    });
  }

  asio::io_context& io_;
  std::shared_ptr<EtcdGateway> gateway_;
  const std::string prefix_;
};

}  // namespace

absl::StatusOr<std::shared_ptr<StateStore>> MakeEtcdStateStore(EtcdOptions etcd,
                                                               asio::io_context& io,
                                                               std::shared_ptr<Clock> clock,
                                                               std::shared_ptr<LogSink> log) {
  if (clock == nullptr) clock = RealClock();
  log = internal::GuardedLog(log);
  const std::string prefix = etcd.prefix;
  auto gateway = EtcdGateway::Make(std::move(etcd), io, std::move(clock), std::move(log));
  if (!gateway.ok()) return gateway.status();
  return std::make_shared<EtcdStateStore>(io, *std::move(gateway), prefix);
}

}  // namespace grid
