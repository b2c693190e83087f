#include "tools/gridctl/cluster_client.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <boost/asio/use_future.hpp>
#include <cstdint>
#include <cstdlib>
#include <future>
#include <thread>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/functional/function_ref.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/supervise/hosted_kinds.h"
#include "grid/base/log.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/client/hosted_backend.h"
#include "grid/directory/internal/election/following_backend.h"
#include "grid/directory/internal/peer_access.h"
#include "grid/membership/gossip_membership.h"
#include "grid/membership/internal/directory_member.h"
#include "grid/node/options/directory_choice.h"
#include "grid/node/options/manager_options.h"
#include "grid/runtime/manager/manager_core.h"

namespace grid::tools {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::milliseconds kReach{3'000};

// Polls `holds` with pauses that double up to 20 ms, because it usually holds after a round trip.
void PollUntil(std::chrono::milliseconds timeout, absl::FunctionRef<bool()> holds) {
  const auto end = std::chrono::steady_clock::now() + std::min(timeout, kReach);
  for (std::chrono::microseconds pause{100}; !holds() && std::chrono::steady_clock::now() < end;
       pause = std::min<std::chrono::microseconds>(2 * pause, std::chrono::milliseconds(20)))
    std::this_thread::sleep_for(pause);
}

// Whether the view is as recent as a member's registration. Gossip may lag behind a start or a drain.
bool IsAsRecent(const MembershipView& view, const Entry& registration) {
  const Member* const member = view.Find(registration.member);
  if (member == nullptr || member->state == MemberState::kJoining) return false;
  const auto stated = registration.attributes.find(internal::kGossipIncarnation);
  uint64_t incarnation = 0;
  if (stated != registration.attributes.end() && absl::SimpleAtoi(stated->second, &incarnation) &&
      member->incarnation < incarnation)
    return false;
  return member->state != MemberState::kUp ||
         absl::c_all_of(std::array{Member::kDraining, Member::kKinds}, [&](const char* key) {
           const auto listed = registration.attributes.find(key);
           return listed == registration.attributes.end() ||
                  listed->second == member->Attribute(key);
         });
}

bool AnyKindPlacesByLoad(const MembershipView& view) {
  for (const Member& member : view.members) {
    for (const std::string_view kind : member.Kinds()) {
      const absl::StatusOr<Path> path = Path::Parse(kind);
      if (path.ok() && internal::PlacementOf(view, *path).mode() == Placement::Mode::kLeast)
        return true;
    }
  }
  return false;
}

absl::Status CheckClusterFlags(const ClientFlags& flags, ClientUse use) {
  const bool etcd = internal::IsEtcd(flags.node);
  if (!etcd && !flags.node.directory.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--directory ", flags.node.directory,
        ": not etcd://HOST:PORT,... or etcds://HOST:PORT,...; to query a node, use --remote"));
  }
  if (etcd != flags.remote.empty()) {
    return absl::InvalidArgumentError(
        "no directory given: pass --remote with a node, or --directory with etcd");
  }
  // Its session would replace that of the member with this name.
  if (use == ClientUse::kPatrol && !flags.member && flags.node.local.contains("://"))
    return absl::InvalidArgumentError("--local: a URL names a member and requires --member");
  return absl::OkStatus();
}

// Opens a directory apart from the node's. It connects only to etcd, or to the remote and the leader.
// `client` may be null with etcd.
absl::StatusOr<std::unique_ptr<Directory>> OpenOwnDirectory(Client* client,
                                                            internal::DirectoryChoice choice,
                                                            DirectoryOptions options) {
  options.member = client != nullptr ? client->manager().local() : "gridctl";
  if (client == nullptr || client->remote().empty())
    return MakeEtcdDirectory(std::move(choice.etcd), std::move(options));
  const internal::PeerAccess peers(client->manager());
  auto backend = std::make_unique<internal::FollowingBackend>(
      *options.io, peers.clock(), [remote = client->remote()] { return std::vector{remote}; },
      [peers, &manager = client->manager(), &io = *options.io](const std::string& host) {
        // It may be a peer already. Otherwise the calls fail.
        internal::CoreAccess::Of(manager)->AddLearnedPeer(host).IgnoreError();
        return internal::MakeBackendOf([peers, host] { return peers.To(host); }, io);
      });
  return MakeDirectory(std::move(options), std::move(backend));
}

}  // namespace

