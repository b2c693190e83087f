#include "serialization/codec.h"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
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

void AbortForMissedConversion(const char* function) {
  const std::string_view signature = function;
  const std::string type(signature.substr(std::min(signature.find(" ["), signature.size())));
  std::fprintf(stderr,
               "grid: one source file sends the fields of a struct, and another has a SentAs, an "
               "adaptor or a Codec for it%s: declare that in the struct's header\n",
               type.c_str());
  std::abort();
}

}  // namespace grid::internal
