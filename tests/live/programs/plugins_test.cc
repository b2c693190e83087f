// gridnode --plugins, with tools/examples/plugin and counter_plugin.cc.
#include <atomic>
#include <boost/asio/use_future.hpp>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <thread>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_replace.h"
#include "grid/actor/publisher.h"
#include "grid/node.h"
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

class ProtoPluginTest : public PluginsTest {
 protected:
  Result Reload() { return RunProgram({kGridctl, "reload", "--remote", names_.node}); }
  // `action` is for the static constructor of proto_plugin.cc.
  void ExpectDuplicateIsFound(const char* action) {
    setenv("PROTO_PLUGIN_ACTION", action, /*overwrite=*/1);
    const absl::Cleanup unset = [] { unsetenv("PROTO_PLUGIN_ACTION"); };
    Put("shop/a.so", own_);
    Put("shop/b.so", own_);
    EXPECT_THAT(Refusal(), OneLineWith("b.so: repeats Protobuf definitions"));
  }

  const std::string own_ = ReadWholeFile(ProgramPath("own_proto_plugin.so"));
  const std::string shared_ = ReadWholeFile(ProgramPath("shared_proto_plugin.so"));
  const std::string other_file_ =
      absl::StrReplaceAll(own_, {{"proto_plugin.proto", "other_plugin.proto"}});
};

TEST_F(ProtoPluginTest, DuplicateFailsTheStartAndIsNamed) {
  for (const std::string& duplicate : {own_, shared_, other_file_}) {
    Put("shop/a.so", own_);
    Put("shop/b.so", duplicate);
    EXPECT_THAT(Refusal(), OneLineWith("b.so: repeats Protobuf definitions"));
  }
}

TEST_F(ProtoPluginTest, DuplicateFailsTheReloadAndLeavesNothingLoaded) {
  Put("shop/a.so", own_);
  const std::unique_ptr<Process> node = StartNode(Flags());
  ASSERT_NE(node, nullptr);
  Put("shop/b.so", own_);
  EXPECT_THAT(Reload().err, ::testing::ContainsRegex("b.so: repeats .*proto_plugin.proto"));
  Put("shop/b.so", other_file_);
  EXPECT_THAT(Reload().err, ::testing::ContainsRegex("b.so: repeats .*plugin_test.FirstItem"));
  // In the descriptor, the name follows its length. The names of C++ symbols must stay.
  Put("shop/b.so", absl::StrReplaceAll(other_file_, {{"\011FirstItem", "\011OtherItem"}}));
  EXPECT_THAT(Reload().out, HasSubstr("loaded the plugin"));
}

TEST_F(ProtoPluginTest, TheTrialRunsNoForkHandler) { ExpectDuplicateIsFound("forbid fork"); }

TEST_F(ProtoPluginTest, ATrialThatInheritsAHeldLockIsRepeated) {
  ExpectDuplicateIsFound("hold lock");
}

TEST_F(ProtoPluginTest, AConstructorMayWaitForItsOwnLock) {
  ExpectDuplicateIsFound("wait for own lock");
}

TEST_F(ProtoPluginTest, AStaticConstructorTakesEffectOnce) {
  const TempDir logs;
  setenv("PROTO_PLUGIN_LOG", logs.File("log").c_str(), /*overwrite=*/1);
  const absl::Cleanup unset = [] { unsetenv("PROTO_PLUGIN_LOG"); };
  Put("shop/a.so", own_);
  const std::unique_ptr<Process> node = StartNode(Flags());
  ASSERT_NE(node, nullptr);
  EXPECT_EQ(ReadWholeFile(logs.File("log")), "loaded\n");
}

TEST_F(ProtoPluginTest, VersionsShareMessagesThroughALibrary) {
  Put("shop/a.so", shared_);
  const std::unique_ptr<Process> node = StartNode(Flags());
  ASSERT_NE(node, nullptr);
  Put("shop/b.so", shared_);
  EXPECT_THAT(Reload().out, HasSubstr("loaded the plugin"));
}

class CounterPluginTest : public PluginsTest {
 protected:
  static constexpr MessageType<int, int> kCounterAdd{"add"};
  static constexpr MessageType<int, int> kCounterVersion{"version"};

  void SetUp() override { setenv("COUNTER_STATE", dir_.File("state").c_str(), 1); }

