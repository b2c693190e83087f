// Arbitrary gossip messages for one member, between its rounds. Its view stays ordered and within
// its limit, and a client's message changes nothing.
#include <algorithm>
#include <chrono>
#include <random>
#include <string>
#include <vector>

#include "fuzz/typed_input.h"
#include "grid/membership/internal/gossip.h"

namespace grid::internal {
namespace {

using fuzz::Require;

constexpr size_t kMaxMembers = 8;

void FuzzGossip(fuzz::Input input) {
  const std::vector<std::string> names = {"http://a:1", "http://b:1", "http://c:1"};
  TimePoint now;
  Gossip gossip({.self = names[0], .seeds = names, .max_members = kMaxMembers}, now);
  std::mt19937_64 random(1);  // NOLINT(cert-msc32-c,cert-msc51-cpp): runs must repeat
  while (!input.empty()) {
    const fuzz::Step step = fuzz::Step::From(input);
    const std::string& from = names[1 + step.code / 4 % 2];
    const auto message = step.As<GossipMessage>();
    const auto answer = step.As<GossipAnswer>();
    if (step.code % 4 == 0 && message.has_value()) {
      fuzz::RequireReadable(gossip.OnMessage(from, false, *message, now));
    } else if (step.code % 4 == 1 && message.has_value()) {
      const std::vector<Member> before = gossip.roster().View();
      fuzz::RequireReadable(gossip.OnMessage("client", true, *message, now));
      Require(gossip.roster().View() == before, "a client has changed the view");
    } else {
      now += Gossip::kRound * (1 + step.code / 8);
      const Gossip::Round round = gossip.Tick(now, random);
      for (const Gossip::Talk& talk : round.talks) {
        fuzz::RequireReadable(talk.message);
        answer.has_value() ? gossip.OnAnswer(talk.to, talk.number, *answer, now)
                           : gossip.OnNoAnswer(talk.to, Contact::End::kSilent);
      }
      for (const Gossip::Question& question : round.questions) {
        gossip.OnOpinion(question.about, static_cast<Opinion>(step.code % 4));
      }
    }
    const std::vector<Member> view = gossip.roster().View();
    const auto out_of_order = [](const Member& a, const Member& b) { return a.name >= b.name; };
    Require(std::adjacent_find(view.begin(), view.end(), out_of_order) == view.end(),
            "the view has a name twice");
    Require(view.size() <= kMaxMembers + 1, "the view exceeds max_members");
  }
}

}  // namespace
}  // namespace grid::internal

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  grid::internal::FuzzGossip({data, size});
  return 0;
}
