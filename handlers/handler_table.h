// HandlerTable: the registered handlers, by id and subroute.
//
// A Manager owns one; every connection looks handlers up in it. Lookups take no lock. Above 255, each
// range of 256 ids that is in use costs 2 KiB. A pointer to an entry stays valid until Erase, which
// must not be called while a lookup from before Unlink is in progress. A manager waits for its I/O
// threads in between, so its other threads must use Share and ShareAll.
#ifndef GRID_HANDLERS_HANDLER_TABLE_H_
#define GRID_HANDLERS_HANDLER_TABLE_H_

#include <array>
#include <atomic>
#include <list>
#include <map>
#include <memory>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "handlers/registrar.h"
#include "serialization/dictionary_ids.h"
#include "serialization/subroute_id.h"

namespace grid {

struct HandlerEntry {
  HandlerId id{0};
  std::string subroute = {};
  RunOn run_on = RunOn::kWorkerPool;       // kIoThread for coroutines and starters
  Priority priority = Priority::kDefault;  // of the answers
  uint32_t in_capacity = 0;                // streams only
  uint32_t out_capacity = 0;               // streams only
  StreamWindow window = {};                // streams only
  Compression compression = {};            // of what the handler sends
  bool read_pieces = false;                // streams only
  std::variant<SingleFunction, SingleCoroutine, SingleStarter, StreamFunction, StreamCoroutine,
               StreamStarter>
      function;
  HandlerTypes types = {};
  HandlerLimits limits = {};
  std::string name = {};  // `id` refers to it
  // Set by the table. A share in the first keeps the memory, and one in the second delays the removal.
  std::weak_ptr<const HandlerEntry> self = {};
  std::weak_ptr<void> use = {};
  bool has_calls = true;  // false: it stands for the work of RunOnWorker, and is in no table

  bool is_stream() const { return function.index() >= 3; }
  // Whether its calls pass the scheduler. Others start as soon as they arrive.
  bool is_scheduled() const {
    return run_on == RunOn::kWorkerPool || limits.max_concurrent != HandlerLimits::kUnlimited ||
           waits_only_for_its_line();
  }
  // Whether it is an ordered coroutine without a concurrency limit. Its calls need no worker to start.
  bool waits_only_for_its_line() const {
    return id.ordered() && std::holds_alternative<SingleCoroutine>(function) &&
           limits.max_concurrent == HandlerLimits::kUnlimited;
  }
  // "handler 9" or `handler 9 (disk.read) on subroute "a/b"`, for statuses and logs.
  std::string Describe() const;
};

class HandlerTable final : public Registrar {
 public:
  HandlerTable() { pages_[0] = &first_page_; }
  HandlerTable(const HandlerTable&) = delete;
  HandlerTable& operator=(const HandlerTable&) = delete;

  // Sets the dictionaries that registrations may name (Compression::dictionary); none at first.
  // Must be called before the first registration.
  void set_dictionaries(const DictionaryIds& dictionaries) { dictionaries_ = dictionaries; }

  absl::Status RegisterSingle(SingleSpec spec, SingleFunction function) override;
  absl::Status RegisterSingle(SingleSpec spec, SingleCoroutine function) override;
  absl::Status RegisterSingle(SingleSpec spec, SingleStarter function) override;
  absl::Status RegisterStream(StreamSpec spec, StreamFunction function) override;
  absl::Status RegisterStream(StreamSpec spec, StreamCoroutine function) override;
  absl::Status RegisterStream(StreamSpec spec, StreamStarter function) override;
  absl::Status RegisterAll(absl::FunctionRef<absl::Status(Registrar&)> add) override;

