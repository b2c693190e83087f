// expect only: grid::Reused needs a MSGPACK_DEFINE macro that lists every field
#include <string>

#include "handlers/reused.h"

struct Drive {
  std::string path, unlisted;
  MSGPACK_DEFINE_MAP(path);
};
grid::Reused<Drive> drive;
