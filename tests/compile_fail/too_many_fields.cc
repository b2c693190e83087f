// expect only: too many fields: MSGPACK_DEFINE_MAP takes at most 64
#include "serialization/messagepack.h"

#define FOUR(x) x##0, x##1, x##2, x##3
#define SIXTEEN(x) FOUR(x##0), FOUR(x##1), FOUR(x##2), FOUR(x##3)
#define SIXTY_FOUR SIXTEEN(a), SIXTEEN(b), SIXTEEN(c), SIXTEEN(d)

struct Full {
  int SIXTY_FOUR;
  MSGPACK_DEFINE_MAP(SIXTY_FOUR);
};
struct Overfull {
  int SIXTY_FOUR, last;
  MSGPACK_DEFINE_MAP(SIXTY_FOUR, last);
};
absl::Status Send(grid::Buffer& out) { return grid::Encode(std::pair<Full, Overfull>(), out); }
