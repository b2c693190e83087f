// What differs between the releases of Abseil that the library supports.
#ifndef GRID_GRID_BASE_ABSEIL_COMPAT_H_
#define GRID_GRID_BASE_ABSEIL_COMPAT_H_

#include <cstddef>
#include <utility>

#include "absl/base/config.h"
#include "absl/utility/utility.h"

namespace grid::internal {

// The tag that makes absl::StatusOr construct its value in place. Old releases may have a tag type of
// their own, and new ones deprecate its name.
#if defined(ABSL_OPTION_USE_STD_OPTIONAL) && !defined(ABSL_USES_STD_OPTIONAL)
inline constexpr absl::in_place_t kInPlace{};
#else
inline constexpr std::in_place_t kInPlace{};
#endif

// Finds `key`, whose hash the caller has computed already. New releases always compute it again.
template <typename Table, typename Key>
auto FindWithHash(Table& table, const Key& key, [[maybe_unused]] size_t hash) {
#if defined(ABSL_LTS_RELEASE_VERSION) && ABSL_LTS_RELEASE_VERSION < 20250000
  return table.find(key, hash);
#else
  return table.find(key);
#endif
}

}  // namespace grid::internal

#endif  // GRID_GRID_BASE_ABSEIL_COMPAT_H_