void AddClusterFlags(CLI::App& command, ClientFlags* flags) {
  AddClientFlags(command, flags);
  command.get_option("--remote")->required(false);
  flags->node.directory.clear();
  admin::AddNodeFlags(command, NodeOption::Subject::kNames, &flags->node);
  command.get_option("--directory")
      ->description(
          "etcd://HOST:PORT[,HOST:PORT]..., or etcds:// for TLS: query etcd instead of a node");
}

absl::StatusOr<Selector> SelectorOf(const std::string& path) {
  if (path.empty()) return Selector::Under(Path::Root());
  absl::StatusOr<Path> parsed = Path::Parse(path);
  if (!parsed.ok()) return parsed.status();
  return Selector::Under(*std::move(parsed));
}

absl::StatusOr<std::unique_ptr<ClusterClient>> ClusterClient::Connect(const ClientFlags& flags,
                                                                      ClientUse use) {
  std::unique_ptr<ClusterClient> made(new ClusterClient);
  const absl::Status status = made->Open(flags, use);
  if (status.ok()) return made;
  // Otherwise the shell's node would repeat a denied request for ever.
  if (made->client_ != nullptr) Client::EndKept();
  return status;
}

absl::Status ClusterClient::Open(ClientFlags flags, ClientUse use) {
  const bool etcd = internal::IsEtcd(flags.node);
  // Ignore the environment's --remote, which is meant for the commands that need one.
  const char* usual = std::getenv("GRIDCTL_REMOTE");
  if (etcd && usual != nullptr && flags.remote == usual) flags.remote.clear();
  if (absl::Status status = CheckClusterFlags(flags, use); !status.ok()) return status;
  if (!etcd) flags.node.directory = NodeOptions().directory;
  absl::StatusOr<internal::DirectoryChoice> choice = internal::ChooseDirectory(flags.node);
  if (!choice.ok()) return admin::NameFlags(choice.status());
  timeout_ = admin::DurationOr(flags.timeout_text, kDefaultTimeout);
  remote_ = flags.remote;

  // For names alone, don't enter the cluster: the node would dial every member, and would need the
  // right to list them.
  const bool only_names = use == ClientUse::kNames;
  if (!only_names || !etcd) {
    auto client = Client::Make(flags, only_names ? ClientUse::kCalls : use);
    if (!client.ok()) return client.status();
    client_ = *std::move(client);
    if (absl::Status status = client_->Start(timeout_); !status.ok()) return status;
  }
  if (only_names) {
    thread_.emplace();
  } else {
    client_->EnterCluster();
  }
  // A client Node holds no names, so a supervisor's locks also need a directory of their own.
  if (use != ClientUse::kActors) {
    auto own = OpenOwnDirectory(client_.get(), *std::move(choice),
                                {.io = &io(), .client = only_names, .log = LogOf(flags)});
    if (!own.ok()) return admin::NameFlags(internal::InNodeOptions(own.status()));
    own_directory_ = *std::move(own);
  }
  const absl::Status ready = directory().WaitReady(timeout_, asio::use_future).get();
  if (!ready.ok()) return Explain(ready);
  return only_names ? absl::OkStatus() : AwaitView();
}

ClusterClient::~ClusterClient() {
  if (own_directory_ != nullptr) own_directory_->Stop(asio::use_future).get().IgnoreError();
}

absl::Status ClusterClient::AwaitView() {
  const absl::StatusOr<Resolution> listed = Lookup(*SelectorOf("sys/member"));
  if (!listed.ok()) return listed.status();
  PollUntil(timeout_, [&] {
    const std::shared_ptr<const MembershipView> view = node().members().View();
    return view->number != 0 && absl::c_all_of(listed->entries, [&](const Entry& entry) {
             return entry.holding == Holding::kShared || entry.member == node().name() ||
                    IsAsRecent(*view, entry);
           });
  });
  return absl::OkStatus();
}

