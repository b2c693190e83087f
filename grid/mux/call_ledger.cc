#include "grid/mux/call_ledger.h"

#include <utility>

namespace grid {

void CalledNames::Add(const SubrouteId& id, const std::string& path) {
  std::lock_guard lock(mutex_);
  if (names_.size() < kMost) names_.try_emplace(id, path);
  if (names_.size() == kMost) full_.store(true, std::memory_order_release);
}

std::string CalledNames::Find(const SubrouteId& id) const {
  std::unique_lock lock(mutex_, std::defer_lock);
  if (!full_.load(std::memory_order_acquire)) lock.lock();
  const auto found = names_.find(id);
  return found == names_.end() ? "" : found->second;
}

void CalledNames::AddNewHandler(HandlerId handler) {
  std::lock_guard lock(mutex_);
  handlers_.try_emplace(handler.value(), handler.name());
  named_[handler.value() / 64] |= uint64_t{1} << handler.value() % 64;
}

std::string CalledNames::FindHandler(uint16_t handler) const {
  std::lock_guard lock(mutex_);
  const auto found = handlers_.find(handler);
  return found == handlers_.end() ? "" : found->second;
}

CallCounters& CallLedger::FindServed(const HandlerEntry& entry) {
  if (const auto found = served_.find(&entry); found != served_.end()) return *found->second;
  return Add(served_, &entry, Side::kServed, entry.id.value(), entry.subroute, entry.name);
}

std::unique_ptr<CallCounters> CallLedger::TakeServed(const HandlerEntry& entry) {
  std::lock_guard lock(mutex_);
  last_served_ = {};
  auto taken = served_.extract(&entry);
  return taken.empty() ? nullptr : std::move(taken.mapped());
}

CallCounters& CallLedger::FindCalled(const SubrouteId& id) {
  if (const auto found = called_.find(id); found != called_.end()) return *found->second;
  const SubrouteId plain = SubrouteId().ForHandler(id.handler());
  const auto add = [&](std::string subroute) -> CallCounters& {
    return Add(called_, id, Side::kCalled, id.handler(), std::move(subroute),
               names_->FindHandler(id.handler()));
  };
  if (id == plain) return add("");
  // With their handlers there may be more than there are names.
  std::string subroute = called_.size() < CalledNames::kMost ? names_->Find(id.ForHandler(0)) : "";
  return subroute.empty() ? FindCalled(plain) : add(std::move(subroute));
}

template <typename Key>
CallCounters& CallLedger::Add(Map<Key>& map, const Key& key, Side side, uint16_t handler,
                              std::string subroute, std::string name) {
  auto counters =
      std::make_unique<CallCounters>(side, handler, std::move(subroute), std::move(name));
  std::lock_guard lock(mutex_);
  return *map.emplace(key, std::move(counters)).first->second;
}

void CallLedger::AddUnsent(const std::string& peer, uint16_t handler, const SubrouteId* subroute,
                           absl::StatusCode why) {
  CallCounters& counters = Called(handler, subroute);
  counters.Begin(0);
  counters.End(why);
  if (!watch_->active()) return;
  watch_->Report({.peer = peer,
                  .handler = counters.handler(),
                  .subroute = counters.subroute(),
                  .code = why,
                  .name = counters.name()});
}

void CallLedger::AddUnknown(uint16_t handler) {
  // Keep only the last few, because a peer could name 65,535 ids.
  constexpr size_t kMost = 5;
  std::lock_guard lock(mutex_);
  std::erase(unknown_, handler);
  if (unknown_.size() == kMost) unknown_.erase(unknown_.begin());
  unknown_.push_back(handler);
}

std::vector<uint16_t> CallLedger::Unknown() const {
  std::lock_guard lock(mutex_);
  return unknown_;
}

void CallLedger::ForEach(absl::FunctionRef<void(const CallCounters&)> visit) const {
  std::lock_guard lock(mutex_);
  for (const auto& [entry, counters] : served_) visit(*counters);
  for (const auto& [id, counters] : called_) visit(*counters);
}

}  // namespace grid
