// expect only: grid::Reused needs an aggregate
#include <string>

#include "handlers/reused.h"

struct Drive {
  Drive() = default;
  std::string path;
  MSGPACK_DEFINE_MAP(path);
};
grid::Reused<Drive> drive;
