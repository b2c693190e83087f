#include "grid/node/options/node_files.h"

#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/base/text_file.h"
#include "grid/base/watched_file.h"
#include "grid/node/options/node_settings.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/transport/beast_network.h"

namespace grid::internal {
namespace {

using WatchedText = WatchedFile<std::string>;

// Null if it is no regular file: a pipe can be read only once.
std::shared_ptr<WatchedText> WatchText(const std::string& path, const ManagerOptions& manager,
                                       WatchedText::Loader load) {
  const auto load_file = [path, load = std::move(load)](
                             const std::string* current,
                             std::vector<std::string>& warnings) -> absl::StatusOr<std::string> {
    std::error_code ignored;
    if (std::filesystem::is_regular_file(path, ignored)) return load(current, warnings);
    return absl::NotFoundError(absl::StrCat(path, " is missing, or not a regular file"));
  };
  auto file = WatchedText::Open({{path}, manager.clock, manager.log}, load_file);
  return file.ok() ? *std::move(file) : nullptr;
}

std::shared_ptr<WatchedText> WatchUntilRestart(const std::string& path,
                                               const ManagerOptions& manager) {
  constexpr size_t kMaxBytes = size_t{64} << 10;
  return WatchText(path, manager, [path](const std::string* current, std::vector<std::string>&) {
    absl::StatusOr<std::string> text = ReadFile(path, kMaxBytes);
    if (!text.ok() || current == nullptr || *current == *text) return text;
    return absl::StatusOr<std::string>(absl::FailedPreconditionError(
        absl::StrCat(path, " has changed; restart the node to apply it")));
  });
}

}  // namespace

void ResolveNodeFiles(NodeOptions& options) {
  for (const Setting& setting : SettingsOf(options)) {
    std::string* const* const path = std::get_if<std::string*>(&setting.field);
    if (path != nullptr && setting.Has(Setting::kFile)) **path = AbsolutePath(**path);
  }
  TlsFiles& tls = options.manager.tls;
  for (std::string* path : {&tls.certificate_file, &tls.key_file, &tls.ca_file})
    *path = AbsolutePath(*path);
}

void WatchNodeFiles(const NodeOptions& options, Manager& manager, EtcdOptions& etcd) {
  const std::shared_ptr<ManagerCore> core = CoreAccess::Of(manager);
  const ManagerOptions& common = core->context().options;
  for (const std::string& path : {options.tls_key_passphrase_file, options.etcd_key_passphrase_file,
                                  options.minio_credentials}) {
    core->settings().Add(WatchUntilRestart(path, common));
  }
  const std::string& path = options.etcd_password_file;
  const auto password =
      WatchText(path, common, [path](const std::string*, std::vector<std::string>&) {
        return ReadSecret("etcd's password", path);
      });
  core->settings().Add(password);
  if (password != nullptr) etcd.current_password = [password] { return *password->Content(); };

  // The directory's client loads these files in the same way, and logs their changes.
  if (etcd.ca_file.empty() && etcd.certificate_file.empty()) return;
  const auto network = MakeBeastNetwork({.certificate_file = etcd.certificate_file,
                                         .key_file = etcd.key_file,
                                         .ca_file = etcd.ca_file,
                                         .key_passphrase = etcd.key_passphrase},
                                        {}, {}, common.clock, NullLog());
  if (!network.ok()) return;  // the directory reports that
  core->settings().Add(DerivedSetting(common.clock, NullLog(), [network = *network] {
    return network->ReportCertificates().files->Check();
  }));
}

}  // namespace grid::internal
