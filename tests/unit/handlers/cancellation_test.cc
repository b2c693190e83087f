#include "handlers/cancellation.h"

#include <gtest/gtest.h>

#include <vector>

namespace grid {
namespace {

// With a search for each owner, this would not end within the time limit of the test.
TEST(CancellationTest, OfVeryManyOwners_ThoseThatRemainRunInTheirOrder) {
  const std::vector<char> owners(300'000);
  Cancellation cancellation;
  std::vector<size_t> ran;
  for (size_t i = 0; i < owners.size(); ++i) {
    cancellation.OnCancel([&ran, i] { ran.push_back(i); }, &owners[i]);
  }
  cancellation.OnCancel([&ran] { ran.push_back(1); }, owners.data());
  for (size_t i = 0; i < owners.size(); ++i) {
    if (i % 100'000 != 0) cancellation.Forget(&owners[i]);
  }
  cancellation.Cancel(absl::CancelledError("cancelled"));
  EXPECT_EQ(ran, (std::vector<size_t>{0, 100'000, 200'000, 1}));
}

}  // namespace
}  // namespace grid
