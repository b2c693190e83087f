// The Connect exchange (grid/docs/internals/protocol.md, "Connect"): the messages, and the checks of the
// acceptor. Pure functions.
#ifndef GRID_GRID_RUNTIME_MANAGER_HANDSHAKE_H_
#define GRID_GRID_RUNTIME_MANAGER_HANDSHAKE_H_

#include <chrono>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "grid/base/clock.h"
#include "grid/base/host_url.h"
#include "serialization/buffer.h"
#include "serialization/control_payloads.h"

namespace grid {

// True when, by the rule of the protocol, `local` dials `remote`: with h0 = xxh3_64(local + remote)
// and h1 = xxh3_64(remote + local), iff h0 < h1, or, when equal, iff local < remote.
bool DialsByRule(std::string_view local, std::string_view remote);

// A host's name: normalised (grid/base/host_url.h), and as a program wrote it.
struct SpelledName {
  std::string_view name;
  std::string_view written;
};
// DialsByRule for names that people spell: true if the rule allows either spelling, since peers of
// version 1 apply it to the written one. Where that lets both sides dial,
// the later connection replaces the earlier one.
bool MayDial(const SpelledName& local, const SpelledName& remote);

// True when messages between the two carry checksums: unless both names are https.
bool UsesChecksums(std::string_view local, std::string_view remote);

// Whether a client may have this name: 1 to 255 printable ASCII characters without spaces.
bool IsClientName(std::string_view name);

WireTime ToWireTime(WallTime time);

// Largest first message that either side accepts: names and tokens are short, and the sender is not
// authenticated yet.
inline constexpr size_t kMaxHandshakeBytes = size_t{64} << 10;

// Peers match the next two texts, so they must not change.
// Part of the reason of the refusal kSameNameRefusal.
inline constexpr std::string_view kSameName = "another process has the same name";
// The reason in the close frame of a connection whose place another one has taken.
inline constexpr std::string_view kReplaced = "replaced by a new connection";

// Text from an unknown sender, made safe for a log line and for the wire's str: escaped, and cut to
// 200 bytes.
std::string Printable(std::string_view text);

// The messages, whole and ready to be written. Neither has a checksum.
Buffer EncodeConnect(const ConnectRequest& request);
Buffer EncodeConnectResponse(const ConnectResponse& response);

// The request in the first message of an incoming connection. An error, with the reason as its
// message, for anything else.
absl::StatusOr<ConnectRequest> DecodeConnect(BytesView message);
absl::StatusOr<ConnectResponse> DecodeConnectResponse(BytesView message);

// An error, worded for the dialler and the log, if the clocks differ by more than `max_skew`.
absl::Status CheckClock(const WireTime& theirs, WallTime ours, std::chrono::minutes max_skew);

namespace internal {

// A DNS name with a final dot is looked up without the resolver's search list. The canonical
// spelling of a node's name has no such dot, so the dot is taken from the text that the program wrote.
// The host of `written` with its final dot; nothing if it has none.
inline std::optional<std::string> AbsoluteNameOf(std::string_view written) {
  if (!written.contains(".:") && !written.ends_with('.') && !written.ends_with("./")) {
    return std::nullopt;
  }
  const absl::StatusOr<HostUrl> url = ParseHostUrl(HostName(written).value_or(""));
  if (!url.ok() || !url->unix_path.empty() || IsIpAddress(url->host)) return std::nullopt;
  return url->host + ".";
}

}  // namespace internal

}  // namespace grid

#endif  // GRID_GRID_RUNTIME_MANAGER_HANDSHAKE_H_
