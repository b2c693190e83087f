#include "grid/actor/internal/topic_filter.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "grid/base/text.h"

namespace grid::internal {
namespace {

absl::Status CheckPattern(std::string_view pattern) {
  const auto invalid = [pattern](absl::string_view why) {
    return absl::InvalidArgumentError(absl::StrCat(
        "pattern \"", absl::CHexEscape(Piece(pattern.substr(0, Path::kMaxBytes))), "\": ", why));
  };
  std::string_view rest = pattern;
  if (IsPattern(TakeSegment(rest))) return invalid("the first segment must be literal");
  while (!rest.empty()) {
    const std::string_view segment = TakeSegment(rest);
    if (IsPattern(segment) && segment != "*" && (segment != "**" || !rest.empty()))
      return invalid("* must be a whole segment, and ** the whole last segment");
  }
  std::string example(pattern);
  std::ranges::replace(example, '*', 'x');
  const absl::Status path = Path::Parse(example).status();
  return path.ok() ? path : invalid(absl::StrCat("it would match the invalid ", path.message()));
}

// A name needs three segments.
std::string NameBelow(std::string_view topic, std::string_view id) {
  return absl::StrCat(Piece(topic), topic.contains('/') ? "/" : "/subscribers/", Piece(id));
}

}  // namespace

std::string_view PatternOf(const Entry& entry) {
  if (!IsNameOfPattern(entry.name.text())) return {};
  const auto found = entry.attributes.find(kPattern);
  return found != entry.attributes.end() ? found->second : std::string_view();
}

Attributes WithFilter(Attributes attributes, std::string_view filter) {
  if (IsPattern(filter)) attributes[kPattern] = filter;
  return attributes;
}

absl::StatusOr<Name> SubscriberName(std::string_view filter, std::string_view id) {
  const absl::Status valid =
      IsPattern(filter) ? CheckPattern(filter) : Path::Parse(filter).status();
  if (!valid.ok()) return valid;
  if (!IsPattern(filter)) return Name::Parse(NameBelow(filter, id));
  return Name::Parse(absl::StrCat(kPatternsPath, "/", Piece(TakeSegment(filter)), "/", Piece(id)));
}

absl::StatusOr<Name> SubscriberName(std::string_view filter, uint64_t id) {
  return SubscriberName(filter, absl::StrCat(absl::Hex(id, absl::kZeroPad16)));
}

std::string_view InterceptedName(std::string_view name, std::string_view topic,
                                 std::string& storage) {
  if (topic.empty() || !IsNameOfPattern(name)) return name;
  storage = NameBelow(topic, name.substr(name.rfind('/') + 1));
  return storage;
}

std::string_view TakeSegment(std::string_view& path) {
  const std::string_view segment = path.substr(0, path.find('/'));
  path.remove_prefix(std::min(segment.size() + 1, path.size()));
  return segment;
}

bool PatternMatches(std::string_view pattern, std::string_view topic) {
  if (topic.empty()) return false;
  while (!topic.empty() && pattern != "**") {
    const std::string_view wanted = TakeSegment(pattern);
    if (TakeSegment(topic) != wanted && wanted != "*") return false;
  }
  return pattern.empty() || pattern == "**";
}

}  // namespace grid::internal
