#include "tools/gridctl/directory_client.h"

#include <CLI/CLI.hpp>
#include <boost/asio/use_future.hpp>
#include <cstdlib>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "grid/directory/directory_client.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/hosted_directory.h"
#include "grid/node/directory_choice.h"
#include "grid/node/manager_options.h"

namespace grid::tools {

void AddDirectoryClientFlags(CLI::App& command, DirectoryClientFlags* flags) {
  AddClientFlags(command, &flags->client);
  command.get_option("--remote")->required(false);
  flags->client.node.directory.clear();
  admin::AddNodeFlags(command, NodeOption::Subject::kNames, &flags->client.node);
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

absl::StatusOr<std::unique_ptr<DirectoryClient>> DirectoryClient::Connect(
    const DirectoryClientFlags& flags) {
  auto made = Make(flags, DirectoryUse::kNames);
  if (!made.ok()) return made.status();
  if (absl::Status status = (*made)->Start(); !status.ok()) return status;
  return made;
}

absl::StatusOr<std::unique_ptr<DirectoryClient>> DirectoryClient::Make(
    const DirectoryClientFlags& flags, DirectoryUse use) {
  std::unique_ptr<DirectoryClient> made(new DirectoryClient);
  made->timeout_ = admin::DurationOr(flags.client.timeout_text, kDefaultTimeout);
  if (absl::Status status = made->Open(flags, use); !status.ok()) return status;
  return made;
}

absl::Status DirectoryClient::Open(const DirectoryClientFlags& flags, DirectoryUse use) {
  const bool mesh = use != DirectoryUse::kNames;
  etcd_ = internal::IsEtcd(flags.client.node);
  if (!etcd_ && !flags.client.node.directory.empty()) {
    return absl::InvalidArgumentError(absl::StrCat(
        "--directory ", flags.client.node.directory,
        ": not etcd://HOST:PORT,... or etcds://HOST:PORT,...; to query a node, use --remote"));
  }
  ClientFlags node = flags.client;
  // What is in the environment is for the commands that need it.
  const char* usual = std::getenv("GRIDCTL_REMOTE");
  if (etcd_ && usual != nullptr && node.remote == usual) node.remote.clear();
  if (etcd_ != node.remote.empty()) {
    return absl::InvalidArgumentError(
        "no directory given: pass --remote with a node, or --directory with etcd");
  }
  // What it holds would take the place of what the member of that name holds.
  if (use == DirectoryUse::kPatrol && !flags.client.member &&
      absl::StrContains(flags.client.node.local, "://")) {
    return absl::InvalidArgumentError("--local: a URL names a member and requires --member");
  }
  absl::StatusOr<internal::DirectoryChoice> choice = internal::ChooseDirectory(flags.client.node);
  if (!choice.ok()) return admin::NameFlags(choice.status());
  where_ = etcd_ ? "etcd" : flags.client.remote;
  DirectoryOptions options;
  options.client = use != DirectoryUse::kPatrol;
  options.member = "gridctl";
  options.log = flags.client.verbose ? SpdlogLog("gridctl", LogLevel::kDebug) : NullLog();
  if (!etcd_ || mesh) {
    auto client = Client::Make(node, mesh);
    if (!client.ok()) return client.status();
    client_ = *std::move(client);
    options.member = client_->manager().local();
    // A supervisor's names are tied to its node, so both end with the command.
    if (use == DirectoryUse::kPatrol) Client::EndKept();
  }
  thread_ = client_ != nullptr
                ? client_->command_thread()
                : std::make_shared<internal::IoThread>(internal::IoThread::Begin::kLater);
  io().restart();  // an earlier command of the shell has stopped it
  thread_->Start();
  options.io = &io();
  auto directory = etcd_ ? MakeEtcdDirectory(std::move(choice->etcd), std::move(options))
                         : MakeDirectory(std::move(options),
                                         MakeHostedBackend(client_->manager(), remote(), io()));
  if (!directory.ok()) return admin::NameFlags(internal::InNodeOptions(directory.status()));
  directory_ = *std::move(directory);
  return absl::OkStatus();
}

absl::Status DirectoryClient::Start() {
  if (client_ != nullptr) {
    if (absl::Status status = client_->Start(timeout_); !status.ok()) return status;
  }
  const absl::Status ready = directory_->WaitReady(timeout_, boost::asio::use_future).get();
  return ready.ok() ? ready : Explain(ready);
}

DirectoryClient::~DirectoryClient() { StopThread(); }

void DirectoryClient::StopThread() {
  if (thread_ == nullptr || std::exchange(stopped_, true)) return;
  if (directory_ != nullptr) (void)directory_->Stop(boost::asio::use_future).get();
  thread_->Stop();
}

absl::Status DirectoryClient::Explain(const absl::Status& status) const {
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
      hint = etcd_ ? "; the etcd user needs read and write permission on the prefix"
                   : "; use an operator's certificate or token, or connect as a member: --member, "
                     "and --local with a name that"
                     " the node has as a --peer and that is not in use";
      break;
    case absl::StatusCode::kDeadlineExceeded:
      hint = etcd_ ? "; check that etcd runs at the --directory address, or raise --timeout"
                   : "; check gridctl status, or raise --timeout";
      break;
    default:
      break;
  }
  // A code of its own: nothing of this is about our arguments.
  return absl::Status(absl::IsInvalidArgument(status) ? absl::StatusCode::kUnknown : status.code(),
                      absl::StrCat(where_, ": ", status.message(), hint));
}

}  // namespace grid::tools
