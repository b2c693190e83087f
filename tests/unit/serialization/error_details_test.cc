#include "serialization/error_details.h"

#include <gtest/gtest.h>

#include <string>

#include "absl/strings/cord.h"

namespace grid::internal {
namespace {

TEST(ErrorDetails, TheSmallestThatFitAreSent_ButNotTheLibrarysOwn) {
  absl::Status error = absl::AbortedError("no");
  error.SetPayload("a/large", absl::Cord(std::string(kMaxErrorDetailBytes, 'x')));
  error.SetPayload("a/small", absl::Cord("s"));
  error.SetPayload("grid/delivery", absl::Cord("3"));
  const EncodedDetails details = EncodeDetails(error, SIZE_MAX);
  EXPECT_FALSE(details.complete);
  EXPECT_EQ(AsText(details.bytes),
            "\x81\xa7"
            "a/small\xc4\x01s");
  EXPECT_TRUE(EncodeDetails(error, 0).bytes.empty());
  EXPECT_TRUE(EncodeDetails(absl::AbortedError("no"), 0).complete);
}

TEST(ErrorDetails, APeerCannotSetTheLibrarysOwn) {
  absl::Status error = absl::AbortedError("no");
  ASSERT_TRUE(DecodeDetails(AsBytes("\x82\xabgrid/closed\xc4\x01x\xa1u\xc4\x01v"), error));
  EXPECT_FALSE(error.GetPayload("grid/closed").has_value());
  EXPECT_EQ(error.GetPayload("u"), absl::Cord("v"));
}

TEST(ErrorDetails, MalformedBytes_ChangeNothing) {
  for (const std::string bytes :
       {"\x90", "\x82\xa1u\xc4\x01v", "\x81\xa1u\xa1v", "\x81\xa1u\xc4\x01vw", "\xde\xff\xff"}) {
    absl::Status error = absl::AbortedError("no");
    EXPECT_FALSE(DecodeDetails(AsBytes(bytes), error));
    EXPECT_EQ(error, absl::AbortedError("no"));
  }
}

}  // namespace
}  // namespace grid::internal
