#include "tools/gridnode/reload.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/host_url.h"
#include "grid/internal/node/directory_choice.h"

namespace grid::tools {
namespace {

// Applied at once. What else has changed waits for the next start.
constexpr std::string_view kAtOnce[] = {"--peer", "--log-level", "--config"};

// From so many members on any of them can keep the names, and those that run agree on it without
// the ones that come later.
constexpr size_t kMovingHosts = 3;

// The hosts of the hosted directory, the first one first; empty: there is none.
std::vector<std::string> HostsOfNames(const Manager& manager, const NodeOptions& options) {
  const absl::StatusOr<internal::DirectoryChoice> choice = internal::ChooseDirectory(options);
  if (!choice.ok() || choice->kind != internal::DirectoryChoice::Kind::kHosted) return {};
  std::vector<std::string> members = manager.Peers();
  members.push_back(manager.local());
  absl::StatusOr<std::vector<std::string>> hosts =
      internal::DirectoryHosts(std::move(members), choice->host);
  return hosts.ok() ? *std::move(hosts) : std::vector<std::string>();
}

std::set<std::string> PeersOf(const Flags& flags) {
  std::set<std::string> peers;
  for (const std::string& peer : flags.node.members) peers.insert(NormalName(peer));
  return peers;
}

}  // namespace

Reloader::Reloader(int argc, char** argv, Flags flags, Manager& manager, LeveledLog& log)
    : argc_(argc),
      argv_(argv),
      flags_(std::move(flags)),
      manager_(manager),
      log_(log),
      hosts_(HostsOfNames(manager_, flags_.node)),
      peers_(PeersOf(flags_)) {}

absl::StatusOr<Operated> Reloader::Reload(const std::string& cause) {
  std::lock_guard lock(mutex_);
  Flags fresh;
  if (const ParseResult parsed = ReadFlags(argc_, argv_, &fresh); !parsed.go()) {
    log_.Log(
        LogLevel::kWarning,
        cause +
            ": the new settings are invalid, so nothing has changed; fix them and reload again");
    return absl::FailedPreconditionError("nothing has changed: " + parsed.why());
  }
  log_.SetLevel(fresh.log_level);
  std::vector<Remark> remarks;
  ApplyPeers(PeersOf(fresh), &remarks);
  TellWhatWaits(fresh, &remarks);
  remarks.push_back({LogLevel::kInfo, "settings reloaded"});
  Operated done;
  for (Remark& remark : remarks) {
    log_.Record(remark.level, absl::StrCat(cause, ": ", remark.text));
    done.said.push_back(std::move(remark.text));
  }
  return done;
}

void Reloader::ApplyPeers(const std::set<std::string>& peers, std::vector<Remark>* remarks) {
  const bool by_order = flags_.node.directory == "hosted" && hosts_.size() < kMovingHosts;
  const auto warn = [remarks](const std::string& peer, absl::string_view why) {
    remarks->push_back({LogLevel::kWarning, absl::StrCat("--peer ", peer, ": ", why)});
  };
  constexpr char kWaits[] = "would change the directory leader; restart the node to apply it";
  for (const std::string& peer : std::set(peers_)) {
    if (peers.contains(peer)) continue;
    if (!hosts_.empty() && peer == hosts_.front()) {
      warn(peer, kWaits);
      continue;
    }
    (void)manager_.RemovePeer(peer);
    peers_.erase(peer);
    remarks->push_back({LogLevel::kInfo, peer + " is no longer a peer"});
  }
  for (const std::string& peer : peers) {
    if (!peers_.contains(peer) && by_order && peer < hosts_.front()) {
      warn(peer, kWaits);
      continue;
    }
    const absl::Status added = manager_.AddPeer(peer);
    if (!added.ok() && !absl::IsAlreadyExists(added)) {
      warn(peer, added.message());
      continue;
    }
    if (peers_.insert(peer).second || added.ok()) {
      remarks->push_back({LogLevel::kInfo, peer + " is a peer now"});
    }
  }
}

void Reloader::TellWhatWaits(const Flags& fresh, std::vector<Remark>* remarks) const {
  // Pairs of name and values that only one of them has.
  std::vector<std::pair<std::string, std::vector<std::string>>> differing;
  std::set_symmetric_difference(flags_.given.begin(), flags_.given.end(), fresh.given.begin(),
                                fresh.given.end(), std::back_inserter(differing));
  std::set<std::string> changed;
  for (const auto& [name, values] : differing) changed.insert(name);
  for (const std::string_view name : kAtOnce) changed.erase(std::string(name));
  for (const std::string& name : changed) {
    remarks->push_back({LogLevel::kWarning, name + " has changed; restart the node to apply it"});
  }
}

}  // namespace grid::tools
