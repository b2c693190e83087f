// Residents: letters find whom they are for, by name and epoch, if their sender is trusted.
#include "grid/actor/internal/host/residents.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <vector>

#include "grid/actor/actor_options.h"
#include "grid/actor/target.h"
#include "grid/testing/virtual_clock.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

class Box final : public LetterBox {
 public:
  bool Put(Letter&& letter) override {
    ++letters;
    if (letters == full_at) {
      letter.reply.Refuse(absl::ResourceExhaustedError("full"));
      return false;
    }
    letter.reply.Answer(Buffer::CopyOf("taken"));
    return true;
  }
  int letters = 0;
  int full_at = 0;  // the one letter that it rejects, from 1
};

class ResidentsTest : public ::testing::Test {
 protected:
  class Sink final : public OutcomeSink {
   public:
    explicit Sink(std::optional<LetterOutcome>* outcome) : outcome_(outcome) {}
    void Complete(LetterOutcome outcome) override { outcome_->emplace(std::move(outcome)); }

   private:
    std::optional<LetterOutcome>* const outcome_;
  };

  absl::Status Deliver(const char* name, uint64_t epoch, Caller caller = {.host = "http://b:1"}) {
    std::optional<LetterOutcome> outcome;
    Send(name, epoch, outcome, std::move(caller));
    return outcome.has_value() ? outcome->status() : absl::InternalError("no outcome");
  }
  void Send(const char* name, uint64_t epoch, std::optional<LetterOutcome>& outcome,
            Caller caller = {.host = "http://b:1"}) {
    Letter letter;
    letter.sender = std::make_shared<const Sender>(Sender{.process = std::move(caller)});
    letter.reply = ReplyToken(std::make_unique<Sink>(&outcome));
    residents_.Deliver({.name = name, .epoch = epoch}, std::move(letter));
  }
  static Name N(const char* name) { return *Name::Parse(name); }

  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  // No letter is held in these tests, so they need no alarms.
  Residents residents_{"http://a:1", std::make_shared<RememberedCalls>(clock_, 10, 1000), clock_,
                       nullptr};
};

TEST_F(ResidentsTest, ALetterIsForOneEpochOfAName) {
  const auto old = std::make_shared<Box>(), young = std::make_shared<Box>();
  residents_.Add(N("r/k/a"), 5, old, {});
  residents_.Add(N("r/k/a"), 7, young, {});
  EXPECT_TRUE(Deliver("r/k/a", 5).ok());
  EXPECT_TRUE(Deliver("r/k/a", 7).ok());
  EXPECT_TRUE(Deliver("r/k/a", 7).ok());
  EXPECT_EQ(old->letters, 1);
  EXPECT_EQ(young->letters, 2);
  for (const auto& [name, epoch] : {std::pair("r/k/a", 6), std::pair("r/k/b", 5)}) {
    const absl::Status missing = Deliver(name, static_cast<uint64_t>(epoch));
    EXPECT_TRUE(IsNoSuchTarget(missing)) << missing;
    EXPECT_EQ(DeliveryOf(missing), Delivery::kRejected);
    EXPECT_NE(std::string(missing.message()).find("view of this member is 7"), std::string::npos);
  }
  residents_.Remove(N("r/k/a"), 5);
  residents_.Remove(N("r/k/a"), 5);
  EXPECT_TRUE(IsNoSuchTarget(Deliver("r/k/a", 5)));
  EXPECT_TRUE(Deliver("r/k/a", 7).ok());
  EXPECT_EQ(residents_.missing(), 3u);
}

TEST_F(ResidentsTest, WhoHearsOfARegistrationBeforeWeDo_Waits) {
  const auto box = std::make_shared<Box>();
  residents_.Add(N("r/k/a"), 5, box, {});
  residents_.Remove(N("r/k/a"), 5);
  residents_.BeginClaim(N("r/k/a"));
  EXPECT_TRUE(IsNoSuchTarget(Deliver("r/k/a", 5))) << "it is of the holder before";
  EXPECT_TRUE(IsNoSuchTarget(Deliver("r/k/b", 9)));
  std::optional<LetterOutcome> early, wrong;
  Send("r/k/a", 7, early);
  Send("r/k/a", 8, wrong);
  EXPECT_FALSE(early.has_value());
  // Another one with a greater epoch, which says nothing of ours.
  residents_.Add(N("r/k/c"), 8, box, {});
  residents_.Add(N("r/k/a"), 7, box, {});
  ASSERT_TRUE(early.has_value());
  EXPECT_TRUE(early->ok()) << early->status();
  EXPECT_FALSE(wrong.has_value());
  residents_.EndClaim(N("r/k/a"));
  ASSERT_TRUE(wrong.has_value());
  EXPECT_TRUE(IsNoSuchTarget(wrong->status()));
  EXPECT_TRUE(IsNoSuchTarget(Deliver("r/k/a", 9)));
}

