#include "grid/directory/hosted_directory.h"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "grid/base/clock.h"
#include "grid/base/host_url.h"
#include "grid/directory/directory.h"
#include "grid/directory/directory_backend.h"
#include "grid/directory/directory_client.h"
#include "grid/directory/internal/client/hosted_backend.h"
#include "grid/directory/internal/client/request_turns.h"
#include "grid/directory/internal/election/elected_directory.h"
#include "grid/directory/internal/election/election_rounds.h"
#include "grid/directory/internal/election/following_backend.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/directory/internal/process_lock.h"
#include "grid/directory/internal/server/local_backend.h"

namespace grid::internal {
namespace {

// Limits new registrations, updates, releases and lookups to `most` in flight, so that a burst does not
// cost the lease. Renewals and re-registrations do not wait: without them names are lost.
class PacedBackend final : public DirectoryBackend {
 public:
  PacedBackend(std::unique_ptr<DirectoryBackend> table, std::shared_ptr<Clock> clock, size_t most)
      : clock_(std::move(clock)), turns_(*clock_, most), table_(std::move(table)) {}

  void Register(RegisterCall call, Duration limit, Done<Entry> done) override {
    turns_.Run(*table_, &DirectoryBackend::Register, std::move(call), limit, std::move(done));
  }
  void Update(UpdateCall call, Duration limit, StatusDone done) override {
    turns_.Run(*table_, &DirectoryBackend::Update, std::move(call), limit, std::move(done));
  }
  void Deregister(DeregisterCall call, Duration limit, StatusDone done) override {
    // It never misses its turn, or a later Register of the same name would pass it.
    turns_.Run(Duration::max(), std::move(done),
               [this, call = std::move(call), limit](Duration, StatusDone answered) mutable {
                 table_->Deregister(std::move(call), limit, std::move(answered));
               });
  }
  void Resolve(Selector selector, Duration limit, Done<std::vector<Entry>> done) override {
    turns_.Run(*table_, &DirectoryBackend::Resolve, std::move(selector), limit, std::move(done));
  }

  void Renew(LeaseCall call, Duration limit, Done<LeaseGrant> done) override {
    table_->Renew(std::move(call), limit, std::move(done));
  }
  void Reregister(std::vector<RegisterCall> calls, Duration limit,
                  Done<std::vector<absl::Status>> done) override {
    table_->Reregister(std::move(calls), limit, std::move(done));
  }
  void OnFound(absl::AnyInvocable<void()> found) override { table_->OnFound(std::move(found)); }
  void End(LeaseCall call, Duration limit, StatusDone done) override {
    table_->End(std::move(call), limit, std::move(done));
  }
  void Flush(Duration limit, Done<uint64_t> done) override {
    table_->Flush(limit, std::move(done));
  }
  std::unique_ptr<Subscription> Subscribe(const Selector& selector,
                                          SubscriptionSink& sink) override {
    return table_->Subscribe(selector, sink);
  }
  std::optional<size_t> WatchesBeforeFeeds() const override {
    return internal::kHostedWatchesBeforeFeeds;
  }
  bool IsHosted() const override { return true; }
  bool complete() const override { return table_->complete(); }
  bool has_followers() const override { return table_->has_followers(); }
  void Confirm(const std::vector<Name>& names, Duration limit,
               Done<std::vector<std::string>> done) override {
    table_->Confirm(names, limit, std::move(done));
  }
  void AddStats(DirectoryStats& stats) const override {
    table_->AddStats(stats);
    stats.request_limit += turns_.missed();
  }
  void Close() override { table_->Close(); }

 private:
  const std::shared_ptr<Clock> clock_;
  RequestTurns turns_;
  const std::unique_ptr<DirectoryBackend> table_;
};

}  // namespace
}  // namespace grid::internal

