// gridnode --plugins, with tools/examples/plugin.
#include <filesystem>

#include "grid/version.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {
namespace {

using ::testing::HasSubstr;

class PluginsTest : public ::testing::Test {
 protected:
  void Put(const std::string& path, const std::string& bytes) {
    const std::filesystem::path file = dir_.File("plugins/" + path);
    std::filesystem::create_directories(file.parent_path());
    WriteFile(file, bytes);
    for (const auto& part :
         {file, file.parent_path(), std::filesystem::path(dir_.File("plugins"))}) {
      std::filesystem::permissions(part, std::filesystem::perms::owner_all);
    }
  }
  Arguments Flags() { return {"--local", names_.node, "--plugins", dir_.File("plugins")}; }
  // Also removes the plugins.
  std::string Refusal(int status = 2) {
    const Result result = RunProgram(Arguments{kGridnode} + Flags());
    EXPECT_EQ(result.status, status) << result.err;
    EXPECT_EQ(result.out, "");
    std::filesystem::remove_all(dir_.File("plugins"));
    return result.err;
  }

  const std::string greeter_ = ReadWholeFile(ProgramPath("example_plugin.so"));
  TempDir dir_;
  Names names_;
};

TEST_F(PluginsTest, HandlersAndActorsRunInTheRealmOfTheirFolder) {
  Put("shop/greeter.so", greeter_);
  Put("shop/README", "text");
  Put("shop/.greeter.so", "half a copy");
  const std::unique_ptr<Process> node = StartNode(Flags());
  ASSERT_NE(node, nullptr);
  const Arguments remote = {"--remote", names_.node};
  EXPECT_EQ(RunProgram(Arguments{kGridctl, "call", "greet", "--payload", "\"Ada\""} + remote).out,
            "\"Welcome to shop, Ada\"\n");
  const Arguments visit =
      Arguments{kGridctl, "ask", "shop/visits/ada", "1", "--type", "visit"} + remote;
  Result first;
  ASSERT_TRUE(WaitUntil([&] { return (first = RunProgram(visit)).status != 1; }));
  EXPECT_EQ(first.out, "1\n") << first.err;
  EXPECT_EQ(RunProgram(visit).out, "2\n");
  node->Signal(SIGTERM);
  EXPECT_EQ(node->Wait(kLimit), 0) << node->err();
}

TEST_F(PluginsTest, WhatCannotBeLoaded_StopsTheStartAndIsNamed) {
  EXPECT_THAT(Refusal(), OneLineWith("plugins: No such file or directory"));

  std::string older = greeter_;
  const std::string release = "for release " GRID_VERSION;
  older.replace(older.find(release), release.size(), "for release 0.0.9");
  Put("shop/greeter.so", older);
  EXPECT_THAT(
      Refusal(),
      OneLineWith(
          "shop/greeter.so: was built for release 0.0.9, but this is release " GRID_VERSION));

  for (const size_t size : {size_t{10}, size_t{100}, greeter_.find(release) + release.size() + 1}) {
    Put("shop/greeter.so", greeter_.substr(0, size));
    EXPECT_THAT(Refusal(), OneLineWith("shop/greeter.so: is truncated")) << size;
  }
  Put("shop/greeter.so", "text");
  EXPECT_THAT(Refusal(), OneLineWith("is not a plugin"));
  Put("shop/big.so", "");
  std::filesystem::resize_file(dir_.File("plugins/shop/big.so"), (size_t{1} << 30) + 1);
  EXPECT_THAT(Refusal(), OneLineWith("big.so: has more than 1073741824 bytes"));
  Put("greeter.so", greeter_);
  EXPECT_THAT(Refusal(), OneLineWith("move it into a subfolder"));
  for (const std::string part : {"plugins/shop/greeter.so", "plugins/shop", "plugins"}) {
    Put("shop/greeter.so", greeter_);
    std::filesystem::permissions(dir_.File(part), std::filesystem::perms::all);
    EXPECT_THAT(Refusal(), OneLineWith(part + ": every user can write to it"));
  }

  // Both register the same handler.
  Put("a/greeter.so", greeter_);
  Put("b/greeter.so", greeter_);
  EXPECT_THAT(Refusal(1), HasSubstr("b/greeter.so: "));
}

TEST_F(PluginsTest, AReloadLoadsNewPlugins_WithTheirActors) {
  Put("shop/README", "text");
  const std::unique_ptr<Process> node = StartNode(Flags());
  ASSERT_NE(node, nullptr);
  const auto run = [&](const Arguments& command) {
    return RunProgram(Arguments{kGridctl} + command + Arguments{"--remote", names_.node});
  };
  Put("shop/greeter.so", greeter_.substr(0, 100));
  EXPECT_THAT(run({"reload"}).err, HasSubstr("greeter.so: is truncated"));
  Put("shop/greeter.so", greeter_);
  EXPECT_THAT(run({"reload"}).out, HasSubstr("loaded the plugin"));
  EXPECT_EQ(run({"reload"}).out, names_.node + "  settings reloaded\n");
  EXPECT_EQ(run({"call", "greet", "--payload", "\"Ada\""}).out, "\"Welcome to shop, Ada\"\n");
  EXPECT_TRUE(WaitUntil([&] {
    return run({"ask", "shop/visits/ada", "1", "--type", "visit"}).out == "1\n";
  }));
}

}  // namespace
}  // namespace grid::live
