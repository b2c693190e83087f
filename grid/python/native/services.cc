#include "grid/python/native/services.h"

#include <utility>
#include <variant>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "grid/base/text_file.h"
#include "grid/directory/etcd_state_store.h"
#include "grid/node/node_control.h"
#include "grid/node/options/directory_choice.h"
#include "grid/node/options/node_files.h"

namespace grid::python {
namespace {

// Whether `text` ends in a colon and a port and has no slash, as HOST:PORT or a list of them does.
bool LooksLikeAddress(const std::string& text) {
  const size_t before_port = text.find_last_not_of("0123456789");
  return !text.contains('/') && before_port < text.size() - 1 && text[before_port] == ':';
}

}  // namespace

NodeOptions NodeSettings::ForNode() const {
  NodeOptions options = node;
  if (internal::IsEtcd(node) || !internal::IsEtcd({.directory = state})) return options;
  // Only the store uses etcd, and another directory refuses these options.
  for (const NodeOption& option : NodeOptionTable()) {
    if (absl::StartsWith(option.name, "etcd_"))
      (options.*std::get<std::string NodeOptions::*>(option.field)).clear();
  }
  return options;
}

NodeServices::NodeServices(Node& node, NodeSettings given)
    : settings(std::move(given)), node_(node) {
  // Resolve the paths now, because the working directory may change before an isolated actor starts.
  internal::ResolveNodeFiles(settings.node);
  settings.plugins = internal::AbsolutePath(settings.plugins);
  if (settings.state.empty()) return;
  const absl::StatusOr<std::shared_ptr<StateStore>> store = OpenStore();
  const std::string why =
      absl::StrReplaceAll(store.status().message(), {{"NodeOptions::directory", "state"}});
  Check({store.status().code(), why.starts_with("state") ? why : "state: " + why});
  store_ = *store;
}

NodeServices::~NodeServices() {
  store_.reset();
  if (etcd_thread_.has_value()) etcd_thread_->Drain();
}

absl::StatusOr<std::shared_ptr<StateStore>> NodeServices::OpenStore() {
  if (!settings.state.contains("://")) {
    if (LooksLikeAddress(settings.state)) {
      return absl::InvalidArgumentError(
          absl::StrCat(settings.state, " looks like an address: write etcd://", settings.state,
                       " for etcd, or ./", settings.state, " for a folder"));
    }
    settings.state = internal::AbsolutePath(settings.state);
    internal::ControlOf(node_).state_folder = settings.state;
    return MakeFolderStateStore(settings.state);
  }
  NodeOptions options = settings.node;
  options.directory = settings.state;
  if (!internal::IsEtcd(options))
    return absl::InvalidArgumentError("expected a folder, etcd://HOST:PORT or etcds://HOST:PORT");
  absl::StatusOr<internal::DirectoryChoice> choice = internal::ChooseDirectory(options);
  if (!choice.ok()) return choice.status();
  internal::WatchNodeFiles(options, node_.manager(), choice->etcd);
  return MakeEtcdStateStore(std::move(choice->etcd), etcd_thread_.emplace().io(), nullptr,
                            options.manager.log);
}

absl::Status NodeServices::Start() {
  if (!settings.node.client) reloader_.emplace(settings, node_);
  if (!settings.admin.address.empty()) {
    AdminOptions options = settings.admin;
    options.reload = [this](const std::string& cause) { return Reload(cause); };
    // Take this port first, so that a node that is started twice fails before its peers learn of it.
    absl::StatusOr<std::unique_ptr<Admin>> started = Admin::Start(node_, std::move(options));
    if (!started.ok()) return started.status();
    admin_ = *std::move(started);
  }
  return node_.Start();
}

absl::Status NodeServices::Stop() {
  absl::Status stopped = node_.Stop();
  admin_.reset();
  return stopped;
}

absl::StatusOr<std::vector<std::string>> NodeServices::Reload(const std::string& cause) {
  if (!reloader_.has_value()) return absl::FailedPreconditionError("only a member can reload");
  return reloader_->Reload(cause);
}

}  // namespace grid::python
