// Entry: one registration in a directory: a name, its holder, the epoch and the attributes.
//
// Values; any thread.
#ifndef GRID_GRID_DIRECTORY_ENTRY_H_
#define GRID_GRID_DIRECTORY_ENTRY_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "grid/directory/name.h"

namespace grid {

enum class Holding {
  kExclusive,  // one holder
  kShared,     // any number of holders, also several of one member
};
// "exclusive", "shared".
std::string_view HoldingName(Holding holding);

// Properties of a registration, such as its owner, load or version. There may be at most 64, with
// keys of 1 to 255 bytes, values of up to 4096 bytes, and 16 KiB in total.
using Attributes = std::map<std::string, std::string>;
inline constexpr size_t kMaxAttributes = 64;
inline constexpr size_t kMaxAttributeKeyBytes = 255;
inline constexpr size_t kMaxAttributeValueBytes = 4096;
inline constexpr size_t kMaxAttributesBytes = 16 << 10;
// kInvalidArgument names the attribute and the limit.
absl::Status CheckAttributes(const Attributes& attributes);

struct Entry {
  Name name;
  Holding holding = Holding::kExclusive;
  // The fencing token: a later registration of a name has a greater epoch. Epochs are unique within
  // a directory.
  uint64_t epoch = 0;
  std::string member = {};   // the holder's name in the mesh
  uint64_t incarnation = 0;  // of that member: a restart or an expired lease begins a new one
  Attributes attributes = {};

  friend bool operator==(const Entry&, const Entry&) = default;
};

// kAlreadyExists, with the holder attached and in the text: "shop/cart/7 is held by http://...".
absl::Status AlreadyHeldError(const Entry& holder);
// The holder that such a status carries; nothing for any other.
struct HolderInfo {
  std::string member = {};
  uint64_t incarnation = 0;
  uint64_t epoch = 0;
  Holding holding = Holding::kExclusive;
};
std::optional<HolderInfo> HolderOf(const absl::Status& status);
// Returns `status` without the holder, so that HolderOf finds none. Use it when passing the error
// on to a caller that asked for a different name.
absl::Status WithoutHolder(absl::Status status);

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_ENTRY_H_
