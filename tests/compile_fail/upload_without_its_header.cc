// expect: include grid/quorum_stream.h to open an upload
#include "grid/peer_group.h"

constexpr grid::StreamHandler<int, int, grid::NoPayload> kWrite{grid::HandlerId{1}};

void Upload(const grid::PeerGroup& group) { auto upload = group.OpenQuorum(kWrite, 1); }
