#include "tools/gridctl/command.h"

#include <string>

#include "absl/strings/str_cat.h"
#include "grid/admin/settings/command_line.h"
#include "handlers/delivery.h"

namespace grid::tools {

int Fail(const absl::Status& status) {
  const absl::string_view message = status.message();
  PrintError("gridctl", {message.data(), message.size()});
  return absl::IsInvalidArgument(status) && !IsRemote(status) ? kExitBadArguments : kExitFailure;
}

int FailCall(const absl::Status& status) {
  PrintError("gridctl", absl::StrCat(status.message(), " (",
                                     std::string(DeliveryName(DeliveryOf(status))), ")"));
  return kExitFailure;
}

int CantWrite() { return Fail(absl::UnavailableError("can't write to standard output")); }

}  // namespace grid::tools
