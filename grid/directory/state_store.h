// StateStore: stores the state of a name's holder, such as an actor, for the next holder. The epoch
// of the registration is a fencing token: a holder that has lost the name without noticing can't
// overwrite the state of a later holder.
//
//   std::shared_ptr<StateStore> store = *MakeFolderStateStore("/var/lib/shop/state");
//   absl::StatusOr<std::optional<std::string>> state = co_await store->Load(name, epoch);   // first
//   absl::Status saved = co_await store->Save(name, epoch, "17");     // before responding
//
// An actor finds its name and epoch in ActorContext::name and ActorContext::epoch. Load and Save
// fail with kFailedPrecondition once a holder with a greater epoch has called Load. The caller must
// then stop, and send no response that depends on the state. After kUnavailable or
// kDeadlineExceeded it is unknown whether a Save took effect, and the Save may be repeated.
//
// In the library's stores, the operations on one name take effect in the order in which they were
// started on one store object. A Save that has failed never overwrites a later one.
//
// After a move to another directory, or after clocks were corrected, the store may have seen greater
// epochs than the directory issues. The error of Load therefore carries the store's epoch (FenceOf).
// If an actor's OnStart returns that error, the actor system lifts the directory's epochs above it
// and starts the actor again.
//
// Any thread. Completions run on their associated executor, otherwise on a thread of the store.
#ifndef GRID_GRID_DIRECTORY_STATE_STORE_H_
#define GRID_GRID_DIRECTORY_STATE_STORE_H_

#include <boost/asio/use_awaitable.hpp>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/name.h"
#include "handlers/completion.h"

namespace grid {

namespace asio = boost::asio;

class StateStore {
 public:
  using Loaded = absl::StatusOr<std::optional<std::string>>;
  // The maximum size of one state. A larger state gives kResourceExhausted.
  static constexpr size_t kMaxBytes = size_t{64} << 20;

  virtual ~StateStore() = default;

  // Completes with the state that was saved last, or nullopt if there is none. Holders with smaller
  // epochs are fenced off from then on.
  template <typename Token = asio::use_awaitable_t<>>
  auto Load(Name name, uint64_t epoch, Token&& token = Token()) {
    return internal::Initiate<Token, Loaded>(token, &StateStore::StartLoad, this, std::move(name),
                                             epoch);
  }
  // Completes with OK once the state is stored. It then survives this process, if the store is
  // persistent.
  template <typename Token = asio::use_awaitable_t<>>
  auto Save(Name name, uint64_t epoch, std::string state, Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &StateStore::StartSave, this,
                                                   std::move(name), epoch, std::move(state));
  }
  // Like a Save of "no state": the next Load gives nullopt. A small record with the epoch stays, so
  // earlier holders remain fenced off. kUnimplemented if the store does not override StartErase.
  // The record is one key with a value of under 40 bytes in etcd, or one file and two folders. etcd keeps
  // the erased state in its history until it compacts.
  template <typename Token = asio::use_awaitable_t<>>
  auto Erase(Name name, uint64_t epoch, Token&& token = Token()) {
    return internal::Initiate<Token, absl::Status>(token, &StateStore::StartErase, this,
                                                   std::move(name), epoch);
  }

  virtual void StartLoad(Name name, uint64_t epoch, Completion<Loaded> completion) = 0;
  virtual void StartSave(Name name, uint64_t epoch, std::string state,
                         Completion<absl::Status> completion) = 0;
  virtual void StartErase(Name name, uint64_t epoch, Completion<absl::Status> completion);
};

// Returns `status` with the epoch that has fenced its caller off. A StateStore of your own should
// return this from Load, and not from Save.
absl::Status WithFence(absl::Status status, uint64_t epoch);
std::optional<uint64_t> FenceOf(const absl::Status& status);

// In the memory of this process, for tests.
std::shared_ptr<StateStore> MakeMemoryStateStore();
// In files below `folder`, which is made if it does not exist. Several processes may share it, also
// over a network file system with an atomic rename and without cached folder listings. No lock is
// held, so a process that hangs blocks no other. Each Save waits for the disk. An error names the file.
// States wait for as long as the disk takes, up to the size of the machine's memory or 4 GiB, whichever
// is more. Further ones give kResourceExhausted.
//
// In an isolated actor's process, a folder that its member has open must be that very folder: nothing is
// made, and loads and saves fail with kUnavailable while the path leads to another.
//
// The stores of one folder share four threads. "alice" and "Alice" have separate states even if the folder
// ignores letter case. The later spelling then uses a subfolder, which is not found after a move to a file
// system that tells case apart.
//
// The folder gets a random id in its file !id, unless it has one or is read-only. Overwriting that file
// makes it another folder. Loads and saves fail with kUnavailable while the path leads to another folder
// than the one that was opened. Only a store that is refused, or still empty and unused, takes the new
// folder. That folder must have an id, or be the root of another file system. The start of an isolated
// actor counts as a use, and such an actor needs a restart after a refusal.
//
// Before its first load, a member compares the id with those of the other members. The cluster's folder is
// the one with the most states, counted up to 100, and among equals the oldest member's. Any other folder
// gives kUnavailable until the right one is mounted, even if the other members stop.
// NodeOptions::may_differ turns that off.
//   - A member judges only by those that have a kind in common with it. One without kinds judges by the
//     others without kinds.
//   - A member that began alone with an empty folder refuses it once a member with more states joins, even
//     if those are stale. It then needs a restart. Isolated actors may still use the empty folder.
//   - A folder that several members use stays in use. If a member joins with more states in another folder,
//     both serve, and `gridctl status` reports that.
//   - If !id is deleted while members start and stop, all may refuse the folder until one restarts.
//   - Only the first 8 folders of a process are compared, with paths of up to 255 bytes.
//
// A member reads the id again every few seconds, and logs a change. No call, save or stop waits for that
// read. If a FUSE daemon never responds to it, the kernel keeps the ended process until the mount is
// aborted.
absl::StatusOr<std::shared_ptr<StateStore>> MakeFolderStateStore(const std::string& folder);

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_STATE_STORE_H_
