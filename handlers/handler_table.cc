#include "handlers/handler_table.h"

#include <algorithm>
#include <mutex>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"

namespace grid {
namespace {

bool HasFunction(const HandlerEntry& entry) {
  return std::visit([](const auto& function) { return static_cast<bool>(function); },
                    entry.function);
}

absl::Status Validate(const HandlerEntry& entry, const DictionaryIds& dictionaries) {
  const auto invalid = [&](const auto&... why) {
    return absl::InvalidArgumentError(absl::StrCat(entry.Describe(), ": ", why...));
  };
  if (!entry.id.valid()) return invalid("the handler id must be 1 to ", HandlerId::kMax);
  if (entry.subroute.size() > Registrar::kMaxSubroute)
    return invalid("the subroute has ", entry.subroute.size(), " bytes, more than ",
                   Registrar::kMaxSubroute);
  if (!HasFunction(entry)) return invalid("the function is empty");
  if (entry.is_stream() && entry.id.ordered())
    return invalid("Ordered() applies to requests, not to streams");
  if (entry.is_stream() && entry.out_capacity == 0)
    return invalid("out_capacity must be at least 1");
  if (entry.is_stream() && (entry.window.messages == 0 || entry.window.bytes == 0))
    return invalid("the window must hold a message and a byte");
  if (entry.limits.max_concurrent == 0) return invalid("limits.max_concurrent must be at least 1");
  if (const uint32_t id = entry.compression.dictionary; id != 0 && !dictionaries.contains(id))
    return invalid("there is no dictionary ", id, " among ManagerOptions::dictionaries");
  return absl::OkStatus();
}

HandlerEntry MakeEntry(SingleSpec spec, RunOn run_on, decltype(HandlerEntry::function) function) {
  return {.id = spec.id,
          .subroute = std::move(spec.subroute),
          .run_on = run_on,
          .priority = spec.priority,
          .compression = spec.compression,
          .function = std::move(function),
          .types = std::move(spec.types),
          .limits = spec.limits,
          .name = std::string(spec.id.name())};
}

HandlerEntry MakeEntry(StreamSpec spec, RunOn run_on, decltype(HandlerEntry::function) function) {
  return {.id = spec.id,
          .subroute = std::move(spec.subroute),
          .run_on = run_on,
          .priority = spec.priority,
          .in_capacity = spec.in_capacity,
          .out_capacity = spec.out_capacity,
          .window = spec.window,
          .compression = spec.compression,
          .read_pieces = spec.read_pieces,
          .function = std::move(function),
          .types = std::move(spec.types),
          .limits = spec.limits,
          .name = std::string(spec.id.name())};
}

}  // namespace

std::string HandlerEntry::Describe() const {
  std::string text = absl::StrCat("handler ", id.value());
  if (!name.empty()) absl::StrAppend(&text, " (", absl::Utf8SafeCHexEscape(name), ")");
  if (!subroute.empty()) {
    absl::StrAppend(&text, " on subroute \"", absl::CHexEscape(subroute.substr(0, 200)), "\"");
  }
  return text;
}

absl::Status HandlerTable::RegisterSingle(SingleSpec spec, SingleFunction function) {
  const RunOn run_on = spec.run_on;
  return Add(std::move(spec), run_on, std::move(function));
}

absl::Status HandlerTable::RegisterSingle(SingleSpec spec, SingleCoroutine function) {
  return Add(std::move(spec), RunOn::kIoThread, std::move(function));
}

absl::Status HandlerTable::RegisterSingle(SingleSpec spec, SingleStarter function) {
  return Add(std::move(spec), RunOn::kIoThread, std::move(function));
}

absl::Status HandlerTable::RegisterStream(StreamSpec spec, StreamFunction function) {
  return Add(std::move(spec), RunOn::kWorkerPool, std::move(function));
}

absl::Status HandlerTable::RegisterStream(StreamSpec spec, StreamCoroutine function) {
  return Add(std::move(spec), RunOn::kIoThread, std::move(function));
}

absl::Status HandlerTable::RegisterStream(StreamSpec spec, StreamStarter function) {
  return Add(std::move(spec), RunOn::kIoThread, std::move(function));
}

template <typename Spec>
absl::Status HandlerTable::Add(Spec spec, RunOn run_on, decltype(HandlerEntry::function) function) {
  std::vector<std::string> subroutes = std::move(spec.subroutes);
  if (subroutes.empty() || !spec.subroute.empty()) subroutes.push_back(std::move(spec.subroute));
  return AddEntries(MakeEntry(std::move(spec), run_on, std::move(function)), std::move(subroutes));
}

absl::Status HandlerTable::AddEntries(HandlerEntry entry, std::vector<std::string> subroutes) {
  std::sort(subroutes.begin(), subroutes.end());
  subroutes.erase(std::unique(subroutes.begin(), subroutes.end()), subroutes.end());
  std::vector<std::shared_ptr<Slot>> added;
  for (std::string& subroute : subroutes) {
    entry.subroute = std::move(subroute);
    if (absl::Status valid = Validate(entry, dictionaries_); !valid.ok()) return valid;
    added.push_back(std::make_shared<Slot>(entry));
  }
  return Insert(added);
}

absl::Status HandlerTable::RegisterAll(absl::FunctionRef<absl::Status(Registrar&)> add) {
  const auto staged = std::make_unique<HandlerTable>();
  staged->set_dictionaries(dictionaries_);
  if (absl::Status status = add(*staged); !status.ok()) return status;
  std::vector<std::shared_ptr<Slot>> added;
  for (const HandlerEntry* const entry : staged->All())
    added.push_back(std::make_shared<Slot>(*entry));
  return Insert(added);
}

absl::Status HandlerTable::Insert(const std::vector<std::shared_ptr<Slot>>& added) {
  std::unique_lock lock(mutex_);
  for (const auto& one : added) {
    if (const HandlerEntry* const other = FindOn(one->id.value(), one->subroute)) {
      std::string text = absl::StrCat(one->Describe(), " is registered already");
      if (!other->name.empty() && other->name != one->name) {
        absl::StrAppend(&text, ", as ", absl::Utf8SafeCHexEscape(other->name),
                        ": give one of them another id");
      }
      return absl::AlreadyExistsError(text);
    }
    if (ConflictsWithSharedLimits(*one)) {
      return absl::InvalidArgumentError(absl::StrCat(
          one->Describe(), ": another handler has set different limits for the whole subroute"));
    }
  }
  for (const auto& one : added) {
    const uint16_t id = one->id.value();
    one->self = one;
    one->use = one->linked = {new Unused, [slot = one.get()](Unused* unused) {
                                if (*unused != nullptr) (*unused)(*slot);
                                delete unused;
                              }};
    one->place = entries_.insert(entries_.end(), one);
    if (one->subroute.empty()) {
      PageOf(id)[id & 255].store(one.get(), std::memory_order_release);
    } else {
      one->key = MakeSubrouteId(one->subroute, id);
      std::atomic<Slot*>& first = buckets_[BucketOf(one->key)];
      one->next = first.load();
      first = one.get();
      ++subroutes_by_id_[id];
    }
    if (one->limits.whole_subroute)
      ++shared_limits_.emplace(one->subroute, SharedLimits{one->limits}).first->second.handlers;
    if (!one->name.empty()) ++ids_by_name_[one->name][id];
  }
  return absl::OkStatus();
}

void HandlerTable::Pin(uint16_t handler, std::string_view subroute) {
  std::unique_lock lock(mutex_);
  if (const HandlerEntry* const entry = FindOn(handler, subroute)) SlotOf(*entry).pinned = true;
}

absl::StatusOr<HandlerTable::Shared> HandlerTable::Unlink(uint16_t handler,
                                                          std::string_view subroute,
                                                          Unused unused) {
  std::unique_lock lock(mutex_);
  const HandlerEntry* const entry = FindOn(handler, subroute);
  if (entry == nullptr) {
    const HandlerEntry missing{
        .id = HandlerId(handler), .subroute = std::string(subroute), .function = {}};
    return absl::NotFoundError(missing.Describe() + " is not registered");
  }
  Slot& slot = SlotOf(*entry);
  if (slot.pinned || slot.id.of_library()) {
    return absl::FailedPreconditionError(absl::StrCat(slot.Describe(),
                                                      " can't be removed: it belongs to ",
                                                      slot.pinned ? "a plugin" : "the library"));
  }
  if (subroute.empty()) {
    PageOf(handler)[handler & 255] = nullptr;
  } else {
    std::atomic<Slot*>* link = &buckets_[BucketOf(slot.key)];
    while (*link != &slot) link = &link->load()->next;
    *link = slot.next.load();
    if (--subroutes_by_id_[handler] == 0) subroutes_by_id_.erase(handler);
  }
  if (slot.limits.whole_subroute && --shared_limits_[slot.subroute].handlers == 0)
    shared_limits_.erase(slot.subroute);
  if (const auto ids = ids_by_name_.find(slot.name); ids != ids_by_name_.end()) {
    if (--ids->second[handler] == 0) ids->second.erase(handler);
    if (ids->second.empty()) ids_by_name_.erase(ids);
  }
  *slot.linked = std::move(unused);
  return Shared(std::exchange(slot.linked, nullptr), entry);
}

void HandlerTable::Erase(const HandlerEntry& entry) {
  decltype(HandlerEntry::function) dropped;  // destroyed without the lock
  std::unique_lock lock(mutex_);
  Slot& slot = SlotOf(entry);
  // The variant keeps its index, which the holders of shares may read.
  std::visit([&](auto& function) { dropped = std::exchange(function, nullptr); }, slot.function);
  entries_.erase(slot.place);
}

bool HandlerTable::ConflictsWithSharedLimits(const HandlerEntry& entry) const {
  if (!entry.limits.whole_subroute) return false;
  const auto found = shared_limits_.find(entry.subroute);
  return found != shared_limits_.end() &&
         (found->second.limits.max_concurrent != entry.limits.max_concurrent ||
          found->second.limits.max_queued != entry.limits.max_queued);
}

HandlerTable::Page& HandlerTable::PageOf(uint16_t id) {
  if (id < first_page_.size()) return first_page_;
  std::atomic<Page*>& page = pages_[id >> 8];
  if (page.load(std::memory_order_relaxed) == nullptr) {
    page.store(more_pages_.emplace_back(std::make_unique<Page>()).get(), std::memory_order_release);
  }
  return *page.load(std::memory_order_relaxed);
}

const HandlerEntry* HandlerTable::Find(uint16_t handler, const uint8_t* subroute) const {
  if (subroute == nullptr) {
    const Page* const page = pages_[handler >> 8].load(std::memory_order_acquire);
    return page == nullptr ? nullptr : (*page)[handler & 255].load(std::memory_order_acquire);
  }
  const SubrouteId id = SubrouteId::FromBytes(subroute);
  const Slot* found = buckets_[BucketOf(id)].load(std::memory_order_acquire);
  while (found != nullptr && found->key != id) found = found->next;
  return found;
}

const HandlerEntry* HandlerTable::FindOn(uint16_t handler, std::string_view subroute) const {
  if (subroute.empty()) return Find(handler, nullptr);
  return Find(handler, MakeSubrouteId(subroute, handler).bytes.data());
}

bool HandlerTable::NeedsSubroute(uint16_t handler) const {
  std::shared_lock lock(mutex_);
  return subroutes_by_id_.contains(handler) && Find(handler, nullptr) == nullptr;
}

std::vector<const HandlerEntry*> HandlerTable::FindByName(std::string_view name,
                                                          std::string_view subroute) const {
  std::map<uint16_t, size_t> ids;
  {
    std::shared_lock lock(mutex_);
    const auto found = ids_by_name_.find(absl::string_view(name.data(), name.size()));
    if (found != ids_by_name_.end()) ids = found->second;
  }
  std::vector<const HandlerEntry*> named;
  for (const auto& [id, subroutes] : ids) {
    // An id may have another name on each subroute.
    const HandlerEntry* const entry = FindOn(id, subroute);
    if (entry != nullptr && entry->name == name) named.push_back(entry);
  }
  return named;
}

std::vector<std::string> HandlerTable::Names() const {
  std::vector<std::string> names;
  std::shared_lock lock(mutex_);
  names.reserve(ids_by_name_.size());
  for (const auto& [name, ids] : ids_by_name_) names.push_back(name);
  return names;
}

std::vector<const HandlerEntry*> HandlerTable::All() const {
  std::vector<const HandlerEntry*> all;
  for (const Shared& entry : ShareAll()) all.push_back(entry.get());
  return all;
}

HandlerTable::Shared HandlerTable::Share(uint16_t handler, std::string_view subroute) const {
  std::shared_lock lock(mutex_);
  const HandlerEntry* const entry = FindOn(handler, subroute);
  return entry != nullptr ? entry->self.lock() : nullptr;
}

std::vector<HandlerTable::Shared> HandlerTable::ShareAll() const {
  std::vector<Shared> all;
  std::shared_lock lock(mutex_);
  for (const auto& entry : entries_) {
    if (entry->linked != nullptr) all.push_back(entry);
  }
  return all;
}

void HandlerTable::DropFunctions() {
  std::vector<decltype(HandlerEntry::function)> dropped;  // destroyed without the lock
  std::unique_lock lock(mutex_);
  dropped.reserve(entries_.size());
  for (const auto& entry : entries_) dropped.push_back(std::exchange(entry->function, {}));
}

}  // namespace grid
