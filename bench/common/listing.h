// The listing that a storage server returns: 100 entries of ten fields each. It has the same content
// for every system.
#ifndef GRID_BENCH_COMMON_LISTING_H_
#define GRID_BENCH_COMMON_LISTING_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "serialization/messagepack.h"

namespace grid::bench {

struct ListedObject {
  std::string bucket, name, version, etag, storage_class;
  uint64_t size = 0;
  uint32_t parts = 0;
  bool latest = false;
  std::chrono::system_clock::time_point modified;
  std::map<std::string, std::string> metadata;
  MSGPACK_DEFINE_MAP(bucket, name, version, etag, storage_class, size, parts, latest, modified,
                     metadata);
};
using Listing = std::vector<ListedObject>;

inline constexpr uint32_t kListedObjects = 100;

inline Listing MakeListing() {
  const std::chrono::system_clock::time_point first(
      std::chrono::nanoseconds(1'718'116'200'123'456'789));
  Listing listing;
  for (uint32_t i = 0; i < kListedObjects; ++i) {
    listing.push_back({.bucket = "photos",
                       .name = absl::StrCat("holidays/iceland/IMG_", 143'000 + i, ".jpg"),
                       .version = "5f3c1f5e-8a8f-4e5d-9c41-7b2f8f0f3a10",
                       .etag = "9b2cf535f27731c974343645a3985328",
                       .storage_class = "STANDARD",
                       .size = 7'340'032 + i,
                       .parts = 3,
                       .latest = true,
                       .modified = first + std::chrono::seconds(i),
                       .metadata = {{"content-type", "image/jpeg"}, {"owner", "ana"}}});
  }
  return listing;
}

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_LISTING_H_
