// Serve and Remote, between two managers with their own threads.
#include "grid/remote.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <any>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/use_future.hpp>
#include <numeric>

#include "grid/peer_group.h"
#include "handlers/reused.h"
#include "tests/live/default_pair.h"

namespace grid::remote_test {

using ::testing::HasSubstr;

struct Info {
  std::string path;
  uint64_t size = 0;
};

// Counts its copies.
struct Counted {
  Counted() = default;
  Counted(Counted&&) = default;
  Counted& operator=(Counted&&) = default;
  Counted(const Counted& other) : text(other.text) { ++copies; }
  static inline std::atomic<int> copies = 0;
  std::string text;
  MSGPACK_DEFINE_MAP(text);
};

struct Health {
  virtual ~Health() = default;
  virtual absl::Status Ping() const = 0;
  virtual int Version() = 0;
};

struct Disk : Health {
  virtual absl::StatusOr<Info> Stat(std::string_view path) const noexcept = 0;
  virtual uint64_t Write(const std::string& path, uint64_t offset, std::span<const uint8_t> data,
                         std::optional<int> copies) = 0;
  virtual asio::awaitable<absl::StatusOr<int>> Sum(std::span<const int> numbers) = 0;
  virtual asio::awaitable<absl::Status> Remove(std::string&& path, RequestContext&) = 0;
  virtual Reused<std::vector<Info>> List(Counted prefix) = 0;
  virtual absl::Status Format() { return absl::OkStatus(); }
  int Version() override { return 1; }

 private:
  virtual void Wipe() = 0;
};

struct MemoryDisk final : Disk {
  absl::Status Ping() const override { return absl::OkStatus(); }
  absl::StatusOr<Info> Stat(std::string_view path) const noexcept override {
    if (path.empty()) return absl::NotFoundError("no path");
    return Info{std::string(path), 7};
  }
  uint64_t Write(const std::string&, uint64_t offset, std::span<const uint8_t> data,
                 std::optional<int> copies) override {
    return offset + data.size() * static_cast<size_t>(copies.value_or(1));
  }
  asio::awaitable<absl::StatusOr<int>> Sum(std::span<const int> numbers) override {
    co_await asio::post(co_await asio::this_coro::executor, asio::use_awaitable);
    co_return std::accumulate(numbers.begin(), numbers.end(), 0);
  }
  asio::awaitable<absl::Status> Remove(std::string&& path, RequestContext& context) override {
    co_return context.caller().is_client ? absl::PermissionDeniedError(path) : absl::OkStatus();
  }
  Reused<std::vector<Info>> List(Counted prefix) override {
    return Reused<std::vector<Info>>({{prefix.text, 1}});
  }
  void Wipe() override {}
};

// The same interface in other releases of the program.
namespace other {
struct Disk {
  virtual ~Disk() = default;
  virtual uint64_t Write(const Bytes& data, std::optional<bool> sync, uint64_t offset,
                         std::string path) = 0;
  virtual absl::StatusOr<Info> Stat(const std::string& name) = 0;
  virtual absl::StatusOr<int> Sum(std::optional<std::vector<int>> numbers) = 0;
  virtual absl::Status Remove(std::optional<std::string> path) = 0;
  virtual absl::Status Format() = 0;
  virtual absl::Status Wipe() = 0;
};
struct Health {
  virtual ~Health() = default;
  virtual int Version() = 0;
};
}  // namespace other

class RemoteTest : public ::testing::Test {
 protected:
  RemoteTest() {
    EXPECT_EQ(Serve<Disk>(*pair_.server, std::make_shared<MemoryDisk>()), absl::OkStatus());
    pair_.Connect();
  }
  template <typename T>
  static T Await(asio::awaitable<T> call) {
    asio::io_context io;
    auto result = asio::co_spawn(io, std::move(call), asio::use_future);
    io.run();
    return result.get();
  }

