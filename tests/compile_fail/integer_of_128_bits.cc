// expect only: an integer of 128 bits can't be sent|this structure can't be sent
#include "serialization/messagepack.h"

absl::Status Use(grid::Buffer& out) { return grid::Encode(__int128_t{1}, out); }