  // Like install(1), this never writes into a loaded file.
  void Install(const std::string& file, char version) {
    const std::string mark = "counter plugin version ";
    std::string bytes = ReadWholeFile(ProgramPath("counter_plugin.so"));
    for (size_t at = bytes.find(mark); at != std::string::npos; at = bytes.find(mark, at + 1)) {
      bytes[at + mark.size()] = version;
    }
    Remove(file);
    Put("shop/" + file, bytes);
  }
  void Remove(const std::string& file) {
    std::filesystem::remove(dir_.File("plugins/shop/" + file));
  }

  void Launch(size_t member) {
    Arguments command = {kGridnode, "--local", members_[member], "--plugins", dir_.File("plugins")};
    for (const std::string& peer : members_) command = command + Arguments{"--peer", peer};
    nodes_[member] =
        std::make_unique<Process>(command + Arguments{"--admin", AddressOf(admins_[member])});
  }
  bool AwaitReady(size_t member) {
    return nodes_[member]->WaitForOutput("ready ", kLimit) && WaitUntil([&] {
             return Http(admins_[member], "GET", "/readyz").starts_with("HTTP/1.1 200");
           });
  }
  bool StartCluster(size_t size) {
    nodes_.resize(size);
    for (size_t i = 0; i < size; ++i) {
      members_.push_back(absl::StrCat("http://127.0.0.1:", FreePort()));
      admins_.push_back(absl::StrCat("http://127.0.0.1:", FreePort()));
    }
    for (size_t i = 0; i < size; ++i) Launch(i);
    for (size_t i = 0; i < size; ++i) {
      if (!AwaitReady(i)) return false;
    }
    NodeOptions options{.members = members_, .client = true};
    options.manager.log = NullLog();
    return client_.emplace(options).Start().ok();
  }
  bool Restart(size_t member) {
    nodes_[member]->Signal(SIGTERM);
    EXPECT_EQ(nodes_[member]->Wait(kLimit), 0) << nodes_[member]->err();
    Launch(member);
    return AwaitReady(member);
  }
  Result Control(const Arguments& command, size_t member = 0) {
    return RunProgram(Arguments{kGridctl} + command + Arguments{"--remote", members_[member]});
  }
  int Ask(const std::string& actor, const MessageType<int, int>& type, int number = 0) {
    const absl::StatusOr<Answer<int>> answer =
        client_->To("shop/" + actor).CallBlocking(type, number);
    EXPECT_EQ(answer.status(), absl::OkStatus()) << actor;
    return answer.ok() ? answer->value : -1;
  }

  std::vector<std::string> members_, admins_;
  std::vector<std::unique_ptr<Process>> nodes_;
  std::optional<grid::Node> client_;
};

TEST_F(CounterPluginTest, CountsStayExactThroughAReplacementAndARollingRestart) {
  constexpr int kCounters = 60, kSubscribers = 3;
  Install("counter-1.so", '1');
  ASSERT_TRUE(StartCluster(3));
  const auto counter = [](int key) { return absl::StrCat("counter/", key); };
  for (int key = 0; key < kCounters; ++key) ASSERT_EQ(Ask(counter(key), kCounterVersion), 1);
  const Publisher orders(client_->To(Selector::Under(*Path::Parse("shop/orders")), Routing::All()));
  int rounds = 0, published = 0;
  {
    std::atomic<bool> done{false};
    std::thread calls([&] {
      for (; !done; ++rounds) {
        for (int key = 0; key < kCounters; ++key) Ask(counter(key), kCounterAdd, 1);
      }
    });
    std::thread publications([&] {
      for (; !done; ++published) {
        EXPECT_EQ(orders.Send(kCounterAdd, 1, asio::use_future).get(), absl::OkStatus());
      }
    });
    const absl::Cleanup join = [&] {
      done = true;
      calls.join();
      publications.join();
    };
    Install("counter-2.so", '2');
    for (size_t member = 0; member < 3; ++member) {
      const Result reload = Control({"reload"}, member);
      ASSERT_EQ(reload.status, 0) << reload.err;
    }
    for (int key = 0; key < kCounters; ++key) {
      ASSERT_TRUE(WaitUntil([&] { return Ask(counter(key), kCounterVersion) != 1; }));
    }
    for (const std::string& member : members_) {
      const auto shown =
          ::testing::ContainsRegex(PortOf(member) + "\"?: shop/counter=2,shop/isolated=2\n");
      ASSERT_TRUE(WaitUntil([&] { return ::testing::Value(Control({"status"}).out, shown); }));
    }
    for (size_t member = 0; member < 3; ++member) ASSERT_TRUE(Restart(member));
  }
  EXPECT_GT(rounds, 0);
  EXPECT_GT(published, 0);
  for (int key = 0; key < kCounters; ++key) {
    EXPECT_EQ(Ask(counter(key), kCounterAdd), rounds + (key < kSubscribers ? published : 0)) << key;
    EXPECT_EQ(Ask(counter(key), kCounterVersion), 2);
  }
}

