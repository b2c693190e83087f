#include "handlers/internal/type_name.h"

#include <algorithm>

#include "absl/strings/str_replace.h"

namespace grid::internal {

std::string TypeNameIn(std::string_view signature) {
  // "... [with T = NAME; ...]" or "... [T = NAME]"
  constexpr std::string_view kBefore = "T = ";
  const size_t before = signature.find(kBefore);
  if (before == std::string_view::npos) return "?";
  signature.remove_prefix(before + kBefore.size());
  const size_t size = std::min(signature.find(';'), signature.rfind(']'));
  return absl::StrReplaceAll(std::string(signature.substr(0, size)),
                             {{"__cxx11::", ""},
                              {"basic_string<char>", "string"},
                              {"{anonymous}::", ""},
                              {"(anonymous namespace)::", ""},
                              {" >", ">"}});
}

}  // namespace grid::internal
