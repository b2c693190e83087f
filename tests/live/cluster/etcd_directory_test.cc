// The contract of directories, on a real etcd; and what is its own. Each test starts an etcd, and
// ends it.
#include "grid/directory/etcd_directory.h"

#include <gtest/gtest.h>

#include <sys/resource.h>
#include <chrono>
#include <set>
#include <thread>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/directory/etcd_state_store.h"
#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "grid/directory/internal/etcd/etcd_keys.h"
#include "grid/loop/io_strand.h"
#include "grid/testing/capture_log.h"
#include "grid/testing/tcp_proxy.h"
#include "grid/testing/virtual_clock.h"
#include "tests/directory/contract.h"
#include "tests/live/etcd_process.h"
#include "tests/live/raw_socket.h"
#include "tests/live/test_certificates.h"

namespace grid {
namespace {

using Etcd = live::EtcdProcess;

// Stops before it destroys the exchanges that are still pending, because the invariant of their timers
// allows that only on the strand or after a stop.
struct StoppedAtEnd : asio::io_context {
  ~StoppedAtEnd() { stop(); }
};

bool RunIo(asio::io_context& io, absl::FunctionRef<bool()> predicate, Duration limit) {
  const TimePoint end = std::chrono::steady_clock::now() + limit;
  auto guard = asio::make_work_guard(io);
  while (!predicate()) {
    if (std::chrono::steady_clock::now() >= end) return false;
    io.run_one_for(milliseconds(5));
  }
  return true;
}

class EtcdWorld final : public World {
 public:
  explicit EtcdWorld(WorldOptions options) : options_(std::move(options)) {
    for (int member = 0; member < kMembers; ++member) {
      proxies_[member] = std::make_unique<testing::TcpProxy>(testing::TcpProxyOptions());
      Heal(member);
      Start(member);
    }
  }
  ~EtcdWorld() override {
    for (int member = 0; member < kMembers; ++member) Kill(member);
  }

  Directory& At(int member) override { return *directories_[member]; }
  std::string MemberName(int member) override { return "http://node" + std::to_string(member); }
  void Kill(int member) override {
    directories_[member].reset();
    RunFor(milliseconds(20));
  }
  void Start(int member) override {
    DirectoryOptions options;
    options.io = &io_;
    options.member = MemberName(member);
    options.lease = Lease();
    options.log = NullLog();
    options_.adjust(member, options);
    auto directory =
        MakeEtcdDirectory({.endpoints = {"http://" + proxies_[member]->address()}}, options);
    ASSERT_TRUE(directory.ok()) << directory.status();
    directories_[member] = *std::move(directory);
  }
  void Cut(int member) override {
    proxies_[member]->Forward(1);
    proxies_[member]->CloseConnections();
  }
  void Heal(int member) override { proxies_[member]->Forward(etcd_.port()); }
  void KillServer() override { etcd_.Kill(); }
  void StartServer() override { etcd_.Start(); }
  bool RunUntil(absl::FunctionRef<bool()> predicate, Duration limit) override {
    return RunIo(io_, predicate, limit);
  }
  TimePoint Now() override { return std::chrono::steady_clock::now(); }
  milliseconds Lease() override { return seconds(6); }

  Etcd& etcd() { return etcd_; }

