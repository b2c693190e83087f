#include "grid/actor/internal/host/residents.h"

#include <algorithm>
#include <utility>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/target.h"
#include "grid/base/abseil_compat.h"
#include "grid/base/prefetch.h"

namespace grid::internal {

namespace {

// About the size of an actor's cell, most of which each message touches.
constexpr size_t kBoxBytes = 768;

// As the tables inside have it: they are not to do it once more.
size_t HashOf(absl::string_view name) { return absl::Hash<absl::string_view>()(name); }

}  // namespace

void Residents::BeginClaim(const Name& name) {
  Shard& shard = ShardOf(HashOf(name.text()));
  std::lock_guard lock(shard.mutex);
  Claim& claim = shard.claims[name.text()];
  // Epochs only grow, and whatever we hold we have seen.
  if (claim.registrations++ == 0) claim.after = view();
}

void Residents::EndClaim(const Name& name) {
  Shard& shard = ShardOf(HashOf(name.text()));
  std::vector<Early> letters;
  {
    std::lock_guard lock(shard.mutex);
    const auto found = shard.claims.find(name.text());
    letters.swap(found->second.letters);
    if (--found->second.registrations == 0) shard.claims.erase(found);
  }
  DeliverEarly(name, std::move(letters));
}

void Residents::DeliverEarly(const Name& name, std::vector<Early> letters) {
  for (Early& early : letters) {
    early.to.name = name.text();
    Deliver(early.to, std::move(early.letter));
  }
}

void Residents::Add(const Name& name, uint64_t epoch, std::shared_ptr<LetterBox> box,
                    const std::vector<std::string>& trusted_callers) {
  uint64_t seen = view_.load();
  while (seen < epoch && !view_.compare_exchange_weak(seen, epoch)) {
  }
  Slot slot{.epoch = epoch, .box = std::move(box), .trusted = TrustedCallers(trusted_callers)};
  Shard& shard = ShardOf(HashOf(name.text()));
  std::vector<Early> letters;
  {
    std::lock_guard lock(shard.mutex);
    shard.slots[name.text()].push_back(std::move(slot));
    const auto claim = shard.claims.find(name.text());
    if (claim != shard.claims.end()) letters.swap(claim->second.letters);
  }
  DeliverEarly(name, std::move(letters));
}

void Residents::Remove(const Name& name, uint64_t epoch) {
  Shard& shard = ShardOf(HashOf(name.text()));
  Slot removed;  // goes after the lock
  std::lock_guard lock(shard.mutex);
  const auto found = shard.slots.find(name.text());
  if (found == shard.slots.end()) return;
  Slots& slots = found->second;
  const auto slot =
      std::find_if(slots.begin(), slots.end(), [&](const Slot& one) { return one.epoch == epoch; });
  if (slot == slots.end()) return;
  removed = std::move(*slot);
  slots.erase(slot);
  if (slots.empty()) shard.slots.erase(found);
}

bool Residents::Trusts(const Slot& slot, const Sender& sender) const {
  const Caller& process = sender.process;
  return slot.trusted.Has(process) || (process.host == self_ && !process.is_client);
}

const Residents::Slot* Residents::SlotIn(const Shard& shard, absl::string_view name, size_t hash,
                                         uint64_t epoch) {
  const auto found = FindWithHash(shard.slots, name, hash);
  if (found == shard.slots.end()) return nullptr;
  for (const Slot& slot : found->second) {
    if (slot.epoch == epoch) return &slot;
  }
  return nullptr;
}

std::shared_ptr<LetterBox> Residents::Find(std::string_view name, uint64_t epoch,
                                           const Sender* sender) {
  const absl::string_view key(name.data(), name.size());
  const size_t hash = HashOf(key);
  Shard& shard = ShardOf(hash);
  std::lock_guard lock(shard.mutex);
  const Slot* const slot = SlotIn(shard, key, hash, epoch);
  return slot != nullptr && (sender == nullptr || Trusts(*slot, *sender)) ? slot->box : nullptr;
}

void Residents::Deliver(const LocalDelivery& to, Letter&& letter) {
  const absl::string_view name(to.name.data(), to.name.size());
  const size_t hash = HashOf(name);
  Shard& shard = ShardOf(hash);
  std::shared_ptr<LetterBox> box;
  bool trusted = false;
  {
    std::lock_guard lock(shard.mutex);
    if (const Slot* const slot = SlotIn(shard, name, hash, to.epoch)) {
      Prefetch(slot->box.get(), kBoxBytes);
      box = slot->box;
      trusted = Trusts(*slot, *letter.sender);
    } else if (KeepEarly(shard, to, letter)) {
      return;
    }
  }
  if (box == nullptr) return RefuseMissing(to, letter);
  if (!trusted) return RefuseUntrusted(to, letter);
  if (to.deduplicate.count() > 0 && !IsFirst(to, letter)) return;
  box->Put(std::move(letter));
}

bool Residents::KeepEarly(Shard& shard, const LocalDelivery& to, Letter& letter) {
  const auto claim = shard.claims.find(absl::string_view(to.name.data(), to.name.size()));
  if (claim == shard.claims.end() || to.epoch <= claim->second.after) return false;
  claim->second.letters.push_back({to, std::move(letter)});
  return true;
}

void Residents::RefuseMissing(const LocalDelivery& to, Letter& letter) {
  missing_.fetch_add(1, std::memory_order_relaxed);
  // After a restart or a lost lease, the directory lists our former names until we are back. The
  // caller should then wait for the next holder, rather than ask the directory again.
  const bool released = has_session_ == nullptr || has_session_();
  letter.reply.Answer(released ? NoSuchTargetError(to.name, to.epoch, view())
                               : ClosedError(to.name));
}

void Residents::RefuseUntrusted(const LocalDelivery& to, Letter& letter) {
  untrusted_.fetch_add(1, std::memory_order_relaxed);
  letter.reply.Refuse(absl::PermissionDeniedError(
      absl::StrCat(letter.sender->process.host, " is not a trusted caller of ",
                   std::string(to.name), " (attribute ", kTrustedCallers, ")")));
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
