#include "grid/runtime/link/orphans.h"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <exception>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "handlers/recycling_allocator.h"

namespace grid {

CoroutineSignal NewCoroutineSignal() {
  return std::allocate_shared<asio::cancellation_signal>(
      RecyclingAllocator<asio::cancellation_signal>());
}

void SpawnHandler(IoLoop& loop, asio::awaitable<void> coroutine, CoroutineSignal signal) {
  const asio::cancellation_slot slot = signal->slot();
  // The signal owns the coroutine's cancellation state, so the completion keeps it.
  asio::co_spawn(loop.executor(), std::move(coroutine),
                 asio::bind_cancellation_slot(
                     slot, [signal = std::move(signal)](const std::exception_ptr&) {}));
}

std::shared_ptr<void> Orphans::Add(Orphan orphan) {
  std::lock_guard lock(mutex_);
  if (cancelling_) Cancel(orphan);
  const auto place = orphans_.insert(orphans_.end(), std::move(orphan));
  return {this, [self = shared_from_this(), place](void*) {
            std::lock_guard removing(self->mutex_);
            self->orphans_.erase(place);
          }};
}

void Orphans::CancelCoroutines() {
  std::lock_guard lock(mutex_);
  cancelling_ = true;
  for (const Orphan& orphan : orphans_) Cancel(orphan);
}

// In an event of its own: a handler that ends because its stream or context has ended comes first.
void Orphans::Cancel(const Orphan& orphan) {
  if (orphan.coroutine.expired()) return;
  orphan.home.PostIfRunning([coroutine = orphan.coroutine] {
    if (const CoroutineSignal signal = coroutine.lock()) {
      signal->emit(asio::cancellation_type::terminal);
    }
  });
}

std::string Orphans::Describe() const {
  constexpr size_t kMostNamed = 10;
  std::map<std::string, size_t> calls;
  {
    std::lock_guard lock(mutex_);
    for (const Orphan& orphan : orphans_) ++calls[orphan.entry->Describe()];
  }
  std::string text;
  size_t named = 0;
  for (const auto& [handler, count] : calls) {
    if (named == kMostNamed) return absl::StrCat(text, " and ", calls.size() - named, " more");
    absl::StrAppend(&text, named++ == 0 ? "" : ", ", handler, " (", count,
                    count == 1 ? " call)" : " calls)");
  }
  return text;
}

}  // namespace grid