TEST_F(ResidentsTest, SubscriptionRefusesTheTopicOfAnother) {
  const Entry entry{.name = N("devices/77/id"), .attributes = {{kSingleUseName, "true"}}};
  residents_.Add(entry.name, 5, std::make_shared<Box>(), {}, &entry);
  const auto takes = [&](const char* topic) {
    Sender sender{.process = {.host = "http://b:1"}};
    sender.set_topic(topic);
    return residents_.Find(entry.name.text(), 5, &sender) != nullptr;
  };
  for (const char* topic : {"", "devices", "devices/77"}) EXPECT_TRUE(takes(topic)) << topic;
  for (const char* topic : {"devices/7", "devices/88", "devices/77/id/x"})
    EXPECT_FALSE(takes(topic)) << topic;
}

TEST_F(ResidentsTest, Find_TheBoxOfOneEpoch_WhoeverIsTrusted) {
  const auto box = std::make_shared<Box>();
  residents_.Add(N("r/k/a"), 5, box, {"http://b:1"});
  EXPECT_EQ(residents_.Find("r/k/a", 5), box);
  EXPECT_EQ(residents_.Find("r/k/a", 6), nullptr);
  EXPECT_EQ(residents_.Find("r/k/b", 5), nullptr);
  residents_.Remove(N("r/k/a"), 5);
  EXPECT_EQ(residents_.Find("r/k/a", 5), nullptr);
  // Nothing was to be delivered, so nothing is counted.
  EXPECT_EQ(residents_.missing(), 0u);
}

TEST_F(ResidentsTest, TrustedCallers_ByHostOrBySubject_AndOurOwnProcess) {
  residents_.Add(N("r/k/a"), 1, std::make_shared<Box>(), {"http://b:1", "CN=ops"});
  EXPECT_TRUE(Deliver("r/k/a", 1, {.host = "http://b:1"}).ok());
  EXPECT_TRUE(Deliver("r/k/a", 1, {.host = "http://c:1", .tls_subject = "CN=ops"}).ok());
  EXPECT_TRUE(Deliver("r/k/a", 1, {.host = "http://a:1"}).ok());
  // A client may call itself what its token allows: our own name, too.
  for (const Caller& caller :
       {Caller{.host = "http://c:1"}, Caller{.host = "http://a:1", .is_client = true},
        Caller{.host = ""}}) {
    const absl::Status refused = Deliver("r/k/a", 1, caller);
    EXPECT_EQ(refused.code(), absl::StatusCode::kPermissionDenied) << refused;
    EXPECT_EQ(DeliveryOf(refused), Delivery::kRejected);
  }
  EXPECT_EQ(residents_.untrusted(), 3u);
}

TEST_F(ResidentsTest, EarlyLocalMessagesDoNotPassARejectedOne) {
  std::vector<std::optional<LetterOutcome>> outcomes(6);
  const auto send = [&](uint64_t number, uint64_t behind) {
    Letter letter;
    letter.sender = std::make_shared<const Sender>(Sender{.process = {.host = "http://a:1"}});
    letter.reply = ReplyToken(std::make_unique<Sink>(&outcomes[number]));
    residents_.Deliver(
        {.name = "r/k/a", .epoch = 7, .local_order = {.number = number, .behind = behind}},
        std::move(letter));
  };
  const auto box = std::make_shared<Box>();
  box->full_at = 2;
  residents_.BeginClaim(N("r/k/a"));
  send(1, 0);
  send(2, 1);
  send(3, 1);
  residents_.Add(N("r/k/a"), 7, box, {});
  residents_.EndClaim(N("r/k/a"));
  send(4, 1);  // it has left its queue before the rejection
  send(5, 4);  // the retry of the second
  EXPECT_TRUE(outcomes[1].value().ok());
  EXPECT_TRUE(absl::IsResourceExhausted(outcomes[2].value().status()));
  EXPECT_TRUE(IsOutOfOrder(outcomes[3].value().status()));
  EXPECT_TRUE(IsOutOfOrder(outcomes[4].value().status()));
  EXPECT_TRUE(outcomes[5].value().ok());
  EXPECT_EQ(box->letters, 3);
}

}  // namespace
}  // namespace grid::internal
