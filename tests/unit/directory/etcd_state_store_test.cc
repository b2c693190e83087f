// The retries and bounds of the state store in etcd, with scripted responses.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/directory/internal/etcd/etcd_gateway.h"
#include "grid/directory/internal/etcd/refused_writes.h"
#include "grid/directory/state_store.h"
#include "grid/loop/io_strand.h"
#include "grid/testing/virtual_clock.h"
#include "tests/directory/parsed_name.h"
#include "tests/unit/directory/fake_http.h"

namespace grid::internal {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class EtcdStateStoreTest : public ::testing::Test {
 protected:
  using Code = absl::StatusCode;

  EtcdStateStoreTest() {
    IoStrand::Of(io_).DriveByThisThread();
    UseEndpoints(2);
  }

  void UseEndpoints(int count) {
    EtcdOptions options;
    options.endpoints = {"http://a:1", "http://b:1", "http://c:1", "http://d:1", "http://e:1"};
    options.endpoints.resize(count);
    auto http = std::make_unique<FakeHttp>();
    http_ = http.get();
    gateway_ = std::make_shared<EtcdGateway>(io_, clock_, std::move(options), std::move(http));
    store_ = MakeStateStoreOn(gateway_, io_, 100'000);
  }

  auto Record() {
    return BindTo(io_, [this](const absl::Status& status) { results_.push_back(status.code()); });
  }
  void Save(std::string state, const std::string& name = "r/k/a") {
    store_->Save(N(name.c_str()), 5, std::move(state), Record());
    testing::Drain(io_);
  }
  // Responds to every request in flight, and lets the pause before a retry pass.
  void Respond(const Said& said) {
    for (auto& respond : std::exchange(Http().waiting, {})) respond(said);
    testing::RunFor(io_, *clock_, std::chrono::seconds(1));
  }
  void Wait(int milliseconds) {
    testing::RunFor(io_, *clock_, std::chrono::milliseconds(milliseconds));
  }
  // Responds to one request, by its position in `asked`. Not to be mixed with Respond.
  void RespondTo(size_t request, const Said& said) {
    std::exchange(Http().waiting.at(request), nullptr)(said);
    Wait(1);
  }
  static Said Found(const char* record) {
    return {200, absl::StrCat(R"({"header":{"revision":"3"},"kvs":[{"mod_revision":"3","value":")",
                              EtcdBase64(record), R"("}]})")};
  }

  const Said away_{503, R"({"error":"etcdserver: request timed out","code":14})"};
  const Said written_{200, R"({"succeeded":true,"header":{"revision":"7"}})"};
  // Lets the coroutines begin that the test has started from outside of the loop.
  FakeHttp& Http() {
    testing::Drain(io_);
    return *http_;
  }

  asio::io_context io_;
  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  FakeHttp* http_ = nullptr;
  std::shared_ptr<EtcdGateway> gateway_;
  std::shared_ptr<StateStore> store_;
  std::vector<Code> results_;
};

TEST_F(EtcdStateStoreTest, ARetryPrecedesTheNextSave_AndNoWriteCanLandAfterALaterOne) {
  Save("1");
  Save("2");
  store_.reset();  // the saves go on
  Respond(away_);
  Respond(Found("grid-state 1 5 -\n"));
  Respond(written_);
  Respond(written_);
  EXPECT_THAT(results_, ElementsAre(Code::kOk, Code::kOk));
  ASSERT_EQ(Http().asked.size(), 4u);
  EXPECT_EQ(Http().asked[1].origin, "http://b:1");
  EXPECT_THAT(Http().asked[2].body, HasSubstr(EtcdBase64("grid-state 1 5 1\n1")));
  EXPECT_THAT(Http().asked[2].body, HasSubstr(R"("mod_revision":"3")"));
  EXPECT_THAT(Http().asked[3].body, HasSubstr(R"("result":"LESS","mod_revision":"8")"));
}

TEST_F(EtcdStateStoreTest, ASaveThatMayHaveLanded_IsNotReportedAsRefused) {
  Save("1");
  Respond(away_);
  Respond(Found("grid-state 1 6 1\n1"));
  EXPECT_THAT(results_, ElementsAre(Code::kUnavailable));
}

