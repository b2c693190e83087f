#include "tools/protoc/cpp_names.h"

#include <algorithm>
#include <iterator>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"

namespace grid::protoc {
namespace {

// Those of C++23, and a macro that protoc treats as one.
constexpr std::string_view kKeywords[] = {
    "NULL",         "alignas",   "alignof",       "and",
    "and_eq",       "asm",       "auto",          "bitand",
    "bitor",        "bool",      "break",         "case",
    "catch",        "char",      "char16_t",      "char32_t",
    "char8_t",      "class",     "co_await",      "co_return",
    "co_yield",     "compl",     "concept",       "const",
    "const_cast",   "consteval", "constexpr",     "constinit",
    "continue",     "decltype",  "default",       "delete",
    "do",           "double",    "dynamic_cast",  "else",
    "enum",         "explicit",  "export",        "extern",
    "false",        "float",     "for",           "friend",
    "goto",         "if",        "inline",        "int",
    "long",         "mutable",   "namespace",     "new",
    "noexcept",     "not",       "not_eq",        "nullptr",
    "operator",     "or",        "or_eq",         "private",
    "protected",    "public",    "register",      "reinterpret_cast",
    "requires",     "return",    "short",         "signed",
    "sizeof",       "static",    "static_assert", "static_cast",
    "struct",       "switch",    "template",      "this",
    "thread_local", "throw",     "true",          "try",
    "typedef",      "typeid",    "typename",      "union",
    "unsigned",     "using",     "virtual",       "void",
    "volatile",     "wchar_t",   "while",         "xor",
    "xor_eq"};
static_assert(std::is_sorted(std::begin(kKeywords), std::end(kKeywords)));

std::string FlatName(const google::protobuf::Descriptor& message) {
  const google::protobuf::Descriptor* const outer = message.containing_type();
  std::string prefix = outer == nullptr ? "" : FlatName(*outer) + "_";
  return prefix.append(message.name());
}

}  // namespace

std::string Identifier(std::string_view name) {
  const bool keyword = std::binary_search(std::begin(kKeywords), std::end(kKeywords), name);
  return std::string(name) + (keyword ? "_" : "");
}

std::string FunctionName(std::string_view name) {
  constexpr std::string_view kBuiltIn[] = {
      "_Accum",   "_Alignas",    "_Alignof",       "_Atomic",      "_BitInt",   "_Bool",
      "_Complex", "_Decimal128", "_Decimal32",     "_Decimal64",   "_ExtInt",   "_Float16",
      "_Fract",   "_Generic",    "_Imaginary",     "_Nonnull",     "_Noreturn", "_Nullable",
      "_Pragma",  "_Sat",        "_Static_assert", "_Thread_local"};
  const bool reserved = name.starts_with("__") || std::ranges::contains(kBuiltIn, name);
  return (reserved ? "rpc" : "") + std::string(name);
}

std::string ClassName(const google::protobuf::Descriptor& message) {
  const std::string scope = Namespace(*message.file());
  return (scope.empty() ? "" : "::" + scope) + "::" + Identifier(FlatName(message));
}

std::string Namespace(const google::protobuf::FileDescriptor& file) {
  return absl::StrReplaceAll(file.package(), {{".", "::"}});
}

std::string UpperCamel(std::string_view name) {
  std::string camel;
  bool begins = true;
  for (const char c : name) {
    if (c != '_') camel += begins ? absl::ascii_toupper(static_cast<unsigned char>(c)) : c;
    begins = c == '_';
  }
  return camel;
}

std::string NameScope::Take(std::string_view name) {
  std::string free = Identifier(name);
  while (!taken_.insert(free).second) free += "_";
  return free;
}

}  // namespace grid::protoc
