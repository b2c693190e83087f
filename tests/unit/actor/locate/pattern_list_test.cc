// How a node gets its list of patterns: in pages from etcd, and despite refusals.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <boost/json/serialize.hpp>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/actor/publisher.h"
#include "grid/directory/internal/client/directory_client.h"
#include "grid/directory/internal/etcd/etcd_backend.h"
#include "grid/directory/internal/etcd/etcd_keys.h"
#include "grid/loop/alarms.h"
#include "grid/testing/capture_log.h"
#include "tests/heap_bytes.h"
#include "tests/unit/actor/recipients_fixture.h"

namespace grid::internal {
namespace {

// Serves ranges over a slow link, and never responds to a watch. Each response has a later revision.
class SlowEtcd final : public HttpClient {
 public:
  explicit SlowEtcd(std::shared_ptr<Alarms> alarms) : alarms_(std::move(alarms)) {}
  ~SlowEtcd() override { alarms_->Close(); }

  std::unique_ptr<HttpExchange> Post(HttpPost post,
                                     absl::AnyInvocable<void(std::string_view)> on_part,
                                     absl::AnyInvocable<void(absl::StatusOr<int>)> done) override {
    const json::object request = EtcdParse(post.body).value();
    if (post.target == "/v3/watch") {
      if (EtcdBytes(JsonObject(request, "create_request"), "key").starts_with("p/grid-patterns"))
        watched_from = JsonNumber(JsonObject(request, "create_request"), "start_revision");
      return std::make_unique<HttpExchange>();
    }
    const bool refused = request.contains("revision") && std::exchange(compacts, false);
    std::string body = refused ? R"({"error":"compacted","code":11})" : Page(request);
    const Duration wait = hangs-- > 0 ? seconds(100) : latency;
    const Duration takes = wait + milliseconds(body.size() / bytes_per_ms);
    timeouts += takes > post.limit;
    alarms_->After(
        std::min(takes, post.limit),
        [late = takes > post.limit, begun = wait < post.limit && streams, refused,
         body = std::move(body), on_part = std::move(on_part), done = std::move(done)]() mutable {
          if (late && begun) on_part(body.substr(0, 1));
          if (late) return done(absl::DeadlineExceededError("no response in time"));
          on_part(body);
          done(refused ? 400 : 200);
        });
    return std::make_unique<HttpExchange>();
  }
  HttpStats Stats() const override { return {}; }

  std::map<std::string, std::string> table;
  size_t bytes_per_ms = 50;
  Duration latency = {};
  bool compacts = false;        // the revision of the next list
  int hangs = 0;                // at so many of the next requests
  bool streams = true;          // a response that is too late has begun to arrive
  bool checks_revision = true;  // only one list may be read at a time
  size_t timeouts = 0;
  uint64_t listed_at = 0, watched_from = 0;  // the revisions of the last list of patterns

 private:
  std::string Page(const json::object& request) {
    const std::string end = EtcdBytes(request, "range_end");
    const uint64_t limit = JsonNumber(request, "limit");
    json::array pairs;
    auto at = table.lower_bound(EtcdBytes(request, "key"));
    const auto more = [&] { return at != table.end() && at->first < end; };
    ++revision_;
    if (more() && at == table.begin()) {
      listed_at = revision_;
    } else if (more() && checks_revision) {
      EXPECT_EQ(JsonNumber(request, "revision"), listed_at);
    }
    for (; more() && (limit == 0 || pairs.size() < limit); ++at) {
      pairs.push_back(json::object{{"key", EtcdBase64(at->first)},
                                   {"value", EtcdBase64(at->second)},
                                   {"create_revision", 1}});
    }
    return json::serialize(json::object{{"header", json::object{{"revision", revision_}}},
                                        {"kvs", std::move(pairs)},
                                        {"more", more()}});
  }

  const std::shared_ptr<Alarms> alarms_;
  uint64_t revision_ = 1;
};

class PatternListTest : public RecipientsTest {
 protected:
  static constexpr size_t kPatterns = 1'000;

