// WithTimeout for mailboxes and watches.
#include "tests/scenario/actors/actor_mesh.h"
#include "tests/scenario/run_timed.h"

namespace grid::timed_mailbox_test {
namespace {

using Code = absl::StatusCode;
using std::chrono::seconds;

class TimedMailboxTest : public actors_test::ActorMesh {};

TEST_F(TimedMailboxTest, WatchAndMailboxLoseNothingAtATimeout) {
  Make();
  const Name name = Name::Parse("r/box/a").value();
  auto watch = nodes_[1]->directory().Watch(Selector::Of({name})).value();
  const auto next = [&] { return RunTimed(cluster(), seconds(30), watch.Next()); };
  EXPECT_EQ(next().value().kind, WatchEvent::Kind::kSnapshot);
  EXPECT_EQ(next().status().code(), Code::kDeadlineExceeded);
  testing::Probe<absl::StatusOr<Mailbox>> opened;
  At(1).OpenMailbox(name, {}, opened.Handler());
  Mailbox mailbox = Await(opened).value();
  EXPECT_EQ(next().value().kind, WatchEvent::Kind::kAdded);

  const auto receive = [&] {
    return RunTimed(cluster(), seconds(1), mailbox.Receive()).status().code();
  };
  EXPECT_EQ(receive(), Code::kDeadlineExceeded);
  testing::Probe<absl::StatusOr<Answer<int64_t>>> answer;
  At(2)
      .To(Selector::Of({name}), {}, Once())
      .Call(actors_test::kAdd, actors_test::Add{}, answer.Handler());
  EXPECT_EQ(receive(), Code::kOk);
  Await(answer).IgnoreError();
}

}  // namespace
}  // namespace grid::timed_mailbox_test
