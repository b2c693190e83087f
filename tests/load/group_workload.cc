#include "tests/load/group_workload.h"

#include <algorithm>
#include <chrono>
#include <sstream>

#include "tests/load/draw.h"

namespace grid::load_test {
namespace {

// The phases last for this many timeouts, or longer if that would be too few calls.
constexpr double kFirstPhase = 2, kFaultPhase = 16, kLastPhase = 8;
constexpr double kFewestGroupCalls = 1'000;

void DrawFaults(GroupWorkload& workload, Draw& draw) {
  if (draw.OneIn(3)) return;
  const auto faulty = static_cast<int>(draw.Between(1, workload.peers - 1));
  for (int peer = 0; peer < faulty; ++peer) {
    workload.faults.push_back(
        {.peer = peer,
         .fault = draw.Any<Fault>(),
         .subroute = draw.OneIn(2) ? -1 : static_cast<int>(draw.Below(kSubroutes)),
         .flap_period =
             draw.OneIn(4) ? Times(workload.timeout, draw.Uniform(10, 16)) : Duration(0)});
  }
}

}  // namespace

GroupWorkload::GroupWorkload(uint64_t from) : seed(from) {
  using enum Routing::Mode;
  Draw draw(seed);
  peers = static_cast<int>(draw.Between(2, 7));
  slots = draw.OneOf<size_t>({1, 2, 4});
  routing = draw.OneOf({kRoundRobin, kLeastOutstanding, kHash, kRandom});
  hedged = draw.OneIn(2);
  usual = Times(std::chrono::milliseconds(1), draw.LogUniform(5, 200));
  service = draw.OneOf({"constant", "two modes", "heavy tail"});
  load = draw.Uniform(0.1, 0.7);
  bursts = draw.OneIn(3);
  error_share = draw.OneOf({0.0, 0.0, 0.004, 0.3});
  for (uint64_t count = 1 + draw.Below(4); count > 0; --count) {
    timeouts.push_back(Times(usual, draw.LogUniform(20, 60)));
  }
  timeout = *std::max_element(timeouts.begin(), timeouts.end());
  last_is_hopeless = timeouts.size() > 1 && draw.OneIn(5);
  if (last_is_hopeless) timeouts.back() = std::chrono::milliseconds(1);
  DrawFaults(*this, draw);

  // In calls for each `usual`. The mean of every kind of service time is `usual`.
  const auto healthy = static_cast<double>(peers) - static_cast<double>(faults.size());
  const double rate = load * healthy * static_cast<double>(slots * kSubroutes);
  const Duration enough = Times(usual, kFewestGroupCalls / rate);
  faults_begin = Times(timeout, kFirstPhase);
  faults_end = faults_begin + std::max(Times(timeout, kFaultPhase), 2 * enough);
  end = faults_end + std::max(Times(timeout, kLastPhase), 5 * timeout + enough);
  const Duration burst_period = 4 * usual;
  for (Duration at{0}; (at += Times(usual, draw.Exponential() / rate)) < end;) {
    double work = 1;
    if (service == "two modes") work = draw.OneIn(5) ? 3.5 : 0.375;
    if (service == "heavy tail") work = draw.LogNormal();
    const double chance = draw.Fraction();
    calls.push_back({.at = bursts ? at - at % burst_period * 9 / 10 : at,
                     .work = Times(usual, work),
                     .answer = chance < error_share ? GroupCall::Answer::kError
                               : chance > 0.8       ? GroupCall::Answer::kNotFound
                                                    : GroupCall::Answer::kValue,
                     .key = static_cast<uint32_t>(draw.Below(10'000)),
                     .caller = static_cast<uint8_t>(draw.Below(timeouts.size())),
                     .subroute = static_cast<uint8_t>(draw.Below(kSubroutes))});
  }
  stops_cancelled = draw.OneIn(2);
}

const PeerFault* GroupWorkload::FaultOf(int peer, int subroute, Duration at) const {
  if (at < faults_begin || at >= faults_end || peer >= static_cast<int>(faults.size()))
    return nullptr;
  const PeerFault& fault = faults[static_cast<size_t>(peer)];
  const bool pauses = fault.flap_period.count() > 0 &&
                      (at - faults_begin) % fault.flap_period > fault.flap_period / 2;
  return pauses || (fault.subroute >= 0 && fault.subroute != subroute) ? nullptr : &fault;
}

std::string GroupWorkload::Describe() const {
  constexpr const char* kRoutings[] = {"local first", "random", "round robin", "least outstanding",
                                       "hash"};
  constexpr const char* kFaults[] = {"is slow", "hangs", "fails fast", "fails often"};
  std::ostringstream out;
  out.precision(3);
  out << peers << " peers of " << slots << " slots, " << kRoutings[static_cast<int>(routing)]
      << (hedged ? ", hedged" : "") << (stops_cancelled ? ", stop cancelled work; " : "; ")
      << service << " of " << Seconds(usual) << " s; load " << load << (bursts ? " in bursts" : "")
      << "; errors " << error_share << "; timeouts";
  for (const Duration each : timeouts) out << " " << Seconds(each);
  for (const PeerFault& fault : faults) {
    out << "; peer " << fault.peer << " " << kFaults[static_cast<int>(fault.fault)];
    if (fault.subroute >= 0) out << " on subroute " << fault.subroute;
    if (fault.flap_period.count() > 0) out << " every " << Seconds(fault.flap_period) << " s";
  }
  return out.str();
}

}  // namespace grid::load_test
