#include "serialization/codec.h"

#include <exception>

#include "absl/strings/str_cat.h"

namespace grid::internal {

absl::Status CodecThrew() {
  try {
    throw;
  } catch (const std::exception& error) {
    return absl::InternalError(absl::StrCat("the codec threw an exception: ", error.what()));
  } catch (...) {
    return absl::InternalError("the codec threw an exception");
  }
}

}  // namespace grid::internal
