#include "handlers/internal/type_name.h"

#include <gtest/gtest.h>

#include <map>
#include <vector>

namespace grid {
namespace {

struct NamedItem {};

TEST(TypeName, IsWrittenAsPeopleWriteIt_ByEitherCompiler) {
  EXPECT_EQ(internal::TypeName<int[2]>().back(), ']');
  EXPECT_EQ(internal::TypeName<std::string>(), "std::string");
  EXPECT_EQ((internal::TypeName<std::map<std::string, std::vector<NamedItem>>>()),
            "std::map<std::string, std::vector<grid::NamedItem>>");
}

}  // namespace
}  // namespace grid