absl::StatusOr<Resolution> ClusterClient::Lookup(const Selector& selector) {
  absl::StatusOr<Resolution> found =
      directory().Resolve(selector, timeout_, asio::use_future).get();
  if (!found.ok()) return Explain(found.status());
  if (found->stale) return Explain(absl::DeadlineExceededError("can't reach the directory"));
  return found;
}

absl::StatusOr<std::vector<Entry>> ClusterClient::Resolve(const Selector& selector) {
  const auto end = std::chrono::steady_clock::now() + timeout_;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(100))) {
    absl::StatusOr<Resolution> found = Lookup(selector);
    if (!found.ok()) return found.status();
    if (found->complete || !found->entries.empty()) return std::move(found->entries);
    if (std::chrono::steady_clock::now() >= end) {
      return Explain(
          absl::DeadlineExceededError("no actor matches " + selector.ToString() +
                                      " yet: members are still re-registering their names"));
    }
  }
}

void ClusterClient::AwaitMember(const std::string& name) {
  PollUntil(timeout_, [&] {
    const std::shared_ptr<const MembershipView> view = node().members().View();
    const Member* const member = view->Find(name);
    return member != nullptr && member->state != MemberState::kJoining;
  });
}

void ClusterClient::AwaitLoads(const std::optional<Placement>& placement) {
  Membership& members = node().members();
  if (placement.has_value() ? placement->mode() != Placement::Mode::kLeast
                            : !AnyKindPlacesByLoad(*members.View()))
    return;
  PollUntil(timeout_, [&] {
    node().gossip().HastenRound();  // a new client needs several rounds to hear all loads
    const auto loads = members.Metric("actors");
    const std::shared_ptr<const MembershipView> view = members.View();
    return absl::c_all_of(view->members, [&](const Member& member) {
      return member.state != MemberState::kUp || loads.contains(member.name);
    });
  });
}

void ClusterClient::Reach(const std::set<std::string>& members) {
  std::vector<std::future<absl::Status>> waiting;
  waiting.reserve(members.size());
  for (const std::string& member : members) {
    waiting.push_back(node().manager().Connection(member).WaitConnected(std::min(timeout_, kReach),
                                                                        asio::use_future));
  }
  for (const std::future<absl::Status>& one : waiting) one.wait();
}

void ClusterClient::ReachAll() {
  std::set<std::string> names;
  const auto view = node().members().View();
  for (const Member& member : view->members) {
    if (member.state == MemberState::kUp) names.insert(member.name);
  }
  Reach(names);
}

void ClusterClient::ReachHolders(const std::vector<Entry>& entries) {
  std::set<std::string> members;
  for (const Entry& entry : entries) members.insert(entry.member);
  Reach(members);
}

absl::Status ClusterClient::Explain(const absl::Status& status) const {
  const bool etcd = remote_.empty();
  const char* hint = "";
  switch (status.code()) {
    case absl::StatusCode::kUnimplemented:
      hint =
          "; ask another node, or, if the names are in etcd, give --directory etcd://HOST:PORT "
          "instead of --remote";
      break;
    case absl::StatusCode::kUnauthenticated:
      hint = "; check --etcd-user, --etcd-password-file and --etcd-ca";
      break;
    case absl::StatusCode::kPermissionDenied:
      hint = etcd ? "; the etcd user needs read and write permission on the prefix"
                  : "; use an operator's certificate or token, or connect as a member: --member, "
                    "and --local with a name that"
                    " the node has as a --peer and that is not in use";
      break;
    case absl::StatusCode::kDeadlineExceeded:
      hint = etcd ? "; check that etcd runs at the --directory address, or raise --timeout"
                  : "; check gridctl status, or raise --timeout";
      break;
    default:
      break;
  }
  // A code of its own: nothing of this is about our arguments.
  return absl::Status(absl::IsInvalidArgument(status) ? absl::StatusCode::kUnknown : status.code(),
                      absl::StrCat(etcd ? "etcd" : remote_, ": ", status.message(), hint));
}

}  // namespace grid::tools
