#include "grid/mux/memory_share.h"

#include <algorithm>

#include "grid/base/invariant.h"

namespace grid {
namespace {

// Every stream may have this window, whatever the others have.
constexpr uint64_t kLeastWindow = 4096;
constexpr StreamWindow kDefaultWindow;

struct Fraction {
  constexpr uint64_t Of(uint64_t bytes) const { return bytes / denominator * numerator; }
  uint64_t numerator, denominator;
};

// The budget is max_buffered_bytes, and MemoryShare::Free defines the free memory. A window consists of
// a base, which it keeps, and a growth. Idle windows cannot return their credit, so they may use up the
// growth of all.
constexpr Fraction kAllBacklogs{3, 4};  // of the budget
constexpr Fraction kOneBacklog{2, 1};   // of the memory that is still free for backlogs
constexpr Fraction kAllBases{1, 8};     // of the free memory, split evenly among the windows
constexpr Fraction kAllGrowth{1, 2}, kAllGrowthAtOpen{1, 4};  // of the free memory
constexpr Fraction kOneGrowth{1, 2};  // of the growth that other windows have left
constexpr Fraction kAllFloors{3, 4};  // of the free memory
constexpr Fraction kConnectionFloors{2, 1}, kConnectionFloorsAtOpen{3, 2};  // of max_window_bytes
// A busy window may grow to its floor even if idle windows hold all growth. The floor is this
// fraction of the bytes that the other windows leave below kAllFloors and kConnectionFloors.
constexpr Fraction kOneFloor{1, 32};
// An even share of the free memory leaves room for this many further windows.
constexpr uint64_t kFutureWindows = 256;

uint64_t Remainder(uint64_t all, uint64_t used) { return all - std::min(all, used); }

}  // namespace

uint64_t MemoryShare::Free() const {
  // Count the room of a healthy route too, because its streams are admitted beyond the budget.
  const uint64_t of_route = Remainder(AdmissionLimit(pool_), pool_.InUse()) / kRoomPerRouteByte;
  // The pool does not count the attachments in a backlog, such as ranges of files.
  return std::min(std::max<uint64_t>(pool_.Available(), of_route),
                  Remainder(pool_.budget(), totals_.backlog_bytes));
}

// All connections have the same limit, so the longest backlog waits first. One backlog reaches half of
// the budget, or two thirds of what other uses have left. Any number of them leave a quarter of the budget.
size_t MemoryShare::BacklogLimit() const {
  const uint64_t for_backlogs = Remainder(kAllBacklogs.Of(pool_.budget()), totals_.backlog_bytes);
  return std::max<size_t>(kLeastBacklog, kOneBacklog.Of(std::min(Free(), for_backlogs)));
}

// Half of what the other windows have left, so that busy windows converge on equal sizes.
uint64_t MemoryShare::GrowthLimit(const ReceiveWindow& window, uint64_t of_all) const {
  return kOneGrowth.Of(Remainder(of_all, totals_.growth_bytes - window.growth()));
}

// A small part of what the other windows have left: of `of_connection`, and of the memory that could
// hold their messages if they all resumed.
uint64_t MemoryShare::FloorOf(const ReceiveWindow& window, uint64_t of_connection) const {
  const uint64_t own = window.size().bytes;
  const auto part_of = [&](uint64_t memory) {
    return kOneFloor.Of(Remainder(kAllFloors.Of(memory), totals_.window_bytes - own));
  };
  // If other uses have taken the memory behind the idle credit, each window still has a share of the rest.
  const uint64_t share =
      std::min(Free() / (totals_.windows + kFutureWindows), part_of(pool_.budget()));
  return std::min(kOneFloor.Of(Remainder(of_connection, window_bytes_ - own)),
                  std::max(part_of(Free()), share));
}

uint64_t MemoryShare::WithinConnectionLimit(uint64_t more) {
  const uint64_t most = kOneGrowth.Of(Remainder(max_window_bytes_, window_bytes_));
  if (more > most) counters_.Count(Drop::kWindowLimit);
  return std::min(more, most);
}

void MemoryShare::OpenWindow(ReceiveWindow& window, const StreamWindow& options, TimePoint now) {
  const uint64_t stated = std::clamp<uint64_t>(options.bytes, 1, kUnlimitedBytes);
  // With the default budget, 512 windows get their default size. 10,000 add up to half of the budget.
  const uint64_t part = kAllBases.Of(Free()) / ++totals_.windows;
  // New windows leave half of the room for floors to the streams that show a need.
  const uint64_t floor = FloorOf(window, kConnectionFloorsAtOpen.Of(max_window_bytes_));
  const uint64_t least = std::max(kLeastWindow, std::min(part, floor));
  const uint64_t base =
      std::max(WithinConnectionLimit(std::min(stated, part)), std::min(stated, least));
  window.Open({std::max(1u, options.messages), base},
              std::clamp<uint64_t>(options.max_bytes, stated, kUnlimitedBytes), stated);
  window_bytes_ += base;
  totals_.window_bytes += base;
  uint64_t wanted = stated > kDefaultWindow.bytes && part < stated ? stated : base;
  // A program that asks for a small window wants its writer to wait early.
  if (stated >= kDefaultWindow.bytes && options.messages >= kDefaultWindow.messages) {
    window.MakeEager(now);
    // The streams of a connection share its rate.
    wanted = std::clamp(learned_bytes_ / (1 + grown_windows_), wanted, window.max_bytes());
  }
  if (wanted == base) return;
  // This stream may stay idle, so it leaves most of the growth to those that show a need.
  const uint64_t more = WithinConnectionLimit(
      std::min(wanted - base, GrowthLimit(window, kAllGrowthAtOpen.Of(Free()))));
  SetSize(window, std::max(base + more, std::min({wanted, stated, floor})));
  window.TakeGrant();  // the peer is told the whole size
}

uint64_t MemoryShare::UncountedLimit() const {
  return std::max(kLeastWindow, kOneGrowth.Of(std::min(max_window_bytes_, kAllGrowth.Of(Free()))));
}

void MemoryShare::OpenUncountedWindow(ReceiveWindow& window, TimePoint now) {
  const uint64_t most = std::min(kDefaultWindow.max_bytes, UncountedLimit());
  const uint64_t base = std::min(kDefaultWindow.bytes, most);
  window.Open({kDefaultWindow.messages, base}, kDefaultWindow.max_bytes, kDefaultWindow.bytes);
  window.MakeEager(now);
  window.MakeUncounted();
  window.Resize(std::clamp(learned_bytes_, base, most));
  window.TakeGrant();  // the peer is told the whole size
}

void MemoryShare::ResizeWindow(ReceiveWindow& window, TimePoint now, Duration round_trip) {
  const uint64_t size = window.size().bytes, for_rate = window.WantedGrowth(now, round_trip);
  if (for_rate > 0) learned_bytes_ = std::max(learned_bytes_, size + for_rate);
  const uint64_t more = std::max(for_rate, Remainder(window.BytesOfTwoMessages(), size));
  if (more == 0 && window.growth() == 0) return;
  if (!window.counted())
    return window.Resize(std::max(size - window.growth(), std::min(size + more, UncountedLimit())));
  const uint64_t usual =
      std::min(size + WithinConnectionLimit(more),
               size - window.growth() + GrowthLimit(window, kAllGrowth.Of(Free())));
  SetSize(window,
          std::max(usual, std::min(size + for_rate,
                                   FloorOf(window, kConnectionFloors.Of(max_window_bytes_)))));
}

bool MemoryShare::ExtendWindow(ReceiveWindow& window, uint64_t bytes) {
  // Subtract the growth of all windows, because the pool does not count granted bytes until they arrive.
  const uint64_t room = kOneGrowth.Of(Remainder(pool_.Available(), totals_.growth_bytes));
  if (bytes > std::max(kLeastWindow, std::min(room, max_window_bytes_))) return false;
  // Add one byte, because even an empty message needs a byte of credit.
  SetSize(window, std::max(window.size().bytes, window.unread_bytes() + bytes + 1));
  window.EnsureOneMessage();
  return true;
}

void MemoryShare::SetSize(ReceiveWindow& window, uint64_t bytes) {
  const uint64_t before = window.growth();
  window.Resize(bytes);
  if (window.growth() == before || !window.counted()) return;
  internal::Recount(window_bytes_, before, window.growth());
  internal::Recount(totals_.window_bytes, before, window.growth());
  internal::Recount(totals_.growth_bytes, before, window.growth());
  if (before == 0) ++grown_windows_;
  if (window.growth() == 0) --grown_windows_;
}

void MemoryShare::CloseWindow(ReceiveWindow& window) {
  if (window.size().bytes == 0 || !window.counted()) return;
  --totals_.windows;
  internal::Deduct(totals_.growth_bytes, window.growth());
  internal::Deduct(window_bytes_, window.size().bytes);
  internal::Deduct(totals_.window_bytes, window.size().bytes);
  if (window.growth() != 0) --grown_windows_;
  window = {};
}

}  // namespace grid
