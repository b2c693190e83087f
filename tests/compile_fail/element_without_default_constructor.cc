// expect only: need a default constructor
#include "serialization/messagepack.h"

struct Key {
  explicit Key(int given) : id(given) {}
  int id;
  MSGPACK_DEFINE_MAP(id);
};

absl::Status Read(grid::BytesView bytes, std::vector<Key>& keys) {
  return grid::Decode(bytes, keys);
}
