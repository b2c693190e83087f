#include "tools/gridctl/command.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "grid/admin/settings/command_line.h"
#include "handlers/delivery.h"

namespace grid::tools {

int Fail(const absl::Status& status) {
  const absl::string_view message = status.message();
  admin::PrintError("gridctl", {message.data(), message.size()});
  return absl::IsInvalidArgument(status) && !IsRemote(status) ? admin::kExitBadArguments
                                                              : admin::kExitFailure;
}

int FailCall(const absl::Status& status) {
  admin::PrintError("gridctl", absl::StrCat(status.message(), " (",
                                            std::string(DeliveryName(DeliveryOf(status))), ")"));
  return admin::kExitFailure;
}

int FailWithoutAdmin(const std::string& remote) {
  return Fail(absl::UnimplementedError(
      remote + " does not support this command: it is no grid::Node, and has no grid::Admin"));
}

int CantWrite() { return Fail(absl::UnavailableError("can't write to standard output")); }

}  // namespace grid::tools