  // The handler of a message; nullptr when there is none. `subroute`: the 32 bytes of the message's
  // trailer, or nullptr. With a subroute the 32 bytes alone decide. Any thread.
  const HandlerEntry* Find(uint16_t handler, const uint8_t* subroute) const;
  // The same by the subroute's text, which is empty for none. Any thread.
  const HandlerEntry* FindOn(uint16_t handler, std::string_view subroute) const;
  // Whether the handler is registered on subroutes, but not without one. Any thread.
  bool NeedsSubroute(uint16_t handler) const;
  // The handlers of that name on the subroute. Any thread.
  std::vector<const HandlerEntry*> FindByName(std::string_view name,
                                              std::string_view subroute) const;
  // The names of all handlers. Any thread.
  std::vector<std::string> Names() const;
  // In the order of their registration. Any thread.
  std::vector<const HandlerEntry*> All() const;
  // Destroys the functions, and with them what they own. None may run, now or later.
  void DropFunctions();

  // As FindOn and All, with shares in the entries' memory.
  using Shared = std::shared_ptr<const HandlerEntry>;
  Shared Share(uint16_t handler, std::string_view subroute) const;
  std::vector<Shared> ShareAll() const;

  // Makes Unlink refuse the handler, if there is one.
  void Pin(uint16_t handler, std::string_view subroute);
  // Hides the handler from later lookups, and frees its id and subroute. Returns a share in
  // HandlerEntry::use. The last such share calls `unused`. Errors: as for Manager::Unregister.
  using Unused = absl::AnyInvocable<void(const HandlerEntry&)>;
  absl::StatusOr<Shared> Unlink(uint16_t handler, std::string_view subroute, Unused unused);
  // After that: destroys its function, and releases the entry.
  void Erase(const HandlerEntry& entry);

 private:
  // Handlers without a subroute, by the low byte of their id.
  using Page = std::array<std::atomic<const HandlerEntry*>, 256>;

  struct Slot : HandlerEntry {
    explicit Slot(const HandlerEntry& entry) : HandlerEntry(entry) { id = id.Named(name); }

    // With a subroute. Lists are read without a lock, so an unlinked slot keeps its `next`.
    SubrouteId key;
    std::atomic<Slot*> next{nullptr};
    std::list<std::shared_ptr<Slot>>::iterator place;  // in entries_
    std::shared_ptr<Unused> linked;                    // the table's share in `use`, until Unlink
    bool pinned = false;
  };
  struct SharedLimits {
    HandlerLimits limits;
    size_t handlers = 0;
  };
  static Slot& SlotOf(const HandlerEntry& entry) { return **static_cast<const Slot&>(entry).place; }
  static constexpr size_t kBuckets = 2048;
  // Behind the handler, an id has the bytes of a hash.
  static size_t BucketOf(const SubrouteId& id) {
    return (size_t{id.handler()} + id.bytes[2] + (size_t{id.bytes[3]} << 8)) % kBuckets;
  }

  // Adds an entry for each subroute, or, on an error, none at all.
  template <typename Spec>
  absl::Status Add(Spec spec, RunOn run_on, decltype(HandlerEntry::function) function);
  absl::Status AddEntries(HandlerEntry entry, std::vector<std::string> subroutes);
  absl::Status Insert(const std::vector<std::shared_ptr<Slot>>& added);
  // With mutex_ held.
  bool ConflictsWithSharedLimits(const HandlerEntry& entry) const;
  Page& PageOf(uint16_t id);

  Page first_page_{};
  std::array<std::atomic<Page*>, 256> pages_{};  // by the id's high byte; null: none yet
  std::array<std::atomic<Slot*>, kBuckets> buckets_{};
  DictionaryIds dictionaries_;

  mutable std::shared_mutex mutex_;
  // Guarded by mutex_, which also guards writes to buckets_, to pages_ and to the pages themselves.
  std::vector<std::unique_ptr<Page>> more_pages_;
  absl::flat_hash_map<std::string, SharedLimits> shared_limits_;  // by subroute
  // With the number of their subroutes.
  absl::flat_hash_map<std::string, std::map<uint16_t, size_t>> ids_by_name_;
  std::map<uint16_t, size_t> subroutes_by_id_;  // their number
  std::list<std::shared_ptr<Slot>> entries_;
};

}  // namespace grid

#endif  // GRID_HANDLERS_HANDLER_TABLE_H_
