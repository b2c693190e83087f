// A mesh whose members start at once, stay idle, lose their leader, lose a third, and restart together. It
// prints what each phase costs. GRID_MEMBERS sets their number, as `tools/soak --mesh N --simulated` does.
#include <gtest/gtest.h>
#include <malloc.h>

#include <cstdlib>
#include <ctime>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "grid/testing/simulation.h"
#include "tests/scenario/checked_simulation.h"

namespace grid::large_mesh_test {

using namespace std::chrono_literals;  // NOLINT(google-build-using-namespace)

class LargeMeshTest : public ::testing::Test {
 protected:
  struct Counted final : Actor {
    explicit Counted(int& of_node) : running(of_node) { ++running; }
    ~Counted() override { --running; }
    int& running;
  };

  static int Members() {
    const char* const given = std::getenv("GRID_MEMBERS");
    return given != nullptr ? std::stoi(given) : 14;
  }

  bool IsFormed() {
    size_t running = 0;
    for (int node = 0; node < size_; ++node) running += mesh_.runs(node);
    for (int node = 0; node < size_; ++node) {
      if (!mesh_.runs(node)) continue;
      const auto view = mesh_.members(node).View();
      const auto up =
          std::count_if(view->members.begin(), view->members.end(),
                        [](const Member& member) { return member.state == MemberState::kUp; });
      if (static_cast<size_t>(up) != running || !mesh_.parts(node).Ready().ok() ||
          mesh_.cluster().manager(node).Connections().size() != running - 1)
        return false;
    }
    return mesh_.Leaders().size() == 1;
  }

  ConnectionStats Sent(int node) {
    return mesh_.runs(node) ? mesh_.cluster().manager(node).Stats().total : ConnectionStats();
  }

  // Runs for `least`, and then until all members that run are ready and know who is up. Returns the new
  // connections for each pair.
  double Phase(const char* name, Duration least = 0s) {
    const TimePoint begin = mesh_.cluster().Now();
    const auto network = mesh_.cluster().network().stats();
    std::vector<ConnectionStats> before;
    before.reserve(static_cast<size_t>(size_));
    for (int node = 0; node < size_; ++node) before.push_back(Sent(node));
    mesh_.RunFor(least);
    while (!IsFormed() && mesh_.cluster().Now() < begin + 2min) mesh_.RunFor(250ms);
    EXPECT_TRUE(IsFormed()) << name;

    const double seconds = (mesh_.cluster().Now() - begin) / 1.0s;
    std::vector<std::pair<double, double>> rates;
    for (int node = 0; node < size_; ++node) {
      if (!mesh_.runs(node)) continue;
      const ConnectionStats now = Sent(node), &then = before[static_cast<size_t>(node)];
      rates.emplace_back(static_cast<double>(now.messages_out - then.messages_out) / seconds,
                         static_cast<double>(now.bytes_out - then.bytes_out) / seconds / 1e3);
      mesh_.cluster().log(node).Clear();
    }
    std::sort(rates.begin(), rates.end());
    const auto after = mesh_.cluster().network().stats();
    const double per_pair =
        static_cast<double>(after.connections - network.connections) / (size_ * (size_ - 1) / 2.0);
    absl::PrintF(
        "%-14s %5.1f s, %.2f connections/pair; a node: %.0f dials/s, %.0f messages/s (most %.0f), "
        "%.1f kB/s (%.1f), %.1f MiB\n",
        name, seconds, per_pair,
        static_cast<double>(after.dials - network.dials) / seconds /
            static_cast<double>(rates.size()),
        rates[rates.size() / 2].first, rates.back().first, rates[rates.size() / 2].second,
        rates.back().second,
        static_cast<double>(mallinfo2().uordblks >> 20) / static_cast<double>(rates.size()));
    std::fflush(stdout);
    return per_pair;
  }

  explicit LargeMeshTest(int size = Members()) : size_(size) {}

  const int size_;
  std::vector<int> actors_ = std::vector<int>(static_cast<size_t>(size_));
  CheckedSimulation mesh_{{.nodes = size_}};
};

TEST_F(LargeMeshTest, FormsWithFewConnections_AndTheLeadersCrashCostsNoActor) {
  EXPECT_LE(Phase("start"), 1.5);
  for (int node = 0; node < size_; ++node) {
    mesh_.actors(node).Start(
        *Name::Parse(absl::StrCat("mesh/actor/", node)),
        [this, node] { return std::make_unique<Counted>(actors_[static_cast<size_t>(node)]); }, {},
        [](const absl::StatusOr<ActorHandle>& started) {
          EXPECT_EQ(started.status(), absl::OkStatus());
        });
  }
  mesh_.RunFor(5s);
  EXPECT_EQ(Phase("idle", 10s), 0);

  mesh_.Crash(mesh_.Leaders().at(0));
  Phase("leader lost");
  mesh_.RunFor(NodeOptions().lease);
  for (int node = 0; node < size_; ++node) {
    EXPECT_TRUE(!mesh_.runs(node) || actors_[static_cast<size_t>(node)] == 1) << node;
  }
  for (int node = 0; node < size_; node += 3) {
    if (mesh_.runs(node)) mesh_.Crash(node);
  }
  Phase("a third lost");

  for (int node = 0; node < size_; ++node) {
    if (mesh_.runs(node)) mesh_.Crash(node);
  }
  for (int node = 0; node < size_; ++node) mesh_.Start(node);
  EXPECT_LE(Phase("restart"), 1.5);
}

struct SixtyMembersTest : LargeMeshTest {
  SixtyMembersTest() : LargeMeshTest(60) {}
};

// A watch message for each change, or an election round for each vote, would add 60 for each member.
TEST_F(SixtyMembersTest, StartCostsTheLeaderFewMessagesForEachMember) {
  Phase("start");
  EXPECT_LT(Sent(mesh_.Leaders().at(0)).messages_out, 60u * 60);
}

}  // namespace grid::large_mesh_test