 private:
  const WorldOptions options_;
  Etcd etcd_;
  StoppedAtEnd io_;
  std::unique_ptr<testing::TcpProxy> proxies_[kMembers];
  std::unique_ptr<Directory> directories_[kMembers];
};

std::unique_ptr<World> MakeEtcdWorld(WorldOptions options) {
  return std::make_unique<EtcdWorld>(std::move(options));
}

INSTANTIATE_TEST_SUITE_P(Etcd, DirectoryContract, ::testing::Values(&MakeEtcdWorld));

class EtcdDirectoryTest : public DirectoryContract {
 protected:
  EtcdWorld& etcd_world() { return static_cast<EtcdWorld&>(world()); }
};

TEST_P(EtcdDirectoryTest, WatchesOfCachesWarnAtHalfOfTheDescriptors) {
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  Make({.adjust = [log](int, DirectoryOptions& options) { options.log = log; }});
  std::vector<Watcher> caches;
  while (caches.size() < 10) {
    EXPECT_EQ(NextText(caches.emplace_back(At(0).WatchForCache(Under("r")).value())), "snapshot");
  }
  EXPECT_EQ(log->Count("ulimit -n"), 0u);
  rlimit usual{};
  getrlimit(RLIMIT_NOFILE, &usual);
  const absl::Cleanup restore = [&] { setrlimit(RLIMIT_NOFILE, &usual); };
  const rlimit low{22, usual.rlim_max};
  setrlimit(RLIMIT_NOFILE, &low);
  caches.push_back(At(0).WatchForCache(Under("r")).value());
  EXPECT_TRUE(world().RunUntil([&] { return log->Count("ulimit -n") == 1; }, seconds(30)));
}

// Stopped for a while: what hangs is given up, and nothing is lost.
TEST_P(EtcdDirectoryTest, Paused_IsRiddenOut) {
  Make();
  const Held held = Register(0, "r/k/a");
  ASSERT_TRUE(held.ok());
  EXPECT_EQ(Names(1, Under("r")), "r/k/a");
  Watcher watcher = Watch(2, Under("r"));
  EXPECT_EQ(NextText(watcher), "snapshot r/k/a");
  ASSERT_TRUE(etcd_world().etcd().Pause());
  world().RunFor(seconds(1));
  etcd_world().etcd().Resume();
  world().RunFor(lease());
  EXPECT_TRUE(held->token().valid()) << held->token().why();
  const Held second = Register(1, "r/k/b");
  EXPECT_EQ(NextText(watcher), "added r/k/b");
}

// Stopped for longer than a lease: every token has ended by then, and names are held again.
TEST_P(EtcdDirectoryTest, PausedForLong_TokensEndInTime) {
  Make();
  const Held held = Register(0, "r/k/a");
  ASSERT_TRUE(held.ok());
  EXPECT_EQ(Names(1, Under("r")), "r/k/a");
  ASSERT_TRUE(etcd_world().etcd().Pause());
  const TimePoint stopped = world().Now();
  const absl::StatusOr<Resolution> seen = Resolve(1, Under("r"));
  ASSERT_TRUE(seen.ok()) << seen.status();
  EXPECT_TRUE(seen->stale);
  const TimePoint ended = stopped + lease() * 2 / 3 + milliseconds(200);
  ASSERT_TRUE(world().RunUntil([&] { return world().Now() >= ended; }, lease()));
  EXPECT_FALSE(held->token().valid());
  etcd_world().etcd().Resume();
  const Held again = RegisterOnceFree(1, "r/k/a", lease() * 2);
  EXPECT_TRUE(again.ok()) << again.status();
}

INSTANTIATE_TEST_SUITE_P(Etcd, EtcdDirectoryTest, ::testing::Values(&MakeEtcdWorld));

// --- Security ---

absl::Status ReadyStatus(EtcdOptions etcd) {
  StoppedAtEnd io;
  DirectoryOptions options;
  options.io = &io;
  options.member = "http://a:1";
  options.log = NullLog();
  auto directory = MakeEtcdDirectory(std::move(etcd), options);
  if (!directory.ok()) return directory.status();
  std::optional<absl::Status> ready, stopped;
  (*directory)->WaitReady(seconds(20), [&](absl::Status status) { ready = std::move(status); });
  RunIo(
      io, [&] { return ready.has_value(); }, seconds(30));
  (*directory)->Stop([&](absl::Status status) { stopped = std::move(status); });
  RunIo(
      io, [&] { return stopped.has_value(); }, seconds(5));
  return ready.value_or(absl::InternalError("never completed"));
}

// Sends single requests to an etcd.
class EtcdCaller {
 public:
  explicit EtcdCaller(EtcdOptions etcd) {
    IoStrand::Of(io_).DriveByThisThread();
    gateway_ = internal::EtcdGateway::Make(std::move(etcd), io_, RealClock(), log).value();
  }
  ~EtcdCaller() { io_.stop(); }

  absl::Status Ask(const char* target, boost::json::object body, Duration limit = seconds(20)) {
    std::optional<absl::Status> answered;
    gateway_->Run(gateway_->Ask(target, std::move(body), gateway_->Now() + limit),
                  [&](const auto& answer) {
                    answered = answer.status();
                    response = answer.value_or(boost::json::object());
                  });
    RunIo(
        io_, [&] { return answered.has_value(); }, limit + seconds(30));
    return answered.value_or(absl::InternalError("never completed"));
  }

