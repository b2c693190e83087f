#include "grid/actor/internal/host/residents.h"

#include <algorithm>
#include <bit>
#include <functional>
#include <iterator>
#include <optional>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/internal/rejections.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/target.h"
#include "grid/base/abseil_compat.h"
#include "grid/base/if_alive.h"
#include "grid/base/prefetch.h"
#include "grid/base/text.h"

namespace grid::internal {

namespace {

// About the size of an actor's cell, most of which each message touches.
constexpr size_t kBoxBytes = 896;

// As the tables inside have it: they are not to do it once more.
size_t HashOf(absl::string_view name) { return absl::Hash<absl::string_view>()(name); }

}  // namespace

uint64_t Residents::SenderKey(const Caller& process) {
  const auto halves = std::bit_cast<std::array<uint64_t, 2>>(process.instance);
  return halves[0] ^ halves[1];
}

void Residents::BeginClaim(const Name& name) {
  Shard& shard = ShardOf(HashOf(name.text()));
  std::lock_guard lock(shard.mutex);
  Claim& claim = shard.claims[name.text()];
  // Epochs only grow, and whatever we hold we have seen.
  if (claim.registrations++ == 0) claim.after = view();
}

void Residents::EndClaim(const Name& name) {
  Shard& shard = ShardOf(HashOf(name.text()));
  {
    std::lock_guard lock(shard.mutex);
    --shard.claims.find(name.text())->second.registrations;
  }
  DeliverEarly(name);
}

void Residents::DeliverEarly(const Name& name) {
  Shard& shard = ShardOf(HashOf(name.text()));
  std::unique_lock lock(shard.mutex);
  auto claim = shard.claims.find(name.text());
  if (claim == shard.claims.end() || claim->second.delivering != std::thread::id()) return;
  claim->second.delivering = std::this_thread::get_id();
  const auto is_due = [&](const Early& early) ABSL_NO_THREAD_SAFETY_ANALYSIS {
    return claim->second.registrations == 0 ||
           SlotIn(shard, name.text(), HashOf(name.text()), early.to.epoch) != nullptr;
  };
  // Local letters behind a rejected one go back to their queue too, or they would pass its retry.
  LocalDelivery refused;
  for (;;) {
    std::vector<Early>& letters = claim->second.letters;
    const auto due = std::stable_partition(letters.begin(), letters.end(), std::not_fn(is_due));
    if (due == letters.end()) break;
    std::vector<Early> taken(std::make_move_iterator(due), std::make_move_iterator(letters.end()));
    letters.erase(due, letters.end());
    lock.unlock();
    for (Early& early : taken) {
      early.to.name = name.text();
      const bool local = early.to.local_order.number != 0;
      if (local && refused.local_order.number != 0) {
        early.letter.reply.Refuse(OutOfOrderError());
        refused = early.to;
      } else if (!Deliver(early.to, std::move(early.letter)) && local) {
        refused = early.to;
      }
    }
    lock.lock();
    claim = shard.claims.find(name.text());
  }
  if (Slot* const slot = SlotIn(shard, name.text(), HashOf(name.text()), refused.epoch)) {
    slot->refused_early = refused.local_order.number;
  }
  claim->second.delivering = {};
  if (claim->second.registrations == 0) shard.claims.erase(claim);
}

void Residents::Add(const Name& name, uint64_t epoch, std::shared_ptr<LetterBox> box,
                    const std::vector<std::string>& trusted_callers, const Entry* entry) {
  Slot slot{.epoch = epoch, .box = std::move(box), .trusted = TrustedCallers(trusted_callers)};
  if (entry != nullptr) {
    if (IsNameOfPattern(name.text()))
      slot.pattern = std::make_unique<std::string>(PatternOf(*entry));
    slot.subscription =
        entry->attributes.contains(kSingleUseName) || entry->attributes.contains(kFollowsActor);
  }
  Shard& shard = ShardOf(HashOf(name.text()));
  {
    std::lock_guard lock(shard.mutex);
    // A target that is here already only gets the new box.
    if (Slot* const present = SlotIn(shard, name.text(), HashOf(name.text()), epoch)) {
      return present->box.swap(slot.box);
    }
    uint64_t seen = view_.load();
    while (seen < epoch && !view_.compare_exchange_weak(seen, epoch)) {
    }
    seen = least_epoch_.load();
    while (seen > epoch && !least_epoch_.compare_exchange_weak(seen, epoch)) {
    }
    Slots& holders = shard.slots[name.text()];
    for (const Slot& other : holders) {
      if (other.box == slot.box) slot.first_epoch = other.first_epoch;
    }
    holders.push_back(std::move(slot));
  }
  DeliverEarly(name);
}

void Residents::Remove(const Name& name, uint64_t epoch) {
  Shard& shard = ShardOf(HashOf(name.text()));
  Slot removed;
  {
    std::lock_guard lock(shard.mutex);
    const auto found = shard.slots.find(name.text());
    if (found == shard.slots.end()) return;
    Slots& slots = found->second;
    const auto slot = std::find_if(slots.begin(), slots.end(),
                                   [&](const Slot& one) { return one.epoch == epoch; });
    if (slot == slots.end()) return;
    removed = std::move(*slot);
    slots.erase(slot);
    if (slots.empty()) shard.slots.erase(found);
  }
  while (std::optional<Early> held = removed.order.TakeAny()) {
    held->letter.reply.Refuse(OutOfOrderError());
  }
}

void Residents::NoteVanished(uint64_t epoch) {
  const std::lock_guard lock(vanished_mutex_);
  vanished_.insert(epoch);
  alarms_->After(kVanishedRemembered, IfAlive(this, &Residents::ForgetVanished, epoch));
}

void Residents::ForgetVanished(uint64_t epoch) {
  const std::lock_guard lock(vanished_mutex_);
  vanished_.erase(epoch);
}

bool Residents::Trusts(std::string_view name, const Slot& slot, const Sender& sender) const {
  // Check the topic, because the access rules judge only one of the name and the topic.
  const std::string_view topic = sender.topic();
  if (slot.pattern != nullptr) {
    if (!PatternMatches(*slot.pattern, topic)) return false;
  } else if (slot.subscription && !topic.empty() && name != topic) {
    if (!name.starts_with(topic) || name[topic.size()] != '/') return false;
  }
  const Caller& process = sender.process;
  return slot.trusted.Has(process) || (process.host == self_ && !process.is_client);
}

Residents::Slot* Residents::SlotIn(Shard& shard, absl::string_view name, size_t hash,
                                   uint64_t epoch) {
  const auto found = FindWithHash(shard.slots, name, hash);
  if (found == shard.slots.end()) return nullptr;
  for (Slot& slot : found->second) {
    if (slot.epoch == epoch) return &slot;
  }
  return nullptr;
}

std::shared_ptr<LetterBox> Residents::Find(std::string_view name, uint64_t epoch,
                                           const Sender* sender) {
  const bool admitted = sender == nullptr || Admits(sender->process);
  const absl::string_view key(name.data(), name.size());
  const size_t hash = HashOf(key);
  Shard& shard = ShardOf(hash);
  std::lock_guard lock(shard.mutex);
  // Letters that have waited for the registration come first.
  if (const auto claim = shard.claims.empty() ? shard.claims.end() : shard.claims.find(key);
      claim != shard.claims.end() &&
      (!claim->second.letters.empty() || claim->second.delivering != std::thread::id())) {
    return nullptr;
  }
  const Slot* const slot = SlotIn(shard, key, hash, epoch);
  if (slot == nullptr || !(admitted || slot->box->retiring())) return nullptr;
  return (sender == nullptr ? slot->pattern == nullptr : Trusts(name, *slot, *sender)) ? slot->box
                                                                                       : nullptr;
}

bool Residents::Deliver(const LocalDelivery& to, Letter&& letter) {
  const absl::string_view name(to.name.data(), to.name.size());
  const size_t hash = HashOf(name);
  Shard& shard = ShardOf(hash);
  std::shared_ptr<LetterBox> box;
  const bool ordered = to.order.number != 0;
  const uint64_t sender = SenderKey(letter.sender->process);
  bool trusted = false, others_held = false;
  Order::Verdict verdict = Order::Verdict::kTake;
  {
    std::lock_guard lock(shard.mutex);
    Slot* const slot = SlotIn(shard, name, hash, to.epoch);
    if (!shard.claims.empty() && KeepEarly(shard, to, letter, slot != nullptr)) return true;
    if (slot != nullptr) {
      Prefetch(slot->box.get(), kBoxBytes);
      box = slot->box;
      trusted = Trusts({name.data(), name.size()}, *slot, *letter.sender);
    }
    if (trusted && ordered) {
      verdict = slot->order.Arrive(sender, to.order, letter.deadline, letter.arrived);
      if (verdict == Order::Verdict::kHold && Hold(*slot, to, letter)) return true;
      others_held = slot->order.holds();
    } else if (trusted && slot->refused_early != 0 &&
               slot->refused_early == to.local_order.number - to.local_order.behind) {
      verdict = Order::Verdict::kRefuse;
    }
  }
  if (!trusted) {
    box == nullptr ? RefuseMissing(to, letter) : RefuseUntrusted(to, letter);
    return true;
  }
  // A letter that the box takes may be gone at once, and its bytes have the name.
  const std::string held_name = others_held ? std::string(to.name) : std::string();
  if (verdict != Order::Verdict::kTake) {
    letter.reply.Refuse(OutOfOrderError());
  } else if (!PutIn(*box, to, letter)) {
    if (ordered) Release(to, sender, Fate::kRejectedByBox);
    return false;
  }
  if (others_held) {
    Release({.name = held_name, .epoch = to.epoch, .order = to.order}, sender, Fate::kSettled);
  }
  return true;
}

bool Residents::PutIn(LetterBox& box, const LocalDelivery& to, Letter& letter) {
  if (to.deduplicate.count() > 0 && !IsFirst(to, letter)) return true;
  if (Admits(letter.sender->process) || box.retiring()) [[likely]] {
    return box.Put(std::move(letter));
  }
  letter.reply.Refuse(ClosedError(to.name));
  return false;
}

bool Residents::Hold(Slot& slot, const LocalDelivery& to, Letter& letter) {
  const TimePoint now = clock_->Now();
  const uint64_t sender = SenderKey(letter.sender->process);
  Early early{to, std::move(letter)};
  if (!slot.order.Hold(sender, to.order, early, now)) {
    letter = std::move(early.letter);
    return false;
  }
  if (!std::exchange(slot.checking, true)) {
    alarms_->At(now + Order::kHold,
                IfAlive(this, &Residents::RefuseOverdue, std::string(to.name), to.epoch));
  }
  return true;
}

void Residents::Release(const LocalDelivery& to, uint64_t sender, Fate fate) {
  if (to.order.number == 0) return;
  const absl::string_view name(to.name.data(), to.name.size());
  const size_t hash = HashOf(name);
  Shard& shard = ShardOf(hash);
  for (DeliveryOrder last = to.order;;) {
    std::unique_lock lock(shard.mutex);
    Slot* const slot = SlotIn(shard, name, hash, to.epoch);
    if (slot == nullptr) return;
    const TimePoint now = clock_->Now();
    if (fate != Fate::kSettled) slot->order.Refuse(sender, last, fate == Fate::kRejectedByBox, now);
    std::optional<Order::Turn> turn = slot->order.Next(sender, last, now);
    if (!turn.has_value()) return;
    const std::shared_ptr<LetterBox> box = slot->box;
    lock.unlock();
    auto& [next, letter] = turn->message;
    next.name = to.name;
    last = next.order;
    if (!turn->take) letter.reply.Refuse(OutOfOrderError());
    fate = turn->take && !PutIn(*box, next, letter) ? Fate::kRejectedByBox : Fate::kSettled;
  }
}

void Residents::RefuseOverdue(const std::string& name, uint64_t epoch) {
  const size_t hash = HashOf(name);
  Shard& shard = ShardOf(hash);
  for (;;) {
    std::unique_lock lock(shard.mutex);
    Slot* const slot = SlotIn(shard, name, hash, epoch);
    if (slot == nullptr) return;
    const TimePoint now = clock_->Now();
    std::optional<Early> overdue = slot->order.TakeOverdue(now);
    if (!overdue.has_value()) {
      slot->checking = slot->order.holds();
      if (slot->checking) {
        alarms_->At(now + Order::kHold, IfAlive(this, &Residents::RefuseOverdue, name, epoch));
      }
      return;
    }
    lock.unlock();
    overdue->letter.reply.Refuse(OutOfOrderError());
    overdue->to.name = name;
    Release(overdue->to, SenderKey(overdue->letter.sender->process), Fate::kSettled);
  }
}

bool Residents::KeepEarly(Shard& shard, const LocalDelivery& to, Letter& letter, bool registered) {
  const auto found = shard.claims.find(absl::string_view(to.name.data(), to.name.size()));
  if (found == shard.claims.end() || to.epoch <= found->second.after) return false;
  Claim& claim = found->second;
  const bool delivering = claim.delivering != std::thread::id();
  if (claim.delivering == std::this_thread::get_id() && (registered || claim.registrations == 0)) {
    return false;
  }
  const auto same = [&to](const Early& early) { return early.to.epoch == to.epoch; };
  if (registered && !delivering && std::none_of(claim.letters.begin(), claim.letters.end(), same)) {
    return false;
  }
  claim.letters.push_back({to, std::move(letter)});
  return true;
}

bool Residents::HasRegisteredAgain(const LocalDelivery& to) {
  Shard& shard = ShardOf(HashOf(Piece(to.name)));
  std::lock_guard lock(shard.mutex);
  const auto found = shard.slots.find(Piece(to.name));
  return found != shard.slots.end() && std::ranges::any_of(found->second, [&](const Slot& slot) {
           return slot.first_epoch <= to.epoch && to.epoch < slot.epoch;
         });
}

void Residents::RefuseMissing(const LocalDelivery& to, Letter& letter) {
  missing_.fetch_add(1, std::memory_order_relaxed);
  // After a restart or a lost lease, the directory lists our former names until we are back. The
  // caller should then wait for the next holder, rather than ask the directory again.
  const bool released = has_session_ == nullptr || has_session_();
  const TargetFate fate =
      HasRegisteredAgain(to) ? TargetFate::kRegisteredAgain : TargetFate::kEnded;
  const absl::Status why = WithFate(
      released ? NoSuchTargetError(to.name, to.epoch, view()) : ClosedError(to.name), fate);
  std::unique_lock lock(vanished_mutex_);
  const bool vanished =
      !released || stopping_ || to.epoch < least_epoch_ || vanished_.contains(to.epoch);
  lock.unlock();
  letter.reply.Answer(vanished && letter.sender->publication.has_value() ? AsVanished(why) : why);
}

void Residents::RefuseUntrusted(const LocalDelivery& to, Letter& letter) {
  untrusted_.fetch_add(1, std::memory_order_relaxed);
  letter.reply.Refuse(absl::PermissionDeniedError(absl::StrCat(
      letter.sender->process.host, " is not a trusted caller of ", std::string(to.name),
      " (attribute ", kTrustedCallers, ")",
      IsNameOfPattern(to.name) ? ", or the message is no publication that matches its pattern"
                               : "")));
}

bool Residents::IsFirst(const LocalDelivery& to, Letter& letter) {
  const Caller& process = letter.sender->process;
  CallKey key{.caller = process.instance,
              .host = process.host,
              .call = to.call,
              .name = std::string(to.name)};
  return remembered_->Admit(std::move(key), to.deduplicate, letter);
}

}  // namespace grid::internal