TEST_F(EtcdStateStoreTest, AWriteMayTakeFiveSeconds) {
  for (const int endpoints : {1, 2, 3, 5}) {
    UseEndpoints(endpoints);
    Save("1");
    EXPECT_EQ(Http().asked.at(0).limit, std::chrono::seconds(5)) << endpoints;
    Wait(4'900);
    RespondTo(0, written_);
    EXPECT_THAT(std::exchange(results_, {}), ElementsAre(Code::kOk)) << endpoints;
  }
}

TEST_F(EtcdStateStoreTest, ASaveLeavesEachSilentEndpointAfterTwoSeconds) {
  for (const int silent : {1, 2}) {
    UseEndpoints(2 * silent + 1);
    Save("1");
    Wait(silent * 2'200);
    EXPECT_EQ(Http().asked.back().origin, gateway_->options().endpoints[silent]);
    RespondTo(silent, Found("grid-state 1 5 -\n"));
    RespondTo(silent + 1, written_);
    RespondTo(0, away_);  // after the end of its save
    EXPECT_THAT(std::exchange(results_, {}), ElementsAre(Code::kOk)) << silent;
  }
}

TEST_F(EtcdStateStoreTest, ASlowWriteDoesNotWaitForItsRetry) {
  Save("1");
  Wait(2'200);
  RespondTo(1, Found("grid-state 1 5 -\n"));
  RespondTo(0, written_);
  EXPECT_THAT(results_, ElementsAre(Code::kOk));
  RespondTo(2, {200, R"({"header":{"revision":"7"}})"});
  EXPECT_EQ(Http().asked.size(), 3u);
}

TEST_F(EtcdStateStoreTest, OnlyTheFirstResponseOfTwoSlowReadsCounts) {
  Save(std::string(70'000, 'x'));  // a large save reads first
  Wait(2'200);
  RespondTo(0, Found("grid-state 1 5 -\n"));
  EXPECT_EQ(Http().asked.size(), 3u);
  RespondTo(1, Found("grid-state 1 5 -\n"));
  EXPECT_EQ(Http().asked.size(), 3u);
  RespondTo(2, written_);
  EXPECT_THAT(results_, ElementsAre(Code::kOk));
}

TEST_F(EtcdStateStoreTest, ALoadLeavesASilentEndpointAfterTwoSeconds) {
  UseEndpoints(3);
  store_->Load(N("r/k/a"), 5, BindTo(io_, [this](const StateStore::Loaded& loaded) {
                 results_.push_back(loaded.status().code());
               }));
  Wait(2'200);
  RespondTo(0, away_);  // causes no second retry
  Wait(1'000);
  RespondTo(1, Found("grid-state 1 4 -\n"));
  RespondTo(2, written_);
  EXPECT_THAT(results_, ElementsAre(Code::kOk));
  EXPECT_EQ(Http().asked.size(), 3u);
}

TEST_F(EtcdStateStoreTest, AWriteThatLandsAfterItsTimeoutIsNotRepeated) {
  Save("1");
  Respond(away_);
  Respond(Found("grid-state 1 5 1\n1"));
  EXPECT_THAT(results_, ElementsAre(Code::kOk));
  EXPECT_EQ(Http().asked.size(), 2u);
}

TEST_F(EtcdStateStoreTest, AnEqualStateOfAnEarlierEpochOrRevisionIsWrittenAgain) {
  // The first round makes revision 3 a known one.
  for (const char* record : {"grid-state 1 4 1\n1", "grid-state 1 5 1\n1"}) {
    Save("1");
    Respond(away_);
    Respond(Found(record));
    EXPECT_EQ(Http().waiting.size(), 1u) << record;
    Respond({200, R"({"succeeded":true,"header":{"revision":"3"}})"});
  }
  EXPECT_THAT(results_, ElementsAre(Code::kOk, Code::kOk));
}

TEST_F(EtcdStateStoreTest, CancellationEndsTheRetries) {
  asio::cancellation_signal signal;
  store_->Save(N("r/k/a"), 5, "1", asio::bind_cancellation_slot(signal.slot(), Record()));
  testing::Drain(io_);
  signal.emit(asio::cancellation_type::terminal);
  Respond(away_);
  EXPECT_THAT(results_, ElementsAre(Code::kUnavailable));
}

TEST_F(EtcdStateStoreTest, ABurstWaits_WithinBoundsOnBytesAndTime) {
  for (int i = 0; i < 60; ++i) Save("x", absl::StrCat("r/k/", i / 2));
  EXPECT_EQ(Http().waiting.size(), EtcdOptions().max_requests);
  Save(std::string(50'000, 'x'));
  for (int second = 0; second < 20; ++second) Respond(away_);
  EXPECT_THAT(std::exchange(results_, {}), ElementsAre(Code::kResourceExhausted));
  for (int second = 20; second < 30; ++second) Respond(away_);
  EXPECT_EQ(std::exchange(results_, {}), std::vector(60, Code::kUnavailable));
  Save(std::string(50'000, 'x'));
  Respond(written_);
  EXPECT_THAT(results_, ElementsAre(Code::kOk));
}

TEST_F(EtcdStateStoreTest, ADamagedRecordOrALaterFormatIsNotOverwritten) {
  for (const char* record : {"grid-state 1 4 9\ncut", "grid-state 2 4 3\nnew"}) {
    Save("1");
    Respond({200, absl::StrCat(R"({"responses":[{"response_range":)", Found(record).body, "}]}")});
    EXPECT_TRUE(Http().waiting.empty()) << record;
  }
  EXPECT_THAT(results_, ElementsAre(Code::kDataLoss, Code::kDataLoss));
}

TEST_F(EtcdStateStoreTest, ARefusalEndsWithItsCause_WithoutAnotherSave) {
  const Said full{429, R"({"error":"etcdserver: mvcc: database space exceeded","code":8})"};
  const auto probe = [this](const Said& said) {
    RefusedWrites::OfProcess().Retry(clock_->Now());
    Wait(1);
    Respond(said);
    return RefusedWrites::OfProcess().Error(clock_->Now()).code();
  };
  Save("1");
  Respond(full);
  EXPECT_THAT(results_, ElementsAre(Code::kResourceExhausted));
  EXPECT_EQ(probe(full), Code::kResourceExhausted);
  EXPECT_EQ(probe(Said{200, "{}"}), Code::kOk);
  EXPECT_EQ(Http().asked.size(), 3u);
}

TEST(OwnStateStoreTest, EraseIsUnimplementedByDefault) {
  struct Own : StateStore {
    void StartLoad(Name, uint64_t, Completion<Loaded>) override {}
    void StartSave(Name, uint64_t, std::string, Completion<absl::Status>) override {}
  } store;
  asio::io_context io;
  absl::Status erased;
  store.Erase(N("r/k/a"), 1, BindTo(io, [&](const absl::Status& status) { erased = status; }));
  testing::Drain(io);
  EXPECT_TRUE(absl::IsUnimplemented(erased)) << erased;
}

}  // namespace
}  // namespace grid::internal
