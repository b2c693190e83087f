// The functions of a member for its reloads, its plugins and its isolated actors.
#include "grid/python/native/owned_node.h"

#include <string>
#include <thread>
#include <utility>
#include <variant>

#include "absl/strings/str_join.h"
#include "grid/node/node_parts.h"

namespace grid::python {
namespace {

void ReloadNode(ReplyTo reply, const NodeHandle& node) {
  std::thread([reply = std::move(reply), node] {
    reply(node->services().Reload("reload"));
  }).detach();
}

std::string PluginsFolder(const NodeHandle& node) { return node->services().settings.plugins; }

TextPairs TextsOf(const NodeOptions& options) {
  TextPairs texts;
  for (const NodeOption& option : NodeOptionTable()) {
    if (const auto* const field = std::get_if<std::string NodeOptions::*>(&option.field))
      texts.emplace_back(option.name, options.**field);
  }
  return texts;
}

// The options of a client in another process, with this member's credentials and store. Some are empty.
TextPairs ClientOptions(const NodeHandle& node) {
  const NodeSettings& settings = node->services().settings;
  const NodeOptions client =
      internal::ClientOptionsFrom(internal::ClientSettingsOf(settings.node, node->manager()));
  TextPairs options = TextsOf(client);
  options.emplace_back("members", absl::StrJoin(client.members, "\n"));
  options.emplace_back("token", client.manager.token);
  options.emplace_back("state", settings.state);
  options.emplace_back("insecure", settings.node.manager.insecure ? "true" : "");
  return options;
}

[[maybe_unused]] const bool kOperatingExports[] = {Export<ReloadNode>("reload", "reply", "node"),
                                                   Export<PluginsFolder>("plugins_folder", "node"),
                                                   Export<ClientOptions>("client_options", "node")};

}  // namespace
}  // namespace grid::python
