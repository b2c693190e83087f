// What --compress means to gridnode and gridctl.
#ifndef GRID_TOOLS_COMMON_COMPRESSION_FLAG_H_
#define GRID_TOOLS_COMMON_COMPRESSION_FLAG_H_

#include <string>
#include <vector>

#include "handlers/compression.h"
#include "serialization/zstd_codec.h"

namespace grid::tools {

// With the first of the dictionaries, if there is one, payloads of any size are compressed.
inline Compression CompressionFor(const std::vector<std::string>& dictionaries) {
  Compression compression{.enabled = true};
  if (dictionaries.empty()) return compression;
  compression.dictionary = ZstdCodec::IdOf(dictionaries.front());
  compression.min_bytes = 1;
  return compression;
}

}  // namespace grid::tools

#endif  // GRID_TOOLS_COMMON_COMPRESSION_FLAG_H_
