#include "grid/discovery/internal/seeds.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/base/host_url.h"
#include "grid/runtime/manager/handshake.h"

namespace grid::internal {
namespace {

using SeedKind = DiscoverySeed::Kind;

// Such a name needs no escaping in a URL.
bool IsServiceName(absl::string_view name) {
  return !name.empty() && name.size() <= 255 &&
         absl::ascii_isalnum(static_cast<unsigned char>(name[0])) &&
         std::all_of(name.begin(), name.end(), [](unsigned char c) {
           return absl::ascii_isalnum(c) || c == '-' || c == '_' || c == '.';
         });
}

absl::StatusOr<DiscoverySeed> ParseKubernetesSeed(absl::string_view rest) {
  const std::pair<std::string, std::string> parts = absl::StrSplit(rest, absl::MaxSplits('/', 1));
  const std::pair<std::string, std::string> service =
      absl::StrSplit(parts.second, absl::MaxSplits(':', 1));
  uint64_t number = 1;
  const bool is_port = absl::SimpleAtoi(service.second, &number)
                           ? number >= 1 && number <= 65'535
                           : service.second.empty() || IsServiceName(service.second);
  if (!IsServiceName(parts.first) || !IsServiceName(service.first) || !is_port) {
    return absl::InvalidArgumentError("not kubernetes://NAMESPACE/SERVICE[:PORT]");
  }
  return DiscoverySeed{SeedKind::kKubernetes, service.first, parts.first, service.second};
}

absl::StatusOr<DiscoverySeed> ParseConsulSeed(absl::string_view rest, const char* scheme) {
  const std::pair<std::string, std::string> parts = absl::StrSplit(rest, absl::MaxSplits('/', 1));
  const absl::StatusOr<std::string> agent = HostName(parts.first, scheme);
  if (!agent.ok() || !IsServiceName(parts.second)) {
    return absl::InvalidArgumentError("not consul://HOST:PORT/SERVICE, or consuls:// for TLS");
  }
  return DiscoverySeed{SeedKind::kConsul, parts.second, *agent};
}

absl::StatusOr<DiscoverySeed> ParseSeedText(absl::string_view rest) {
  if (absl::ConsumePrefix(&rest, "kubernetes://")) return ParseKubernetesSeed(rest);
  if (absl::ConsumePrefix(&rest, "consul://")) return ParseConsulSeed(rest, "http");
  if (absl::ConsumePrefix(&rest, "consuls://")) return ParseConsulSeed(rest, "https");
  if (absl::ConsumePrefix(&rest, "srv://")) {
    if (rest.empty() || rest.find_first_of(":/ ") != absl::string_view::npos) {
      return absl::InvalidArgumentError("not srv://NAME, without a port");
    }
    return DiscoverySeed{SeedKind::kSrv, std::string(rest)};
  }
  absl::ConsumePrefix(&rest, "dns://");
  const absl::StatusOr<std::string> name = HostName({rest.data(), rest.size()});
  if (!name.ok()) return name.status();
  const HostUrl url = *ParseHostUrl(*name);
  return DiscoverySeed{.name = AbsoluteNameOf({rest.data(), rest.size()}).value_or(url.host),
                       .port = absl::StrCat(url.port)};
}

}  // namespace

bool IsDiscoverySeed(std::string_view text) {
  constexpr std::string_view kSchemes[] = {"dns://", "srv://", "kubernetes://", "consul://",
                                           "consuls://"};
  return std::any_of(std::begin(kSchemes), std::end(kSchemes),
                     [&](std::string_view scheme) { return text.starts_with(scheme); });
}

absl::StatusOr<DiscoverySeed> ParseDiscoverySeed(const std::string& text) {
  absl::StatusOr<DiscoverySeed> seed = ParseSeedText(text);
  if (seed.ok()) return seed;
  return absl::InvalidArgumentError(
      absl::StrCat(WithoutUserInfo(text), ": ", seed.status().message()));
}

}  // namespace grid::internal