  live::DefaultPair pair_;
};

TEST_F(RemoteTest, CallsEachFormOfFunction) {
  const Remote<Disk> disk(pair_.peer);
  EXPECT_EQ(disk.Ping.Blocking(), absl::OkStatus());
  EXPECT_EQ(Await(disk.Ping()), absl::OkStatus());
  EXPECT_EQ(disk.Stat.Blocking("/d1").value().path, "/d1");
  EXPECT_TRUE(absl::IsNotFound(Await(disk.Stat("")).status()));
  EXPECT_EQ(disk.Write.Blocking("a", 40, Bytes{1, 2}, 3).value(), 46u);
  EXPECT_EQ(Await(disk.Sum(std::vector{1, 2, 300})).value(), 303);
  EXPECT_TRUE(absl::IsPermissionDenied(Await(disk.Remove("a"))));
  EXPECT_TRUE(absl::IsDeadlineExceeded(disk.Ping.Blocking({.timeout = std::chrono::seconds(-1)})));
}

TEST_F(RemoteTest, CopiesNoArgument) {
  Counted prefix;
  prefix.text = "a";
  EXPECT_EQ(Remote<Disk>(pair_.peer).List.Blocking(prefix).value()->at(0).path, "a");
  EXPECT_EQ(Counted::copies, 0);
}

TEST_F(RemoteTest, CallOutlivesItsRemoteAndItsArguments) {
  auto call = Remote<Disk>(pair_.peer).Stat(std::string(100, 'x'));
  EXPECT_EQ(Await(std::move(call)).value().path, std::string(100, 'x'));
}

TEST_F(RemoteTest, ParametersTravelByNameAndOnlyAnOptionalMayBeMissing) {
  const Remote<other::Disk> disk(pair_.peer);
  EXPECT_EQ(disk.Write.Blocking({1, 2, 3}, std::nullopt, 10, "a").value(), 13u);
  const absl::Status unknown = disk.Write.Blocking({}, false, 10, "a").status();
  EXPECT_TRUE(absl::IsInvalidArgument(unknown));
  EXPECT_THAT(unknown.ToString(), HasSubstr("sync"));
  EXPECT_THAT(disk.Remove.Blocking(std::nullopt).ToString(),
              HasSubstr(R"("path" is missing or nil)"));
  EXPECT_EQ(disk.Sum.Blocking(std::nullopt).value(), 0);
  const absl::Status renamed = disk.Stat.Blocking("/d1").status();
  EXPECT_TRUE(absl::IsInvalidArgument(renamed));
  EXPECT_THAT(std::string(renamed.message()), HasSubstr(R"(field "name")"));
  for (const std::string payload : {"", "\xc0", "\x80"}) {
    const auto call = [&](HandlerId id) {
      return pair_.peer.RequestBlocking(id, AsBytes(payload)).status();
    };
    EXPECT_THAT(std::string(call(kMethod<^^Disk::Stat>.id()).message()), HasSubstr("is missing"));
    EXPECT_EQ(call(kMethod<^^Disk::Ping>.id()), absl::OkStatus());
  }
}

TEST_F(RemoteTest, ServesOnlyPublicPureVirtualFunctions) {
  const Remote<other::Disk> disk(pair_.peer);
  EXPECT_TRUE(absl::IsUnimplemented(disk.Format.Blocking()));
  EXPECT_TRUE(absl::IsUnimplemented(disk.Wipe.Blocking()));
  EXPECT_TRUE(absl::IsUnimplemented(Remote<other::Health>(pair_.peer).Version.Blocking().status()));
}

TEST_F(RemoteTest, TakesSubroutesAndGroups) {
  const auto second = std::make_shared<MemoryDisk>();
  EXPECT_TRUE(absl::IsAlreadyExists(Serve<Disk>(*pair_.server, second)));
  EXPECT_TRUE(absl::IsInvalidArgument(Serve<Disk>(*pair_.server, nullptr, {.subroute = "d2"})));
  ASSERT_EQ(Serve<Disk>(*pair_.server, second, {.subroute = "d2"}), absl::OkStatus());
  EXPECT_EQ(Remote<Disk>(pair_.peer.Subroute("d2")).Ping.Blocking(), absl::OkStatus());
  const PeerGroup group = PeerGroup::Of(*pair_.client, {pair_.server->local()}).value();
  EXPECT_EQ(Remote<Disk>(group.Hedged()).Ping.Blocking(), absl::OkStatus());
  EXPECT_EQ(group.QuorumBlocking(kMethod<^^Disk::Stat>, {.path = "/d1"}).value().size(), 1u);
}

template <typename T>
struct Store {
  virtual ~Store() = default;
  virtual T Get(const T& key) = 0;
};
struct[[= Named{"Numbers"}]] NumberStore : Store<int> {};

// clang-format off
template <typename Row> struct [[=Named{"Table"}]] Table { virtual absl::Status Put(const Row& row) = 0; };
struct [[=Named{"Orders"}]] Orders : Table<int> {};
// clang-format on

TEST(Method, NamedClassTakesPrecedenceOverItsTemplate) {
  EXPECT_EQ(kMethod<^^Table<int>::Put>.id().name(), "Table.Put");
  EXPECT_EQ((kMethod<^^Orders::Put, Orders>.id().name()), "Orders.Put");
}

TEST(Method, IsNamedAfterTheClassThatDeclaresIt) {
  EXPECT_EQ(kMethod<^^Disk::Stat>.id().name(), "Disk.Stat");
  EXPECT_EQ(kMethod<^^Disk::Stat>.id().value(), internal::DerivedId("Disk.Stat"));
  EXPECT_EQ(kMethod<^^Disk::Ping>.id().name(), "Health.Ping");
  EXPECT_EQ((kMethod<^^NumberStore::Get, NumberStore>.id().name()), "Numbers.Get");
}

// clang-format off
struct Unnamed { virtual int Trim(int) = 0; };
struct Overloaded : Health { using Health::Ping; virtual absl::Status Ping(int times) = 0; };
struct Fills { virtual int Fill(std::string& out) = 0; };
struct Points { virtual int Read(std::span<char> into) = 0; };
struct Borrows { virtual int Find(std::optional<std::string_view> prefix) = 0; };
struct Id { explicit Id(int); int value; MSGPACK_DEFINE(value); };
struct Constructs { virtual int Get(Id id) = 0; };
struct ReturnsVoid { virtual asio::awaitable<void> Sync() = 0; };
struct ReturnsReference { virtual const std::string& Name() = 0; };
struct Operator { virtual int operator()(int level) = 0; };
struct Defaults { virtual int Copy(std::optional<int> copies = 3) = 0; };
struct Wide { virtual __int128_t Sum() = 0; };
struct ReturnsAny { virtual std::any Find() = 0; };
struct EarlyAttachment { virtual int Put(Attachment data, int offset) = 0; };
struct EarlyContext { virtual int Get(RequestContext& context, int offset) = 0; };
struct CopiesStream { virtual absl::Status List(Writer<int> out) = 0; };
struct WritesAndReturns { virtual int List(Writer<int>& out) = 0; };
struct WritesViews { virtual absl::Status List(Writer<std::string_view>& out) = 0; };
struct Reserved { [[=MethodOptions{.id = 250}]] virtual int Get() = 0; };
struct Queue { virtual int Write() = 0; };
struct Replica { virtual int Scan() = 0; };
struct Colliding : Queue, Replica {};
// clang-format on

consteval std::string MistakeInOnlyMethod(std::meta::info interface) {
  return internal::MistakeInMethod(internal::MethodsOf(interface)[0]);
}

TEST(Method, MistakesNameTheirFunction) {
  const auto expect = [](const char* mistake, const char* text) {
    EXPECT_THAT(mistake, ::testing::ContainsRegex(text));
  };
  using internal::MistakeInInterface;
  expect(std::define_static_string(MistakeInOnlyMethod(^^Unnamed)), "'Trim'.* needs a name");
  expect(std::define_static_string(MistakeInInterface(^^Overloaded)), "'Ping'.* overloaded");
  expect(std::define_static_string(MistakeInOnlyMethod(^^Fills)), "'out' of 'Fill'.* non-const");
  expect(std::define_static_string(MistakeInOnlyMethod(^^Points)), "'into' of 'Read'");
  expect(std::define_static_string(MistakeInOnlyMethod(^^Borrows)), "'prefix' of 'Find'.* own");
  expect(std::define_static_string(MistakeInOnlyMethod(^^Constructs)), "'id' of 'Get'.* default");
  expect(std::define_static_string(MistakeInOnlyMethod(^^ReturnsVoid)), "'Sync'.* void");
  expect(std::define_static_string(MistakeInOnlyMethod(^^ReturnsReference)), "'Name'.* reference");
  expect(std::define_static_string(MistakeInInterface(^^Operator)), "operator.* plain name");
  expect(std::define_static_string(MistakeInInterface(^^MemoryDisk)),
         "MemoryDisk.* no public pure");
  expect(std::define_static_string(MistakeInOnlyMethod(^^Defaults)),
         "'copies' of 'Copy'.* default");
  expect(std::define_static_string(MistakeInOnlyMethod(^^Wide)), "'Sum'.* 128");
  expect(std::define_static_string(MistakeInOnlyMethod(^^ReturnsAny)), "'Find'.*any");
  expect(std::define_static_string(MistakeInOnlyMethod(^^EarlyAttachment)),
         "'data' of 'Put'.* last");
  expect(std::define_static_string(MistakeInOnlyMethod(^^EarlyContext)), "'Get'.* last");
  expect(std::define_static_string(MistakeInOnlyMethod(^^CopiesStream)), "'List'.* reference");
  expect(std::define_static_string(MistakeInOnlyMethod(^^WritesAndReturns)), "'List'.*Status");
  expect(std::define_static_string(MistakeInOnlyMethod(^^WritesViews)), "'List'.* own");
  expect(std::define_static_string(MistakeInOnlyMethod(^^Reserved)), "id of 'Get'");
  expect(std::define_static_string(MistakeInInterface(^^Store<int>)), "'Get'.*Named");
  expect(std::define_static_string(MistakeInInterface(^^Colliding)), "'Scan'.* id of 'Write'");
}

}  // namespace grid::remote_test