  const std::shared_ptr<testing::CaptureLog> log =
      std::make_shared<testing::CaptureLog>(RealClock());
  boost::json::object response;  // to the last request

 private:
  asio::io_context io_;
  const asio::executor_work_guard<asio::io_context::executor_type> work_{io_.get_executor()};
  std::shared_ptr<internal::EtcdGateway> gateway_;
};

void AddRootUser(const Etcd& etcd) {
  ASSERT_TRUE(ReadyStatus({.endpoints = {etcd.url()}}).ok());
  EtcdCaller caller({.endpoints = {etcd.url()}});
  absl::Status status = caller.Ask("/v3/auth/role/add", {{"name", "root"}});
  status.Update(caller.Ask("/v3/auth/user/add", {{"name", "root"}, {"password", "secret"}}));
  status.Update(caller.Ask("/v3/auth/user/grant", {{"user", "root"}, {"role", "root"}}));
  status.Update(caller.Ask("/v3/auth/enable", {}));
  ASSERT_TRUE(status.ok()) << status;
}

TEST(EtcdSecurityTest, ATokenFromBeforeARestoreIsReplaced) {
  Etcd etcd({"--bcrypt-cost", "4"});
  AddRootUser(etcd);
  const EtcdOptions root{.endpoints = {etcd.url()}, .user = "root", .password = "secret"};
  const boost::json::object key{{"key", "eA=="}};
  // A token holds the length of etcd's log at its login.
  EtcdCaller writer(root), caller(root);
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(writer.Ask("/v3/kv/put", key).ok());
  ASSERT_TRUE(caller.Ask("/v3/kv/range", key).ok());
  etcd.Replace();
  AddRootUser(etcd);
  absl::Status read = absl::UnknownError("not asked");
  for (int i = 0; i < 60 && !read.ok(); ++i) read = caller.Ask("/v3/kv/range", key, seconds(1));
  EXPECT_TRUE(read.ok()) << read;
  EXPECT_EQ(caller.log->Count("logging in again"), 1u);
}

TEST(EtcdSecurityTest, Tls_UnknownAuthorityIsAClearError) {
  live::TestCertificates pki("authority"), other("other");
  const live::CertificateFiles server = pki.Issue("etcd", "DNS:localhost,IP:127.0.0.1");
  Etcd etcd({"--cert-file", server.certificate, "--key-file", server.key}, "https");
  EXPECT_TRUE(ReadyStatus({.endpoints = {etcd.url()}, .ca_file = pki.ca_file()}).ok());
  const absl::Status unknown = ReadyStatus({.endpoints = {etcd.url()}, .ca_file = other.ca_file()});
  EXPECT_EQ(unknown.code(), absl::StatusCode::kUnauthenticated) << unknown;
  EXPECT_NE(std::string(unknown.message()).find("the server's certificate"), std::string::npos);
  const absl::Status none = ReadyStatus({.endpoints = {etcd.url()}, .ca_file = "/none"});
  EXPECT_EQ(none.code(), absl::StatusCode::kInvalidArgument) << none;
}

TEST(EtcdSecurityTest, WrongPasswordIsAClearError_AndTheRightOneWorks) {
  Etcd etcd;
  AddRootUser(etcd);
  EXPECT_TRUE(ReadyStatus({.endpoints = {etcd.url()}, .user = "root", .password = "secret"}).ok());
  const absl::Status wrong =
      ReadyStatus({.endpoints = {etcd.url()}, .user = "root", .password = "guess"});
  EXPECT_EQ(wrong.code(), absl::StatusCode::kUnauthenticated) << wrong;
  EXPECT_NE(std::string(wrong.message()).find("user \"root\""), std::string::npos) << wrong;
  EXPECT_FALSE(ReadyStatus({.endpoints = {etcd.url()}}).ok());
}

// The first endpoint stops passing bytes, and keeps its connections open.
TEST(EtcdWatchTest, ASilentWatch_IsNoticedWithinTenSeconds_AndMovesToTheNextEndpoint) {
  Etcd etcd;
  testing::TcpProxy proxy({});
  proxy.Forward(etcd.port());
  StoppedAtEnd io;
  const auto watching =
      *MakeEtcdDirectory({.endpoints = {"http://" + proxy.address(), etcd.url()}},
                         {.io = &io, .member = "watcher", .client = true, .log = NullLog()});
  const auto holding = *MakeEtcdDirectory({.endpoints = {etcd.url()}},
                                          {.io = &io, .member = "http://a:1", .log = NullLog()});
  const auto await = [&](auto& probe) {
    return RunIo(
        io, [&] { return probe.done(); }, seconds(60));
  };
  testing::Probe<absl::Status> ready("ready");
  holding->WaitReady(seconds(50), ready.Handler());
  ASSERT_TRUE(await(ready) && ready.value().ok());
  Watcher watcher = *watching->Watch(Selector::Under(*Path::Parse("r")));
  testing::Probe<absl::StatusOr<WatchEvent>> snapshot("snapshot"), next("next");
  watcher.Next(snapshot.Handler());
  ASSERT_TRUE(await(snapshot));
  watcher.Next(next.Handler());
  // etcd answers the requests for progress, so a watch without events is not silent.
  EXPECT_FALSE(RunIo(
      io, [&] { return next.done(); }, seconds(9)));

  proxy.Stall();
  testing::Probe<absl::StatusOr<Registration>> held("held");
  holding->Register(N("r/k/a"), Holding::kExclusive, {}, seconds(50), held.Handler());
  ASSERT_TRUE(await(held) && await(next));
  EXPECT_EQ(next.value()->entries, std::vector{held.value()->entry()});
  EXPECT_EQ(watching->Stats().watches_silent, 1u);
  EXPECT_EQ(watching->Stats().watches_interrupted, 0u);
  for (const auto* directory : {&watching, &holding}) {
    testing::Probe<absl::Status> stopped("stopped");
    (*directory)->Stop(stopped.Handler());
    await(stopped);
  }
}

// Notes where each watch starts, and can withhold everything behind a watch's first line.
class WatchSpy final : public HttpClient {
 public:
  explicit WatchSpy(asio::io_context& io) : real_(MakeHttpClient(io, RealClock(), {}).value()) {}

