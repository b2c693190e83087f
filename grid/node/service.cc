#include "grid/service.h"

#include <string>

#include "absl/strings/str_cat.h"

namespace grid::generated {

absl::Status Unimplemented(std::string_view method) {
  return absl::UnimplementedError(absl::StrCat(std::string(method), " is not implemented"));
}

asio::awaitable<absl::Status> UnimplementedCoroutine(std::string_view method) {
  co_return Unimplemented(method);
}

absl::Status RegistrationError(std::string_view method, const absl::Status& status) {
  std::string text = absl::StrCat(std::string(method), ": ", status.message());
  if (absl::IsAlreadyExists(status)) {
    absl::StrAppend(&text, "; the method can have another id, by the option (grid.handler_id)");
  }
  return absl::Status(status.code(), text);
}

}  // namespace grid::generated
