// expect only: the field 'path' of 'File' would not be sent, because 'Entry' has a macro
#include "serialization/messagepack.h"

struct Entry {
  uint64_t size = 0;
  MSGPACK_DEFINE_MAP(size);
};
struct File : Entry {
  std::string path;
};

absl::Status Use(grid::Buffer& out) { return grid::Encode(File{}, out); }
