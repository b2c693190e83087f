#include "grid/mux/memory_share.h"

#include <algorithm>

namespace grid {
namespace {

// Every stream may have this window, whatever the others have.
constexpr uint64_t kLeastWindow = 4096;
constexpr StreamWindow kDefaultWindow;

uint64_t Remainder(uint64_t all, uint64_t used) { return all - std::min(all, used); }

}  // namespace

// The pool does not count the attachments in a backlog, such as ranges of files.
uint64_t MemoryShare::Free() const {
  return std::min<uint64_t>(pool_.Available(), Remainder(pool_.budget(), totals_.backlog_bytes));
}

// One backlog reaches half of the budget, and any number of them leave a quarter free.
size_t MemoryShare::BacklogLimit() const {
  return std::max<size_t>(kLeastBacklog, 2 * Remainder(Free(), pool_.budget() / 4));
}

// Half of what the other windows have left, so that busy windows converge on equal sizes.
uint64_t MemoryShare::GrowthLimit(const ReceiveWindow& window, uint64_t of_all) const {
  return Remainder(of_all, totals_.growth_bytes - window.growth()) / 2;
}

uint64_t MemoryShare::WithinConnectionLimit(uint64_t more) {
  const uint64_t most = Remainder(max_window_bytes_, window_bytes_) / 2;
  if (more > most) counters_.Count(Drop::kWindowLimit);
  return std::min(more, most);
}

void MemoryShare::OpenWindow(ReceiveWindow& window, const StreamWindow& options, TimePoint now) {
  const uint64_t stated = std::clamp<uint64_t>(options.bytes, 1, kUnlimitedBytes);
  // With the default budget, 512 windows get their default size. 10,000 add up to half of the budget.
  const uint64_t part = Free() / (8 * ++totals_.windows);
  const uint64_t base =
      std::max(WithinConnectionLimit(std::min(stated, part)), std::min(stated, kLeastWindow));
  window.Open({std::max(1u, options.messages), base},
              std::clamp<uint64_t>(options.max_bytes, stated, kUnlimitedBytes), stated);
  window_bytes_ += base;
  uint64_t wanted = stated > kDefaultWindow.bytes && part < stated ? stated : base;
  // A program that asks for a small window wants its writer to wait early.
  if (stated >= kDefaultWindow.bytes && options.messages >= kDefaultWindow.messages) {
    window.MakeEager(now);
    // The streams of a connection share its rate.
    wanted = std::clamp(learned_bytes_ / (1 + grown_windows_), wanted, window.max_bytes());
  }
  if (wanted == base) return;
  // This stream may stay idle, so it leaves most of the growth to those that show a need.
  SetSize(window,
          base + WithinConnectionLimit(std::min(wanted - base, GrowthLimit(window, Free() / 4))));
  window.TakeGrant();  // the peer is told the whole size
}

void MemoryShare::ResizeWindow(ReceiveWindow& window, TimePoint now, Duration round_trip) {
  const uint64_t size = window.size().bytes, for_rate = window.WantedGrowth(now, round_trip);
  if (for_rate > 0) learned_bytes_ = std::max(learned_bytes_, size + for_rate);
  const uint64_t more = std::max(for_rate, Remainder(window.BytesOfTwoMessages(), size));
  if (more == 0 && window.growth() == 0) return;
  SetSize(window, std::min(size + WithinConnectionLimit(more),
                           size - window.growth() + GrowthLimit(window, Free() / 2)));
}

void MemoryShare::SetSize(ReceiveWindow& window, uint64_t bytes) {
  const uint64_t before = window.growth();
  window.Resize(bytes);
  if (window.growth() == before) return;
  window_bytes_ += window.growth() - before;
  totals_.growth_bytes += window.growth() - before;
  if (before == 0) ++grown_windows_;
  if (window.growth() == 0) --grown_windows_;
}

void MemoryShare::CloseWindow(ReceiveWindow& window) {
  if (window.size().bytes == 0) return;
  --totals_.windows;
  totals_.growth_bytes -= window.growth();
  window_bytes_ -= window.size().bytes;
  if (window.growth() != 0) --grown_windows_;
  window = {};
}

}  // namespace grid