namespace grid {
namespace {

using internal::FollowingBackend;
using internal::PeerAccess;

absl::Status CompleteOptions(const Manager& manager, DirectoryOptions& options) {
  options.member = options.member.empty() ? manager.local() : NormalName(options.member);
  if (options.clock == nullptr) options.clock = RealClock();
  return options.Check();
}

DirectoryServerOptions ServerOptions(const DirectoryOptions& options, RegistryLimits limits) {
  return {.io = options.io,
          .lease = options.lease,
          .limits = limits,
          .clock = options.clock,
          .log = options.log};
}

std::unique_ptr<DirectoryBackend> BackendOfPeer(const PeerAccess& peers, const std::string& host,
                                                asio::io_context& io) {
  return internal::MakeBackendOf([peers, host] { return peers.To(host); }, io);
}

absl::StatusOr<HostedDirectory> WithDirectory(HostedDirectory hosted, DirectoryOptions options,
                                              std::unique_ptr<DirectoryBackend> backend) {
  backend = std::make_unique<internal::PacedBackend>(std::move(backend), options.clock,
                                                     options.limits.max_requests);
  auto directory = MakeDirectory(std::move(options), std::move(backend));
  if (!directory.ok()) return directory.status();
  hosted.directory = *std::move(directory);
  return hosted;
}

// Hosting::kFirst.
absl::StatusOr<HostedDirectory> MakeFixedDirectory(Manager& manager,
                                                   const std::vector<std::string>& members,
                                                   DirectoryOptions options,
                                                   RegistryLimits limits) {
  if (absl::Status status = CompleteOptions(manager, options); !status.ok()) return status;
  HostedDirectory hosted;
  hosted.keepers = {members.front()};
  if (members.front() != manager.local()) {
    auto backend = MakeHostedBackend(manager.Connection(members.front()), *options.io);
    return WithDirectory(std::move(hosted), std::move(options), std::move(backend));
  }
  DirectoryServerOptions serving = ServerOptions(options, limits);
  serving.members = members;
  auto server = DirectoryServer::Serve(manager, std::move(serving));
  if (!server.ok()) return server.status();
  hosted.server = *std::move(server);
  auto backend = hosted.server->Backend(*options.io, options.member);
  return WithDirectory(std::move(hosted), std::move(options), std::move(backend));
}

}  // namespace

absl::StatusOr<HostedDirectory> internal::MakeElectedDirectory(Manager& manager,
                                                               ElectedDirectoryOptions options) {
  DirectoryOptions& directory = options.directory;
  if (absl::Status status = CompleteOptions(manager, directory); !status.ok()) return status;
  const PeerAccess peers(manager);
  HostedDirectory hosted;
  std::shared_ptr<RegistryHost> own;
  std::weak_ptr<ElectionRounds> rounds;
  if (options.lists.has_value()) {
    if (directory.process == nullptr) directory.process = IdentifyProcess(directory.member);
    // A member that is reached only as a guest must not count as silent before it was asked.
    MemberLinks links(peers, VoteFor(directory.lease) / 5);
    auto server = DirectoryServerAccess::Serve(
        manager, ServerOptions(directory, options.limits),
        ElectionSetup{manager.local(), *std::move(options.lists), std::move(links), options.open,
                      *directory.process, directory.seed});
    if (!server.ok()) return server.status();
    hosted.server = *std::move(server);
    own = DirectoryServerAccess::Host(*hosted.server);
    rounds = DirectoryServerAccess::Rounds(*hosted.server);
  }
  auto connect = [peers, own, self = manager.local(), member = directory.member,
                  &io =
                      *directory.io](const std::string& host) -> std::unique_ptr<DirectoryBackend> {
    if (own != nullptr && host == self) return std::make_unique<LocalBackend>(own, io, member);
    return BackendOfPeer(peers, host, io);
  };
  auto backend = std::make_unique<FollowingBackend>(
      *directory.io, directory.clock, std::move(options.voters), std::move(connect), [rounds] {
        if (const auto election = rounds.lock()) election->OnAdmitted();
      });
  return WithDirectory(std::move(hosted), std::move(directory), std::move(backend));
}

std::unique_ptr<DirectoryBackend> MakeHostedBackend(Connection server, asio::io_context& io) {
  return internal::MakeBackendOf([server = std::move(server)] { return server; }, io);
}

std::unique_ptr<DirectoryBackend> MakeHostedBackend(Manager& manager, const std::string& host,
                                                    asio::io_context& io) {
  const PeerAccess peers(manager);
  const std::string first = NormalName(host);
  return std::make_unique<FollowingBackend>(
      io, peers.clock(), [first] { return std::vector{first}; },
      [peers, first, &io](const std::string& leader) {
        // If that fails, so do the calls.
        if (leader != first) peers.AddPeer(leader).IgnoreError();
        return BackendOfPeer(peers, leader, io);
      });
}

absl::StatusOr<HostedDirectory> MakeHostedDirectory(Manager& manager,
                                                    const std::vector<std::string>& hosts,
                                                    DirectoryOptions options, RegistryLimits limits,
                                                    Hosting hosting) {
  if (hosts.empty()) return absl::InvalidArgumentError("hosts: empty; the first one serves");
  std::vector<std::string> members;
  for (const std::string& host : hosts) members.push_back(NormalName(host));
  if (hosting == Hosting::kFirst) {
    return MakeFixedDirectory(manager, members, std::move(options), limits);
  }
  const std::vector<std::string> voters = internal::DefaultVoters(members);
  internal::ElectedDirectoryOptions elected{
      .directory = std::move(options), .limits = limits, .voters = [voters] { return voters; }};
  if (std::find(voters.begin(), voters.end(), manager.local()) != voters.end()) {
    elected.lists = {.voters = voters, .members = members};
  }
  absl::StatusOr<HostedDirectory> hosted =
      internal::MakeElectedDirectory(manager, std::move(elected));
  if (hosted.ok()) {
    hosted->needs_majority = voters.size() > 1;
    hosted->keepers = voters;
  }
  return hosted;
}

}  // namespace grid