  std::unique_ptr<HttpExchange> Post(HttpPost post,
                                     absl::AnyInvocable<void(std::string_view)> on_part,
                                     absl::AnyInvocable<void(absl::StatusOr<int>)> done) override {
    if (post.target != "/v3/watch")
      return real_->Post(std::move(post), std::move(on_part), std::move(done));
    const uint64_t start = internal::JsonNumber(
        internal::JsonObject(*internal::EtcdParse(post.body), "create_request"), "start_revision");
    auto filter = [this, start, on_part = std::move(on_part),
                   first = true](std::string_view part) mutable {
      if (std::exchange(first, false)) {
        starts.push_back(start);
        on_part(stalls ? part.substr(0, part.find('\n') + 1) : part);
      } else if (!stalls) {
        on_part(part);
      }
    };
    return real_->Post(std::move(post), std::move(filter), std::move(done));
  }
  HttpStats Stats() const override { return {}; }

  std::vector<uint64_t> starts;
  bool stalls = false;

 private:
  const std::unique_ptr<HttpClient> real_;
};

TEST(EtcdWatchTest, RenewalsSkipTheHistoryOfOtherKeys_ButNoEventOfAStalledStream) {
  struct Sink final : SubscriptionSink {
    void OnAll(std::vector<Entry>) override {}
    void OnPut(Entry) override { ++events; }
    void OnRemove(const Name&, uint64_t) override { ++events; }
    void OnEnd(absl::Status why) override { ADD_FAILURE() << why; }
    int events = 0;
  } sink;
  Etcd etcd;
  ASSERT_TRUE(ReadyStatus({.endpoints = {etcd.url()}}).ok());
  EtcdCaller caller({.endpoints = {etcd.url()}});
  const auto change = [&](const char* target, const char* key) {
    ASSERT_EQ(caller.Ask(target, {{"key", internal::EtcdBase64(key)}}), absl::OkStatus());
  };
  asio::io_context io;
  IoStrand::Of(io).DriveByThisThread();
  const auto clock = std::make_shared<testing::VirtualClock>();
  auto http = std::make_unique<WatchSpy>(io);
  WatchSpy& spy = *http;
  const EtcdOptions options{.endpoints = {etcd.url()}, .watch_progress = {}};
  internal::EtcdBackend backend(
      io, std::make_shared<internal::EtcdGateway>(io, clock, options, std::move(http)), "p/",
      seconds(6), seconds(20));
  const auto watch = backend.Subscribe(Selector::Under(*Path::Parse("r")), sink);
  const absl::Cleanup stop = [&] { io.stop(); };
  const auto await = [&](absl::FunctionRef<bool()> condition) {
    io.restart();
    ASSERT_TRUE(RunIo(io, condition, seconds(30)));
  };
  const auto renew = [&](int times) {
    for (int i = 0; i < times; ++i) {
      const size_t before = spy.starts.size();
      clock->Advance(seconds(30));
      await([&] { return spy.starts.size() > before; });
    }
  };
  await([&] { return !spy.starts.empty(); });
  for (int i = 0; i < 20; ++i) change("/v3/kv/put", "p/!state/r/k/a");
  renew(2);
  EXPECT_EQ(spy.starts.back(), spy.starts.front() + 20);

  for (const char* const target : {"/v3/kv/put", "/v3/kv/put", "/v3/kv/deleterange"}) {
    const int before = sink.events;
    spy.stalls = true;
    change(target, "p/r/k/a!");
    renew(4);
    ASSERT_EQ(sink.events, before);
    spy.stalls = false;
    renew(1);
    await([&] { return sink.events == before + 1; });
  }
}

TEST(EtcdPrefixTest, AClusterListsAndFlushesOnlyItsOwnKeys) {
  Etcd etcd;
  StoppedAtEnd io;
  const auto await = [&](auto& probe) {
    EXPECT_TRUE(RunIo(
        io, [&] { return probe.done(); }, seconds(60)));
    return std::move(probe.value());
  };
  std::vector<std::unique_ptr<Directory>> clusters;
  std::vector<Registration> held;
  for (const char* prefix : {"grid/", "grid/staging/", "grid/r/", "grid/r/k/b/c"}) {
    clusters.push_back(*MakeEtcdDirectory({.endpoints = {etcd.url()}, .prefix = prefix},
                                          {.io = &io, .member = "http://a:1", .log = NullLog()}));
    testing::Probe<absl::StatusOr<Registration>> registered;
    clusters.back()->Register(N("r/k/a"), Holding::kExclusive, {}, seconds(50),
                              registered.Handler());
    held.push_back(await(registered).value());
  }
  const auto names = [&](size_t cluster) {
    testing::Probe<absl::StatusOr<Resolution>> found;
    clusters[cluster]->Resolve(Selector::Under(Path::Root()), seconds(20), found.Handler());
    return await(found).value().entries.size();
  };
  const auto flush = [&](size_t cluster) {
    testing::Probe<absl::StatusOr<uint64_t>> flushed;
    clusters[cluster]->Flush(seconds(20), flushed.Handler());
    return await(flushed).value();
  };
  const auto states =
      *MakeEtcdStateStore({.endpoints = {etcd.url()}, .prefix = "grid/staging/"}, io);
  testing::Probe<absl::Status> saved;
  states->Save(N("r/k/a"), 1, "7", saved.Handler());
  ASSERT_EQ(await(saved), absl::OkStatus());

  EXPECT_EQ(names(0), 1u);
  EXPECT_EQ(flush(2), 1u);
  EXPECT_EQ(names(0), 1u);
  EXPECT_EQ(flush(0), 1u);
  EXPECT_EQ(names(0), 0u);
  EXPECT_EQ(names(1), 1u);
  testing::Probe<StateStore::Loaded> loaded;
  states->Load(N("r/k/a"), 1, loaded.Handler());
  EXPECT_EQ(await(loaded).value(), "7");
  held.clear();
  clusters.clear();
  io.restart();
  io.run_for(milliseconds(100));
}

TEST(EtcdPrefixTest, AFlushRemovesItsKeysThatHaveNoLeaseOrNoSession) {
  namespace keys = internal::etcd;
  Etcd etcd;
  EtcdCaller caller({.endpoints = {etcd.url()}});
  StoppedAtEnd io;
  ASSERT_TRUE(
      RunIo(io, [&] { return caller.Ask("/v3/kv/range", keys::Range("a")).ok(); }, seconds(60)));
  io.restart();
  const auto write = [&](boost::json::object put) {
    ASSERT_EQ(caller.Ask("/v3/kv/txn", keys::Transaction({}, {std::move(put)})), absl::OkStatus());
  };
  const auto held_in = [](const std::string& prefix) {
    const uint64_t incarnation = prefix == "grid/staging/" ? 2 : 1;
    return keys::ValueText(prefix, "http://a:1", incarnation, 1, Holding::kExclusive, {}, 0);
  };
  for (const char* lease : {"7", "8"})
    ASSERT_EQ(caller.Ask("/v3/lease/grant", {{"ID", lease}, {"TTL", "600"}}), absl::OkStatus());
  constexpr uint64_t kCopies = 150;
  for (uint64_t i = 0; i < kCopies; ++i)
    write(keys::PutWithoutLease(absl::StrCat("grid/r/k/", i, "!"), held_in("grid/")));
  write(keys::PutWithoutLease("grid/r/k/moved!", held_in("former/")));
  write(keys::Put("grid/r/k/orphan!", held_in("grid/"), 7));
  write(
      keys::PutWithoutLease("grid/!member/http://a:1", R"({"incarnation":1,"lease":"8","ttl":2})"));
  write(keys::PutWithoutLease("grid/!state/r/k/a", "a state"));
  write(keys::PutWithoutLease("grid/r/k/note!", "of another program"));
  write(keys::PutWithoutLease("grid/staging/r/k/a!", held_in("grid/staging/")));
  write(keys::Put("grid/older/r/k/a!", R"({"member":"http://b:1"})", 8));

  // The limit is too small for the first pages.
  auto directory = *MakeEtcdDirectory({.endpoints = {etcd.url()}, .max_answer_bytes = 8000},
                                      {.io = &io, .member = "http://c:1", .log = NullLog()});
  testing::Probe<absl::StatusOr<uint64_t>> flushed;
  directory->Flush(seconds(50), flushed.Handler());
  ASSERT_TRUE(RunIo(io, [&] { return flushed.done(); }, seconds(60)));
  EXPECT_EQ(flushed.value().value_or(0), kCopies + 2) << flushed.value().status();
  ASSERT_EQ(caller.Ask("/v3/kv/range", keys::Range("grid/", "grid0")), absl::OkStatus());
  std::set<std::string> left;
  for (const boost::json::object& pair : keys::Pairs(caller.response))
    left.insert(internal::EtcdBytes(pair, "key"));
  left.erase("grid/!flush");
  left.erase("grid/!member/http://c:1");
  EXPECT_EQ(left, std::set<std::string>({"grid/!state/r/k/a", "grid/r/k/note!",
                                         "grid/staging/r/k/a!", "grid/older/r/k/a!"}));
  directory.reset();
  io.restart();
  io.run_for(milliseconds(100));
}

TEST(EtcdSecurityTest, APortThatSpeaksOnlyGrpcIsAClearError) {
  live::RawServer grpc;
  std::thread server([&] {
    live::RawSocket connection = grpc.Accept();
    connection.ReadUntil("\r\n\r\n");
    connection.Send(std::string("\0\0\0\4\0\0\0\0\0", 9));  // an empty SETTINGS frame
  });
  const absl::Status status = EtcdCaller({.endpoints = {grpc.url()}}).Ask("/v3/kv/range", {});
  server.join();
  EXPECT_NE(status.message().find("--listen-client-http-urls"), std::string::npos) << status;
}

TEST(EtcdLimitsTest, AnswersThatAreTooLarge_AreNamedAndCounted_AndConnectionsAreUsedAgain) {
  Etcd etcd;
  StoppedAtEnd io;
  DirectoryOptions options;
  options.io = &io;
  options.member = "http://a:1";
  options.log = NullLog();
  auto directory =
      MakeEtcdDirectory({.endpoints = {etcd.url()}, .max_answer_bytes = 1000}, options);
  ASSERT_TRUE(directory.ok()) << directory.status();
  testing::Probe<absl::StatusOr<Registration>> held("held");
  (*directory)
      ->Register(*Name::Parse("r/k/a"), Holding::kExclusive, {{"big", std::string(2000, 'x')}},
                 seconds(20), held.Handler());
  ASSERT_TRUE(RunIo(
      io, [&] { return held.done(); }, seconds(30)));
  ASSERT_TRUE(held.value().ok()) << held.value().status();
  const Selector all = Selector::Under(Path::Root());
  testing::Probe<absl::StatusOr<Resolution>> found("found");
  (*directory)->Resolve(all, seconds(20), found.Handler());
  absl::StatusOr<Watcher> watcher = (*directory)->Watch(all);
  ASSERT_TRUE(watcher.ok()) << watcher.status();
  testing::Probe<absl::StatusOr<WatchEvent>> event("event");
  watcher->Next(event.Handler());
  ASSERT_TRUE(RunIo(
      io, [&] { return found.done() && event.done(); }, seconds(30)));
  EXPECT_EQ(found.value().status().code(), absl::StatusCode::kResourceExhausted);
  EXPECT_NE(std::string(found.value().status().message()).find("max_answer_bytes (1000)"),
            std::string::npos);
  EXPECT_EQ(event.value().status().code(), absl::StatusCode::kResourceExhausted);
  const DirectoryStats stats = (*directory)->Stats();
  EXPECT_EQ(stats.answer_limit, 2u);
  EXPECT_GE(stats.connections, 1u);
  EXPECT_GE(stats.reused, 3u);  // opening the session takes several questions
  testing::Probe<absl::Status> stopped("stopped");
  (*directory)->Stop(stopped.Handler());
  RunIo(
      io, [&] { return stopped.done(); }, seconds(5));
}

TEST(EtcdSecurityTest, OptionsAreNamed) {
  EXPECT_NE(std::string(ReadyStatus({}).message()).find("EtcdOptions::endpoints"),
            std::string::npos);
  EXPECT_FALSE(ReadyStatus({.endpoints = {"no url"}}).ok());
  EXPECT_FALSE(ReadyStatus({.endpoints = {"http://a:1"}, .user = "u"}).ok());
}

TEST_P(EtcdDirectoryTest, ADeletedMemberKeyEndsTheTokensBeforeTheNamesAreFree) {
  const auto log = std::make_shared<testing::CaptureLog>(RealClock());
  Make({.adjust = [log](int, DirectoryOptions& options) { options.log = log; }});
  const Held held = Register(0, "r/k/a");
  ASSERT_TRUE(held.ok());
  const std::string key = internal::EtcdBase64("grid/!member/" + world().MemberName(0));
  EtcdCaller caller({.endpoints = {etcd_world().etcd().url()}});
  ASSERT_TRUE(caller.Ask("/v3/kv/deleterange", {{"key", key}}).ok());
  ASSERT_TRUE(world().RunUntil([&] { return !held->token().valid(); }, lease() * 3));
  EXPECT_EQ(Names(1, Under("r")), "r/k/a");
  EXPECT_GE(log->Count("key in etcd was deleted"), 1u);
  const Held again = RegisterOnceFree(0, "r/k/a", lease() * 3);
  EXPECT_TRUE(again.ok()) << again.status();
}

TEST(EtcdSessionTest, ASuccessorWithoutProofGetsTheSession_OnceItsPredecessorHasYielded) {
  Etcd etcd;
  StoppedAtEnd io;
  std::vector<std::unique_ptr<Directory>> processes;
  std::vector<std::optional<absl::StatusOr<Registration>>> held(2);
  for (const uint64_t process : {1U, 2U}) {
    DirectoryOptions options{.io = &io, .member = "http://a:1", .lease = seconds(3)};
    options.process = std::make_shared<ProcessId>(ProcessId{process, process});
    processes.push_back(*MakeEtcdDirectory({.endpoints = {etcd.url()}}, options));
    processes.back()->Register(N("r/k/a"), Holding::kExclusive, {}, seconds(60),
                               [&, process](absl::StatusOr<Registration> registered) {
                                 EXPECT_FALSE(process == 2 && (*held[0])->token().valid());
                                 held[process - 1] = std::move(registered);
                               });
    ASSERT_TRUE(RunIo(
        io, [&] { return held[process - 1].has_value(); }, seconds(70)));
    ASSERT_TRUE(held[process - 1]->ok()) << held[process - 1]->status();
  }
  held.clear();
  processes.clear();
  io.restart();
  io.run_for(milliseconds(100));
}

}  // namespace
}  // namespace grid
