// CallLedger: the calls that one I/O thread serves and makes, by handler and subroute.
//
// Its thread finds counters without a lock and adds new ones under it; others read under the lock.
#ifndef GRID_GRID_MUX_CALL_LEDGER_H_
#define GRID_GRID_MUX_CALL_LEDGER_H_

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "grid/mux/call_counters.h"
#include "grid/mux/call_watch.h"
#include "handlers/handler_table.h"
#include "serialization/subroute_id.h"

namespace grid {

// The subroutes and handlers that a program calls. Messages name them by a hash and an id only. Any
// thread.
class CalledNames {
 public:
  // More are counted with the handler's calls without a subroute.
  static constexpr size_t kMost = 1'000;

  // `id`: for handler 0.
  void Add(const SubrouteId& id, const std::string& path);
  // Empty: unknown, as it will always be once there has been a call.
  std::string Find(const SubrouteId& id) const;

  // Cheap enough for each call. The first name of an id stays.
  void AddHandler(HandlerId handler) {
    const uint64_t bits = named_[handler.value() / 64].load(std::memory_order_acquire);
    if ((bits >> handler.value() % 64 & 1) == 0) AddNewHandler(handler);
  }
  std::string FindHandler(uint16_t handler) const;  // empty: it has no name

 private:
  void AddNewHandler(HandlerId handler);

  std::atomic<bool> full_{false};  // from then on nothing changes, and nobody needs the lock
  mutable std::mutex mutex_;
  absl::flat_hash_map<SubrouteId, std::string> names_;
  absl::flat_hash_map<uint16_t, std::string> handlers_;
  std::array<std::atomic<uint64_t>, (HandlerId::kMax + 1) / 64> named_{};  // a bit for each of them
};

class CallLedger {
 public:
  CallLedger(std::shared_ptr<const CalledNames> names, std::shared_ptr<CallWatch> watch)
      : names_(std::move(names)), watch_(std::move(watch)) {}

  CallWatch& watch() const { return *watch_; }

  // The ledger's thread only. What they return lives as long as the ledger, or until TakeServed.
  CallCounters& Served(const HandlerEntry& entry) {
    if (&entry != last_served_.entry) last_served_ = {&entry, &FindServed(entry)};
    return *last_served_.counters;
  }
  // For a handler that was removed, and has no calls left. Null if it has had none here.
  std::unique_ptr<CallCounters> TakeServed(const HandlerEntry& entry);
  // `subroute`: as it is sent, or null.
  CallCounters& Called(uint16_t handler, const SubrouteId* subroute) {
    if (subroute != nullptr) return FindCalled(subroute->ForHandler(handler));
    if (last_called_.counters == nullptr || handler != last_called_.handler) {
      last_called_ = {handler, &FindCalled(SubrouteId().ForHandler(handler))};
    }
    return *last_called_.counters;
  }

  // A call of ours that has not left for `peer`.
  void AddUnsent(const std::string& peer, uint16_t handler, const SubrouteId* subroute,
                 absl::StatusCode why);
  // A peer's call to a handler that is not registered.
  void AddUnknown(uint16_t handler);

  // Any thread.
  void ForEach(absl::FunctionRef<void(const CallCounters&)> visit) const;
  // The last few handlers of AddUnknown.
  std::vector<uint16_t> Unknown() const;

 private:
  using Side = CallCounters::Side;
  template <typename Key>
  using Map = absl::flat_hash_map<Key, std::unique_ptr<CallCounters>>;

  CallCounters& FindServed(const HandlerEntry& entry);
  CallCounters& FindCalled(const SubrouteId& id);
  template <typename Key>
  CallCounters& Add(Map<Key>& map, const Key& key, Side side, uint16_t handler,
                    std::string subroute, std::string name);

  const std::shared_ptr<const CalledNames> names_;
  const std::shared_ptr<CallWatch> watch_;
  struct {
    const HandlerEntry* entry = nullptr;
    CallCounters* counters = nullptr;
  } last_served_;
  struct {
    uint16_t handler = 0;
    CallCounters* counters = nullptr;
  } last_called_;

  mutable std::mutex mutex_;  // see above
  Map<const HandlerEntry*> served_;
  std::vector<uint16_t> unknown_;
  Map<SubrouteId> called_;  // without a subroute: an id that is empty but for the handler
};

}  // namespace grid

#endif  // GRID_GRID_MUX_CALL_LEDGER_H_
