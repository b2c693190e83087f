#include "grid/membership/internal/directory_member.h"

#include <gtest/gtest.h>

#include <vector>

#include "grid/testing/probe.h"
#include "grid/testing/virtual_clock.h"
#include "tests/directory/local_directory.h"

namespace grid {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr seconds kLease{15};

// Processes that share one local directory. Time passes inside Run only.
class DirectoryMemberTest : public ::testing::Test {
 protected:
  struct Process {
    std::unique_ptr<Directory> names;
    std::shared_ptr<internal::DirectoryMember> members;
  };

  ~DirectoryMemberTest() override { testing::Drain(io_); }

  Process Start(const std::string& name, bool client = false) {
    table_.SetReachable(name, true);
    Process process;
    DirectoryOptions options;
    options.io = &io_;
    options.member = name;
    options.client = client;
    options.lease = kLease;
    options.clock = clock_;
    options.log = NullLog();
    options.seed = ++starts_;
    auto names = table_.Join(options);
    EXPECT_TRUE(names.ok()) << names.status();
    process.names = *std::move(names);
    process.members =
        internal::DirectoryMember::Join(*process.names, {.io = &io_,
                                                         .member = name,
                                                         .client = client,
                                                         .attributes = {{"zone", "east"}},
                                                         .clock = clock_,
                                                         .log = NullLog(),
                                                         .seed = starts_})
            .value();
    return process;
  }
  // Without a word: nothing reaches the directory any more.
  void Kill(const std::string& name, Process& process) {
    table_.SetReachable(name, false);
    process.members.reset();
    process.names.reset();
    testing::Drain(io_);
  }
  void Run(Duration duration) { testing::RunFor(io_, *clock_, duration); }
  // "http://a up".
  static std::string Text(const Process& process) {
    std::string text;
    for (const Member& member : View(process)->members) {
      text += (text.empty() ? "" : ", ") + member.name + " " +
              std::string(MemberStateName(member.state));
    }
    return text;
  }
  void Change(Process& process, AttributeChanges changes) {
    process.members->Change(std::move(changes));
    Run(seconds(1));
  }
  static std::shared_ptr<const MembershipView> View(const Process& process) {
    return process.members->board().View();
  }

