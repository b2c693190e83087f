#include "grid/directory/internal/hosted_directory.h"

#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

#include "grid/base/clock.h"
#include "grid/base/host_url.h"
#include "grid/directory/directory.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/client/hosted_backend.h"
#include "grid/directory/internal/client/request_turns.h"
#include "grid/directory/internal/directory_backend.h"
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

absl::StatusOr<HostedDirectory> MakeElectedDirectory(Manager& manager,
                                                     ElectedDirectoryOptions options) {
  DirectoryOptions& common = options.directory;
  common.member = common.member.empty() ? manager.local() : NormalName(common.member);
  if (common.clock == nullptr) common.clock = RealClock();
  if (absl::Status status = common.Check(); !status.ok()) return status;
  const PeerAccess peers(manager);
  HostedDirectory hosted;
  std::shared_ptr<RegistryHost> own;
  std::weak_ptr<ElectionRounds> rounds;
  if (options.lists.has_value()) {
    if (common.process == nullptr) common.process = IdentifyProcess(common.member);
    // A member that is reached only as a guest must not count as silent before it was asked.
    MemberLinks links(peers, VoteFor(common.lease) / 5);
    auto server = DirectoryServer::Serve(
        manager,
        {.io = common.io,
         .lease = common.lease,
         .limits = options.limits,
         .clock = common.clock,
         .log = common.log},
        ElectionSetup{manager.local(), *std::move(options.lists), std::move(links), options.open,
                      *common.process, common.seed});
    if (!server.ok()) return server.status();
    hosted.server = *std::move(server);
    own = hosted.server->host();
    rounds = hosted.server->rounds();
  }
  auto connect = [peers, own, self = manager.local(), member = common.member,
                  &io = *common.io](const std::string& host) -> std::unique_ptr<DirectoryBackend> {
    if (own != nullptr && host == self) return std::make_unique<LocalBackend>(own, io, member);
    return MakeBackendOf([peers, host] { return peers.To(host); }, io);
  };
  auto following = std::make_unique<FollowingBackend>(
      *common.io, common.clock, std::move(options.voters), std::move(connect), [rounds] {
        if (const auto election = rounds.lock()) election->OnAdmitted();
      });
  auto paced = std::make_unique<PacedBackend>(std::move(following), common.clock,
                                              common.limits.max_requests);
  auto directory = MakeDirectory(std::move(common), std::move(paced));
  if (!directory.ok()) return directory.status();
  hosted.directory = *std::move(directory);
  return hosted;
}

}  // namespace grid::internal