TEST_F(CounterPluginTest, FailedPluginChangesNothingAndTheNewestHandlersWinAtAStart) {
  const Arguments handler = {"call", "counter_version", "--payload", "0"};
  Install("a.so", '1');
  ASSERT_TRUE(StartCluster(1));
  Install("c.so", '9');
  EXPECT_THAT(Control({"reload"}).err, HasSubstr("c.so: version 9 is broken"));
  Install("c.so", '2');
  EXPECT_THAT(Control({"reload"}).err, HasSubstr("use a new file name"));
  Remove("c.so");
  Install("d.so", '1');
  EXPECT_THAT(Control({"reload"}).err, HasSubstr("needs a greater Kind::version"));
  Remove("d.so");
  EXPECT_EQ(Ask("counter/7", kCounterVersion), 1);

  Install("b.so", '3');
  Install("e.so", '2');
  EXPECT_EQ(Control({"reload"}).status, 0);
  EXPECT_EQ(Ask("counter/8", kCounterVersion), 3);
  EXPECT_EQ(Control(handler).out, "1\n");
  ASSERT_TRUE(Restart(0));
  EXPECT_EQ(Control(handler).out, "3\n");
}

TEST_F(CounterPluginTest, HandlerCannotBeUnregistered) {
  Install("counter.so", '1');
  ASSERT_TRUE(StartCluster(1));
  EXPECT_EQ(Control({"call", "counter_version", "--payload", "1"}).out,
            absl::StrCat(static_cast<int>(absl::StatusCode::kFailedPrecondition), "\n"));
  EXPECT_EQ(Control({"call", "counter_version", "--payload", "0"}).out, "1\n");
}

TEST_F(CounterPluginTest, StartAcceptsAPredecessorThatRegistersItsHandlersFirst) {
  Install("counter.so", '0');
  Install("counter-2.so", '2');  // is loaded first
  ASSERT_TRUE(StartCluster(1));
  EXPECT_EQ(Control({"call", "counter_version", "--payload", "0"}).out, "2\n");
  EXPECT_EQ(Ask("counter/7", kCounterVersion), 2);
}

TEST_F(CounterPluginTest, IsolatedActorCrashesAloneAndRestartsFromTheLoadedFile) {
  Install("counter.so", '1');
  ASSERT_TRUE(StartCluster(1));
  for (const char* actor : {"counter/7", "isolated/a", "isolated/b"}) {
    EXPECT_EQ(Ask(actor, kCounterAdd, 5), 5);
  }
  Install("counter.so", '2');
  static constexpr MessageType<int, int> kCounterCrash{"crash"};
  const absl::Status crashed =
      client_->To("shop/isolated/a").CallBlocking(kCounterCrash, 0).status();
  EXPECT_THAT(crashed.ToString(), HasSubstr("was killed by signal"));
  EXPECT_EQ(Ask("isolated/a", kCounterVersion), 1);
  EXPECT_EQ(Ask("isolated/b", kCounterAdd), 5);
  EXPECT_EQ(Ask("counter/7", kCounterAdd), 5);
}

TEST_F(CounterPluginTest, IsolatedActorSavesInItsHookAndAFailureReachesTheStop) {
  Install("counter-1.so", '1');
  ASSERT_TRUE(StartCluster(1));
  EXPECT_EQ(Ask("isolated/a", kCounterAdd, 5), 5);
  Install("counter-2.so", '2');
  ASSERT_EQ(Control({"reload"}).status, 0);
  ASSERT_TRUE(WaitUntil([&] { return Ask("isolated/a", kCounterVersion) != 1; }));
  EXPECT_EQ(Ask("isolated/a", kCounterAdd), 5);

  std::filesystem::remove_all(dir_.File("state"));
  WriteFile(dir_.File("state"), "no folder");
  nodes_[0]->Signal(SIGTERM);
  nodes_[0]->Wait(kLimit);
  EXPECT_THAT(nodes_[0]->err(), HasSubstr("1 stop hooks failed"));
}

}  // namespace
}  // namespace grid::live