  // The list has about 240 kB, and takes 5 s.
  void UseEtcd(size_t max_answer_bytes = EtcdOptions().max_answer_bytes) {
    auto http = std::make_unique<SlowEtcd>(std::make_shared<Alarms>(io_, clock_));
    etcd_ = http.get();
    for (size_t i = 0; i < kPatterns; ++i) {
      etcd_->table[absl::StrCat("p/grid-patterns/r/", 1'000 + i, "!1-1")] =
          etcd::ValueText("p/", "http://m1:1", 1, 1, Holding::kShared,
                          {{kPattern, i % 100 == 99 ? "r/**" : "r/other/**"}}, 0);
    }
    auto gateway = std::make_shared<EtcdGateway>(
        io_, clock_, EtcdOptions{.endpoints = {"http://a:1"}, .max_answer_bytes = max_answer_bytes},
        std::move(http));
    DirectoryOptions options = OptionsOf("self");
    options.client = true;
    Use(MakeDirectory(options, std::make_unique<EtcdBackend>(io_, gateway, "p/", options.lease,
                                                             options.attempt))
            .value());
  }
  DirectoryOptions OptionsOf(const char* member) {
    DirectoryOptions options;
    options.io = &io_;
    options.member = member;
    options.clock = clock_;
    options.log = log_;
    options.seed = 1;
    return options;
  }
  void Use(std::unique_ptr<Directory> directory) {
    context_->Close();
    directories_["self"] = std::move(directory);
    Open({});
    post_->script = [](const FakeCarrier::Sent&) { return LetterOutcome(Buffer()); };
  }
  Recipients Topic() {
    return Recipients(RecipientsCore::Make(context_, Selector::Under(*Path::Parse("r/k")),
                                           Routing::All(), {}, std::nullopt));
  }
  // Returns the number of subscribers that were reached.
  absl::StatusOr<size_t> Publish() {
    testing::Probe<absl::StatusOr<PublishReport>> report("Publish");
    Publisher(Topic()).Publish(kNote, 1, report.Handler());
    while (!report.done()) RunFor(milliseconds(100));
    if (!report.value().ok()) return report.value().status();
    return report.value()->reached.size();
  }
  // Sets `took_`.
  absl::StatusOr<Resolution> Lookup(milliseconds timeout) {
    const TimePoint began = clock_->Now();
    testing::Probe<absl::StatusOr<Resolution>> found("Resolve");
    At("self").Resolve(Selector::Under(*Path::Parse(kPatternsPath)), timeout, found.Handler());
    while (!found.done()) RunFor(milliseconds(100));
    took_ = clock_->Now() - began;
    return found.value();
  }
  void FollowTopic() {
    RecipientsCore::Make(context_, Under("r/k"), Routing::All(), {}, std::nullopt)
        ->outbox()
        .Follow();
    RunFor(seconds(1));
  }

  const std::shared_ptr<testing::CaptureLog> log_ = std::make_shared<testing::CaptureLog>(clock_);
  SlowEtcd* etcd_ = nullptr;
  Duration took_ = {};
};

TEST_F(PatternListTest, ListThatArrivesInTimeCostsOneRoundTrip) {
  UseEtcd();
  etcd_->bytes_per_ms = 100'000;
  etcd_->latency = milliseconds(1'200);
  Watcher watcher = At("self").Watch(Selector::Under(*Path::Parse(kPatternsPath))).value();
  testing::Probe<absl::StatusOr<WatchEvent>> event("Next");
  watcher.Next(event.Handler());
  RunFor(seconds(2));
  ASSERT_TRUE(event.done());
  EXPECT_EQ(event.value().value().entries.size(), kPatterns);
}

TEST_F(PatternListTest, ListCostsOneRoundTripAgainAfterASlowSpell) {
  UseEtcd();
  EXPECT_EQ(Publish().value(), kPatterns / 100);
  etcd_->bytes_per_ms = 100'000;
  RunFor(seconds(70));
  etcd_->latency = milliseconds(1'200);
  Watcher watcher = At("self").Watch(Selector::Under(*Path::Parse("grid-patterns/r"))).value();
  testing::Probe<absl::StatusOr<WatchEvent>> event("Next");
  watcher.Next(event.Handler());
  RunFor(seconds(2));
  ASSERT_TRUE(event.done());
  EXPECT_GT(event.value().value().entries.size(), 100u);
}

TEST_F(PatternListTest, LongListArrivesAtOneRevisionInPagesThatDoNotTimeOut) {
  UseEtcd();
  EXPECT_EQ(Publish().value(), kPatterns / 100);
  EXPECT_EQ(etcd_->timeouts, 1u) << "only the whole list";
  EXPECT_EQ(etcd_->watched_from, etcd_->listed_at);
  const Watcher later = At("self").Watch(Selector::Under(*Path::Parse("grid-patterns/r"))).value();
  RunFor(seconds(3));
  EXPECT_EQ(etcd_->timeouts, 1u) << "a later list begins with pages";
}

TEST_F(PatternListTest, WatchKeepsNoJsonOfEarlierPages) {
  constexpr size_t kPadding = 4'000;  // of each value; it is no part of the entry
  UseEtcd();
  etcd_->bytes_per_ms = 400;
  for (auto& [key, value] : etcd_->table) value.append(kPadding, ' ');
  const size_t before = HeapBytes();
  Watcher watcher = At("self").Watch(Selector::Under(*Path::Parse(kPatternsPath))).value();
  testing::Probe<absl::StatusOr<WatchEvent>> event("Next");
  watcher.Next(event.Handler());
  // Skip the first attempt, because SlowEtcd holds the whole list until it times out.
  RunFor(seconds(3));
  ASSERT_FALSE(event.done());
  size_t peak = before;
  for (; !event.done(); RunFor(milliseconds(100))) peak = std::max(peak, HeapBytes());
  EXPECT_EQ(event.value().value().entries.size(), kPatterns);
  EXPECT_LT(peak - before, kPatterns * kPadding * 3 / 4);
}

TEST_F(PatternListTest, LookupReadsALongListInPages_AlsoIfItIsCached) {
  UseEtcd();
  for (const bool streams : {false, true}) {
    etcd_->streams = streams;
    const Resolution found = Lookup(seconds(60)).value();
    EXPECT_EQ(found.entries.size(), kPatterns);
    EXPECT_FALSE(found.stale);
  }
  EXPECT_EQ(etcd_->timeouts, 3u) << "only the whole lists";
  etcd_->bytes_per_ms = 100'000;
  etcd_->latency = seconds(1);
  EXPECT_TRUE(Lookup(seconds(60)).ok());
  EXPECT_LT(took_, seconds(2)) << "one round trip";
}

TEST_F(PatternListTest, LookupAsksForTheWholeListAgainAfterOneHungRequest) {
  UseEtcd();
  etcd_->bytes_per_ms = 100'000;
  etcd_->latency = seconds(1);
  etcd_->hangs = 1;
  EXPECT_EQ(Lookup(seconds(4)).value().entries.size(), kPatterns);
}

TEST_F(PatternListTest, LookupTakesTwoRoundTripsAfterAPauseOfEtcd) {
  UseEtcd();
  etcd_->bytes_per_ms = 100'000;
  etcd_->latency = milliseconds(1'500);
  etcd_->hangs = 2;
  EXPECT_EQ(Lookup(seconds(8)).value().entries.size(), kPatterns);
}

TEST_F(PatternListTest, LookupUsesPagesIfAProxyWithholdsAVeryLongList) {
  UseEtcd();
  etcd_->bytes_per_ms = 20;
  etcd_->streams = false;
  EXPECT_EQ(Lookup(seconds(60)).value().entries.size(), kPatterns);
}

TEST_F(PatternListTest, LongLookupsLeaveTurnsForOtherRequests) {
  UseEtcd();
  etcd_->checks_revision = false;
  for (int i = 0; i < 16; ++i) {
    At("self").Resolve(Selector::Under(*Path::Parse(kPatternsPath)), seconds(60),
                       [](const absl::StatusOr<Resolution>&) {});
  }
  RunFor(milliseconds(100));
  testing::Probe<absl::StatusOr<Resolution>> found("Resolve");
  At("self").Resolve(Selector::Under(*Path::Parse("r")), seconds(3), found.Handler());
  RunFor(seconds(3));
  ASSERT_TRUE(found.done());
  EXPECT_EQ(found.value().status(), absl::OkStatus());
}

TEST_F(PatternListTest, LookupUsesItsCacheIfPagesTakeTooLong_AndAfterOneSilentAttempt) {
  UseEtcd();
  ASSERT_TRUE(Lookup(seconds(60)).ok());
  EXPECT_TRUE(Lookup(seconds(4)).value().stale);
  etcd_->latency = seconds(100);
  EXPECT_TRUE(Lookup(seconds(60)).value().stale);
  EXPECT_LT(took_, seconds(3));
}

TEST_F(PatternListTest, LookupInPagesKeepsTheLimitOnBytes) {
  UseEtcd(/*max_answer_bytes=*/200'000);
  EXPECT_THAT(Lookup(seconds(60)).status().ToString(), ::testing::HasSubstr("max_answer_bytes"));
}

TEST_F(PatternListTest, ListContinuesAfterAPageHasTimedOut) {
  UseEtcd();
  // Keys that are no registrations make the second page too long.
  for (int i = 0; i < 300; ++i)
    etcd_->table[absl::StrCat("p/grid-patterns/r/1200?", i)] = std::string(1'200, 'x');
  EXPECT_EQ(Publish().value(), kPatterns / 100);
  EXPECT_GT(etcd_->timeouts, 1u);
}

TEST_F(PatternListTest, WatchBeginsItsListAgainAfterACompaction) {
  UseEtcd();
  etcd_->compacts = true;
  Watcher watcher = At("self").Watch(Selector::Under(*Path::Parse(kPatternsPath))).value();
  testing::Probe<absl::StatusOr<WatchEvent>> event("Next");
  watcher.Next(event.Handler());
  RunFor(seconds(8 + 2 * 2));  // each of the two lists first times out as a whole
  ASSERT_TRUE(event.done());
  EXPECT_EQ(event.value().value().entries.size(), kPatterns);
}

TEST_F(PatternListTest, PublicationsNameTheLimitUntilTheListFits) {
  UseEtcd(/*max_answer_bytes=*/200'000);
  for (int i = 0; i < 2; ++i)
    EXPECT_THAT(Publish().status().ToString(), ::testing::HasSubstr("max_answer_bytes (200000)"));
  EXPECT_EQ(At("self").Stats().answer_limit, 1u);
  etcd_->table.erase(std::next(etcd_->table.begin(), 500), etcd_->table.end());
  RunFor(seconds(10));
  EXPECT_EQ(Publish().value(), 5u);
}

TEST_F(PatternListTest, NodeThatOnlyFollowsATopicReadsNoPatternsFromEtcd) {
  UseEtcd();
  FollowTopic();
  EXPECT_EQ(etcd_->listed_at, 0u);
}

TEST_F(PatternListTest, RefusedWatchWarnsOnlyAtTheFirstPublicationWhichFindsThePatterns) {
  LocalDirectory table({.io = &io_, .limits = {.max_watches = 1}, .clock = clock_});
  directories_["m1"] = table.Join(OptionsOf("m1")).value();
  Use(table.Join(OptionsOf("self")).value());
  const Watcher takes_the_limit =
      At("m1").WatchPatterns(Selector::Under(*Path::Parse(kPatternsPath))).value();
  FollowTopic();
  EXPECT_EQ(At("self").Stats().watches_interrupted, 0u);
  EXPECT_EQ(table.Stats().watch_limit, 2u) << "the watches of the topic and of the patterns";
  EXPECT_THAT(log_->Text(), ::testing::Not(::testing::HasSubstr("wildcard")));
  const Registration pattern =
      Register("m1", "grid-patterns/r/1", Holding::kShared, {{kPattern, "r/**"}});
  EXPECT_EQ(Publish().value(), 1u);
  EXPECT_THAT(log_->Text(), ::testing::HasSubstr("wildcard"));
  context_->Close();
  directories_.clear();
  testing::Drain(io_);
}

}  // namespace
}  // namespace grid::internal
