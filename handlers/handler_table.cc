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
  if (!entry.id.valid()) {
    return absl::InvalidArgumentError(
        absl::StrCat(entry.Describe(), ": the handler id must be 1 to ", HandlerId::kMax));
  }
  if (entry.subroute.size() > Registrar::kMaxSubroute) {
    return absl::InvalidArgumentError(absl::StrCat(entry.Describe(), ": the subroute has ",
                                                   entry.subroute.size(), " bytes, more than ",
                                                   Registrar::kMaxSubroute));
  }
  if (!HasFunction(entry)) {
    return absl::InvalidArgumentError(absl::StrCat(entry.Describe(), ": the function is empty"));
  }
  if (entry.is_stream() && entry.id.ordered()) {
    return absl::InvalidArgumentError(
        absl::StrCat(entry.Describe(), ": Ordered() applies to requests, not to streams"));
  }
  if (entry.is_stream() && entry.out_capacity == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(entry.Describe(), ": out_capacity must be at least 1"));
  }
  if (entry.is_stream() && (entry.window.messages == 0 || entry.window.bytes == 0)) {
    return absl::InvalidArgumentError(
        absl::StrCat(entry.Describe(), ": the window must hold a message and a byte"));
  }
  if (entry.limits.max_concurrent == 0) {
    return absl::InvalidArgumentError(
        absl::StrCat(entry.Describe(), ": limits.max_concurrent must be at least 1"));
  }
  if (const uint32_t id = entry.compression.dictionary; id != 0 && !dictionaries.contains(id)) {
    return absl::InvalidArgumentError(absl::StrCat(entry.Describe(), ": there is no dictionary ",
                                                   id, " among ManagerOptions::dictionaries"));
  }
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
  std::vector<std::unique_ptr<HandlerEntry>> added;
  for (std::string& subroute : subroutes) {
    entry.subroute = std::move(subroute);
    if (absl::Status valid = Validate(entry, dictionaries_); !valid.ok()) return valid;
    added.push_back(std::make_unique<HandlerEntry>(entry));
    added.back()->id = entry.id.Named(added.back()->name);
  }

  std::unique_lock lock(mutex_);
  for (const auto& one : added) {
    if (FindOn(one->id.value(), one->subroute) != nullptr) {
      return absl::AlreadyExistsError(absl::StrCat(one->Describe(), " is registered already"));
    }
    if (ConflictsWithSharedLimits(*one)) {
      return absl::InvalidArgumentError(absl::StrCat(
          one->Describe(), ": another handler has set different limits for the whole subroute"));
    }
  }
  for (auto& one : added) {
    const uint16_t id = one->id.value();
    if (one->subroute.empty()) {
      PageOf(id)[id & 255].store(one.get(), std::memory_order_release);
    } else {
      const SubrouteId subroute = MakeSubrouteId(one->subroute, id);
      std::atomic<const Subrouted*>& first = buckets_[BucketOf(subroute)];
      first = &subrouted_.emplace_back(Subrouted{subroute, one.get(), first});
    }
    if (one->limits.whole_subroute) shared_limits_.emplace(one->subroute, one->limits);
    entries_.push_back(std::move(one));
  }
  if (!entry.name.empty()) {
    std::vector<uint16_t>& ids = ids_by_name_[entry.name];
    if (std::count(ids.begin(), ids.end(), entry.id.value()) == 0) ids.push_back(entry.id.value());
  }
  return absl::OkStatus();
}

bool HandlerTable::ConflictsWithSharedLimits(const HandlerEntry& entry) const {
  if (!entry.limits.whole_subroute) return false;
  const auto found = shared_limits_.find(entry.subroute);
  return found != shared_limits_.end() &&
         (found->second.max_concurrent != entry.limits.max_concurrent ||
          found->second.max_queued != entry.limits.max_queued);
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
  const Subrouted* found = buckets_[BucketOf(id)].load(std::memory_order_acquire);
  while (found != nullptr && found->id != id) found = found->next;
  return found == nullptr ? nullptr : found->entry;
}

const HandlerEntry* HandlerTable::FindOn(uint16_t handler, std::string_view subroute) const {
  if (subroute.empty()) return Find(handler, nullptr);
  return Find(handler, MakeSubrouteId(subroute, handler).bytes.data());
}

std::vector<const HandlerEntry*> HandlerTable::FindByName(std::string_view name,
                                                          std::string_view subroute) const {
  std::vector<uint16_t> ids;
  {
    std::shared_lock lock(mutex_);
    const auto found = ids_by_name_.find(absl::string_view(name.data(), name.size()));
    if (found != ids_by_name_.end()) ids = found->second;
  }
  std::vector<const HandlerEntry*> named;
  for (const uint16_t id : ids) {
    // An id may have another name on each subroute.
    const HandlerEntry* const entry = FindOn(id, subroute);
    if (entry != nullptr && entry->name == name) named.push_back(entry);
  }
  return named;
}

std::vector<const HandlerEntry*> HandlerTable::All() const {
  std::vector<const HandlerEntry*> all;
  std::shared_lock lock(mutex_);
  all.reserve(entries_.size());
  for (const auto& entry : entries_) all.push_back(entry.get());
  return all;
}

void HandlerTable::DropFunctions() {
  std::vector<decltype(HandlerEntry::function)> dropped;  // destroyed without the lock
  std::unique_lock lock(mutex_);
  dropped.reserve(entries_.size());
  for (const auto& entry : entries_) dropped.push_back(std::exchange(entry->function, {}));
}

}  // namespace grid
