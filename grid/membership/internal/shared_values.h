// SharedValues: the SharedState of a GossipMembership: reads and writes the facts of a Gossip, and
// tells those who wait for them.
//
// Any thread, but for what says otherwise.
#ifndef GRID_GRID_MEMBERSHIP_INTERNAL_SHARED_VALUES_H_
#define GRID_GRID_MEMBERSHIP_INTERNAL_SHARED_VALUES_H_

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "grid/base/clock.h"
#include "grid/directory/internal/event_watch.h"
#include "grid/loop/io_gate.h"
#include "grid/membership/internal/gossip.h"
#include "grid/membership/shared_state.h"

namespace grid::internal {

// GossipHost: a Gossip with a lock and a clock. Connections' threads answer messages with it, and the
// membership's thread does the rounds.
//
//   const std::vector<Member> view = host.Use([](Gossip& gossip) { return gossip.roster().View(); });
//
// Any thread.
class GossipHost final {
 public:
  GossipHost(std::shared_ptr<Clock> clock, GossipOptions options)
      : clock_(std::move(clock)), gossip_(std::move(options), clock_->LeaseNow()) {}

  // What Gossip calls the time.
  TimePoint Now() const { return clock_->LeaseNow(); }

  // Calls `function(Gossip&)` with the lock held: it must not call anything outside.
  template <typename Function>
  auto Use(Function function) {
    std::lock_guard lock(mutex_);
    return function(gossip_);
  }

 private:
  const std::shared_ptr<Clock> clock_;
  std::mutex mutex_;
  Gossip gossip_ ABSL_GUARDED_BY(mutex_);
};

class SharedValues final : public SharedState, public std::enable_shared_from_this<SharedValues> {
 public:
  SharedValues(asio::io_context& io, std::shared_ptr<GossipHost> host, size_t max_watches)
      : io_(io),
        gate_(std::make_shared<IoGate>(io)),
        host_(std::move(host)),
        max_watches_(max_watches) {}
  ~SharedValues() override { gate_->Close(); }

  absl::Status Set(const std::string& key, std::string value) override;
  std::vector<SharedValue> Get(std::string_view key) const override;
  std::vector<std::string> Keys() const override;
  absl::StatusOr<SharedStateWatcher> Watch(std::string key) override;
  void StartAgreed(std::string key, Completion<absl::StatusOr<std::string>> completion) override;
  uint64_t watch_limit() const { return watch_limit_.load(); }

  // --- The membership's thread ---

  // Values or members have changed.
  void Deliver();
  // Ends all that wait with `why`, which must not be OK.
  void End(const absl::Status& why);

 private:
  class ValueWatch;
  struct Agreement {
    std::string key;
    Completion<absl::StatusOr<std::string>> completion;
  };

  std::vector<std::shared_ptr<ValueWatch>> Watches();
  absl::Status CheckLimit() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // What all members have; nothing while they differ.
  std::optional<std::string> AgreedValue(const std::string& key) const;
  // An error after this member has left, because it learns no further values.
  absl::Status CheckWaiting() const;
  void EndAgreement(uint64_t number, absl::StatusOr<std::string> result);

  asio::io_context& io_;
  const std::shared_ptr<IoGate> gate_;
  const std::shared_ptr<GossipHost> host_;
  const size_t max_watches_;
  std::atomic<uint64_t> watch_limit_{0};

  std::mutex mutex_;
  std::vector<std::weak_ptr<ValueWatch>> watches_ ABSL_GUARDED_BY(mutex_);
  size_t waiting_ ABSL_GUARDED_BY(mutex_) = 0;  // in Agreed

  // The membership's thread.
  std::map<uint64_t, Agreement> agreements_;
  uint64_t last_agreement_ = 0;
  absl::Status ended_;  // OK while it goes on
};

}  // namespace grid::internal

#endif  // GRID_GRID_MEMBERSHIP_INTERNAL_SHARED_VALUES_H_
