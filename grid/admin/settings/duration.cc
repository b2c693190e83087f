#include "grid/admin/settings/duration.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <string>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"

namespace grid::admin {
namespace {

struct Unit {
  absl::string_view name;
  int64_t nanoseconds;
};
constexpr Unit kUnits[] = {{"h", 3'600'000'000'000},
                           {"m", 60'000'000'000},
                           {"s", 1'000'000'000},
                           {"ms", 1'000'000},
                           {"us", 1'000},
                           {"ns", 1},
                           {"hour", 3'600'000'000'000},
                           {"hours", 3'600'000'000'000},
                           {"min", 60'000'000'000},
                           {"mins", 60'000'000'000},
                           {"minute", 60'000'000'000},
                           {"minutes", 60'000'000'000},
                           {"sec", 1'000'000'000},
                           {"secs", 1'000'000'000},
                           {"second", 1'000'000'000},
                           {"seconds", 1'000'000'000},
                           {"msec", 1'000'000},
                           {"µs", 1'000},
                           {"μs", 1'000},
                           {"usec", 1'000},
                           {"nsec", 1}};
constexpr double kMaxNanoseconds = 1000.0 * 3600 * 1e9;

absl::Status Bad(absl::string_view text, absl::string_view why) {
  return absl::InvalidArgumentError(absl::StrCat("duration \"", text, "\": ", why));
}

int64_t NanosecondsOf(absl::string_view unit) {
  const std::string name = absl::AsciiStrToLower(unit);
  for (const Unit& known : kUnits) {
    if (known.name == name) return known.nanoseconds;
  }
  return 0;
}

// Takes what `is_part` says from the front of `rest`.
template <typename IsPart>
absl::string_view Take(absl::string_view* rest, IsPart is_part) {
  const size_t size = std::find_if_not(rest->begin(), rest->end(), is_part) - rest->begin();
  const absl::string_view taken = rest->substr(0, size);
  rest->remove_prefix(size);
  return taken;
}

bool IsOfNumber(char c) { return absl::ascii_isdigit(static_cast<unsigned char>(c)) || c == '.'; }
bool IsOfUnit(char c) {
  return !IsOfNumber(c) && !absl::ascii_isspace(static_cast<unsigned char>(c));
}

}  // namespace

absl::StatusOr<std::chrono::nanoseconds> ParseDuration(std::string_view whole) {
  const absl::string_view text(whole.data(), whole.size());
  absl::string_view rest = absl::StripAsciiWhitespace(text);
  double nanoseconds = 0;
  do {
    double number = 0;
    if (!absl::SimpleAtod(Take(&rest, IsOfNumber), &number)) {
      return Bad(text, "must begin with a number, as in 500ms, 2s or 1m30s");
    }
    rest = absl::StripLeadingAsciiWhitespace(rest);
    const int64_t unit = NanosecondsOf(Take(&rest, IsOfUnit));
    if (unit == 0) return Bad(text, "the unit must be ns, us, ms, s, m or h");
    nanoseconds += number * static_cast<double>(unit);
    if (nanoseconds > kMaxNanoseconds) return Bad(text, "is longer than 1000h");
    rest = absl::StripLeadingAsciiWhitespace(rest);
  } while (!rest.empty());
  return std::chrono::nanoseconds(std::llround(nanoseconds));
}

}  // namespace grid::admin
