// DirectoryServer: the member that keeps the table of a hosted directory, in memory.
//
// It serves the table to its peers by the handlers 224 to 230, 237 and 253, and to its own process by Backend.
// One member does this for the whole cluster. With an election, another takes over when
// that one is lost. After a restart or a move the holders claim their registrations; until all have
// done so, or a lease has passed, no other name is given out.
// Any thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_SERVER_DIRECTORY_SERVER_H_
#define GRID_GRID_DIRECTORY_INTERNAL_SERVER_DIRECTORY_SERVER_H_

#include <boost/asio/io_context.hpp>
#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/log.h"
#include "grid/directory/internal/directory_backend.h"
#include "grid/directory/internal/election/election.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/directory/internal/server/registry.h"
#include "handlers/registrar.h"

namespace grid {

namespace internal {
class IoGate;
struct OpenWatches;
class RegistryHost;
class ElectionRounds;

// What a DirectoryServer needs besides its options to take part in an election.
struct ElectionSetup {
  std::string self;
  MemberLists lists;
  MemberLinks links;
  // Members may join that are in no list, so the lists don't tell a new leader whom to wait for.
  bool open = false;
  ProcessId process = {};
  uint64_t seed = 0;  // of the random incarnation; 0: chosen by the system
};
}  // namespace internal

struct DirectoryServerOptions {
  // Runs the timer and serves the watches; see DirectoryOptions::io. Required.
  boost::asio::io_context* io = nullptr;
  std::chrono::milliseconds lease{15'000};  // granted to every member
  // All members that may register, the serving one included. After each start, the first included,
  // new names are given out once all of them have connected and claimed their names, or after a
  // lease. Empty: always after a lease.
  std::vector<std::string> members = {};
  // Only this process may register names. Other members may only watch (kPermissionDenied for the
  // rest); clients keep their usual rights.
  bool one_member = false;
  RegistryLimits limits = {};
  std::shared_ptr<Clock> clock = nullptr;  // null: the real one
  std::shared_ptr<LogSink> log = nullptr;  // null: DefaultLog
};

class DirectoryServer {
 public:
  // Without an `election` this process always leads.
  // Registers the handlers. kInvalidArgument names the option; kAlreadyExists when `registrar` has
  // one already. The server may be destroyed before the registrar: calls then fail with
  // kUnavailable, watches end, and no other thread uses `io` any more.
  static absl::StatusOr<std::unique_ptr<DirectoryServer>> Serve(
      Registrar& registrar, DirectoryServerOptions options,
      std::optional<internal::ElectionSetup> election = std::nullopt);
  ~DirectoryServer();
  DirectoryServer(const DirectoryServer&) = delete;
  DirectoryServer& operator=(const DirectoryServer&) = delete;

  // For the Directory of the serving member itself; `io` is that Directory's thread.
  std::unique_ptr<DirectoryBackend> Backend(boost::asio::io_context& io, std::string member);

  RegistryStats Stats() const;
  size_t ServedWatches() const;  // on the thread of `io`
  const std::shared_ptr<internal::RegistryHost>& host() const { return host_; }
  const std::shared_ptr<internal::ElectionRounds>& rounds() const { return rounds_; }

  // For a process that ends, once it has given its names back: another of the hosts takes over at
  // once. `done` is called on the thread of `io`, after a second at most.
  void Leave(absl::AnyInvocable<void()> done);

 private:
  DirectoryServer(boost::asio::io_context& io, std::shared_ptr<internal::RegistryHost> host);

  boost::asio::io_context& io_;
  const std::shared_ptr<internal::RegistryHost> host_;
  const std::shared_ptr<internal::IoGate> gate_;
  const std::shared_ptr<internal::OpenWatches> open_;
  std::shared_ptr<internal::ElectionRounds> rounds_;  // null: there is no election
};

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_INTERNAL_SERVER_DIRECTORY_SERVER_H_