  const std::shared_ptr<testing::VirtualClock> clock_ = std::make_shared<testing::VirtualClock>();
  asio::io_context io_;
  LocalDirectory table_{{.io = &io_, .lease = kLease, .clock = clock_}};
  uint64_t starts_ = 0;
};

// The "peer" of other systems: made by membership itself.
TEST_F(DirectoryMemberTest, Peer_IsRegisteredByMembershipItself) {
  Process a = Start("http://a:1");
  Run(seconds(1));
  testing::Probe<absl::StatusOr<Resolution>> found("Resolve");
  a.names->Resolve(Selector::Under(*Path::Parse("sys/member")), milliseconds(0), found.Handler());
  Run(seconds(1));
  ASSERT_TRUE(found.value().ok());
  ASSERT_EQ(found.value()->entries.size(), 1u);
  const Entry& entry = found.value()->entries[0];
  EXPECT_EQ(entry.name.text(), "sys/member/http_3a_2f_2fa_3a1");
  EXPECT_EQ(entry.holding, Holding::kExclusive);
  EXPECT_EQ(entry.attributes, (Attributes{{"url", "http://a:1"}, {"zone", "east"}}));
}

TEST_F(DirectoryMemberTest, EachSeesWhoJoinsAndLeaves) {
  Process a = Start("http://a");
  EXPECT_EQ(View(a)->number, 0u);
  Run(seconds(1));
  EXPECT_EQ(Text(a), "http://a up");
  const uint64_t incarnation = View(a)->members[0].incarnation;
  EXPECT_GT(incarnation, 0u);
  Process b = Start("http://b");
  Run(seconds(1));
  EXPECT_EQ(Text(a), "http://a up, http://b up");
  EXPECT_EQ(Text(b), Text(a));
  const uint64_t before = View(a)->number;

  b.members->Leave();
  Run(seconds(1));
  EXPECT_EQ(Text(a), "http://a up");
  EXPECT_GT(View(a)->number, before);
  Change(b, {{"x", "y"}});
  EXPECT_EQ(Text(a), "http://a up");
}

TEST_F(DirectoryMemberTest, TheDeadLeaveWithTheirLease) {
  Process a = Start("http://a"), b = Start("http://b");
  Run(seconds(1));
  const uint64_t dead = View(a)->Find("http://b")->incarnation;
  Kill("http://b", b);
  Run(seconds(5));
  EXPECT_EQ(Text(a), "http://a up, http://b up");
  Run(kLease);
  EXPECT_EQ(Text(a), "http://a up");
  // A new incarnation is welcome at once.
  b = Start("http://b");
  Run(seconds(1));
  EXPECT_EQ(Text(a), "http://a up, http://b up");
  EXPECT_GT(View(a)->Find("http://b")->incarnation, dead);
}

TEST_F(DirectoryMemberTest, ARestartWithinASecondIsANewIncarnation) {
  Process a = Start("http://a"), b = Start("http://b");
  Run(seconds(1));
  const uint64_t before = View(a)->Find("http://b")->incarnation;
  Kill("http://b", b);
  b = Start("http://b");
  Run(seconds(2));
  EXPECT_EQ(Text(a), "http://a up, http://b up");
  EXPECT_GT(View(a)->Find("http://b")->incarnation, before);
}

TEST_F(DirectoryMemberTest, ALostLeaseIsJoinedAgain_WithTheSameAttributes) {
  Process a = Start("http://a"), b = Start("http://b");
  Run(seconds(1));
  Change(b, {{"load", "3"}, {"zone", std::nullopt}});
  table_.SetReachable("http://b", false);
  Run(kLease + seconds(1));
  EXPECT_EQ(Text(a), "http://a up");
  table_.SetReachable("http://b", true);
  Run(seconds(5));
  EXPECT_EQ(Text(a), "http://a up, http://b up");
  EXPECT_EQ(View(a)->Find("http://b")->attributes,
            (Attributes{{"load", "3"}, {"url", "http://b"}}));
}

TEST_F(DirectoryMemberTest, ChangesAreSeenByOthers_TheLastOneWins) {
  Process a = Start("http://a"), b = Start("http://b");
  Run(seconds(1));
  b.members->Change({{"load", "1"}});
  b.members->Change({{"load", "2"}});
  Change(b, {{Member::kDraining, "true"}});
  EXPECT_EQ(View(a)->Find("http://b")->Metric("load"), 2);
  EXPECT_EQ(Text(a), "http://a up, http://b leaving");
  Change(b, {{Member::kDraining, std::nullopt}});
  EXPECT_EQ(Text(a), "http://a up, http://b up");
  const Attributes before = View(a)->Find("http://b")->attributes;
  Change(b, {{"url", "x"}});
  Change(b, {{"k", std::string(5000, 'v')}});
  EXPECT_EQ(View(a)->Find("http://b")->attributes, before);
}

// The error of an attempt is not the end of what was to be told.
TEST_F(DirectoryMemberTest, AChangeThatCouldNotBeToldIsToldLater) {
  Process a = Start("http://a"), b = Start("http://b");
  Run(seconds(1));
  table_.SetReachable("http://b", false);
  Change(b, {{"load", "7"}});
  Run(seconds(11));
  table_.SetReachable("http://b", true);
  Run(seconds(5));
  EXPECT_EQ(View(a)->Find("http://b")->Metric("load"), 7);
}

// Of two processes under one name the newer one is the member.
TEST_F(DirectoryMemberTest, TwoOfOneName_TheNewerOneIsTheMember) {
  Process a = Start("http://a");
  Process old = Start("http://b");
  Run(seconds(1));
  const uint64_t before = View(a)->Find("http://b")->incarnation;
  Process young = Start("http://b");
  Run(seconds(30));
  EXPECT_GT(View(a)->Find("http://b")->incarnation, before);
}

TEST_F(DirectoryMemberTest, Client_SeesMembersAndIsNone) {
  Process a = Start("http://a");
  Process client = Start("me", true);
  Run(seconds(1));
  EXPECT_EQ(Text(client), "http://a up");
  EXPECT_EQ(Text(a), "http://a up");
  Change(client, {{"x", "y"}});
  EXPECT_EQ(Text(a), "http://a up");
}

TEST_F(DirectoryMemberTest, TheListIsKeptWhileTheDirectoryIsAway_AndForALeaseAfterThat) {
  Process a = Start("http://a"), b = Start("http://b");
  Run(seconds(1));
  table_.SetReachable("http://a", false);
  Kill("http://b", b);
  Run(kLease + seconds(1));  // the directory has forgotten both
  EXPECT_EQ(Text(a), "http://a up, http://b up");
  table_.SetReachable("http://a", true);
  Run(seconds(10));
  EXPECT_EQ(Text(a), "http://a up, http://b suspect");
  Run(kLease);
  EXPECT_EQ(Text(a), "http://a up");
}

TEST_F(DirectoryMemberTest, ALargeListIsPublishedWholeInFewViews) {
  std::vector<Process> all;
  for (int i = 0; i < 60; ++i) {
    all.push_back(Start("http://m" + std::to_string(i)));
    Run(milliseconds(5));
  }
  Run(seconds(1));
  EXPECT_EQ(View(all[0])->members.size(), 60u);
  EXPECT_LT(View(all[0])->number, 50u);
}

TEST_F(DirectoryMemberTest, OtherEntriesBelowThePathAreNoMembers) {
  Process a = Start("http://a"), b = Start("http://b");
  Run(seconds(1));
  for (const char* name : {"sys/member/evil", "sys/member/http_3a_2f_2fa/down/7"}) {
    testing::Probe<absl::StatusOr<Registration>> held("Register");
    b.names->Register(*Name::Parse(name), Holding::kShared, {{"url", "http://a"}}, milliseconds(0),
                      held.Handler());
    Run(seconds(1));
    EXPECT_TRUE(held.value().ok());
    EXPECT_EQ(View(a)->Find("http://b")->Attribute("zone"), "east");
    held.value() = absl::CancelledError("released");
    Run(seconds(1));
    EXPECT_EQ(Text(a), "http://a up, http://b up");
  }
}

}  // namespace
}  // namespace grid
