// The memory of an idle connection after a burst.
#include <gtest/gtest.h>

#include <string>

#include "tests/heap_bytes.h"
#include "tests/live/default_pair.h"
#include "tests/live/embedding_kit.h"

namespace grid::live {
namespace {

TEST(IdleMemory, ConnectionReturnsItsReceiveBufferAndGoesOn) {
  constexpr HandlerId kDiscard{9};
  // Without fragments the whole request is in that buffer, and the pool keeps no block of this size.
  const std::string request(size_t{24} << 20, 'x');
  DefaultPair pair({.extensions = {.fragment_bytes = 0}});
  ASSERT_EQ(pair.server->RegisterSingle(
                {.id = kDiscard, .run_on = RunOn::kIoThread},
                [](BytesView, RequestContext&) -> absl::StatusOr<Buffer> { return Buffer(); }),
            absl::OkStatus());
  pair.Connect();
  const size_t before = HeapBytes();
  ASSERT_EQ(pair.peer.RequestBlocking(kDiscard, AsBytes(request)).status(), absl::OkStatus());
  EXPECT_TRUE(WaitFor([&] { return HeapBytes() < before + request.size() / 4; }));
  EXPECT_EQ(pair.peer.RequestBlocking(kDiscard, AsBytes(request)).status(), absl::OkStatus());
  EXPECT_EQ(pair.client->Stats().total.connects, 1u);
}

}  // namespace
}  // namespace grid::live
