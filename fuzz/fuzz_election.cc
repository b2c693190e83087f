// Arbitrary vote requests and responses for one voter of three. It never leads without a vote from
// another one, and it never votes for a stranger.
#include <chrono>
#include <string>
#include <vector>

#include "fuzz/typed_input.h"
#include "grid/directory/internal/election/election.h"

namespace grid::internal {
namespace {

using fuzz::Require;

void FuzzElection(fuzz::Input input) {
  const std::vector<std::string> names = {"http://a:1", "http://b:1", "http://c:1"};
  TimePoint now = TimePoint() + std::chrono::hours(1);
  Election election({.self = names[0], .lists = {names, names}}, now);
  bool voted_for = false;
  while (!input.empty()) {
    const fuzz::Step step = fuzz::Step::From(input);
    now += std::chrono::milliseconds(250) * (step.code / 4);
    if (step.code % 2 == 0) {
      const auto request = step.As<VoteRequest>();
      if (!request.has_value()) continue;
      fuzz::RequireReadable(election.OnRequest(names[1 + step.code / 2 % 2], *request, now));
    } else {
      const auto response = step.As<VoteResponse>();
      for (const auto& [to, request] : election.Ask({}, 1000, now)) {
        fuzz::RequireReadable(request);
        if (!response.has_value()) continue;
        VoteResponse own = *response;
        if (own.member == "*") own.member = to;
        voted_for |= own.granted;
        election.OnResponse(to, request, own, now, now);
      }
    }
    Require(voted_for || !election.Leads(now), "it leads without a majority");
    Require(!election.OnStranger({}, now).granted, "a stranger has got a vote");
    election.Problem(now);
  }
}

}  // namespace
}  // namespace grid::internal

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  grid::internal::FuzzElection({data, size});
  return 0;
}
