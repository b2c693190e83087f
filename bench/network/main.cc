// The program of tools/soak --network: a storage server and its callers, with default options. It
// may use only the API of the last release.
//
//   soak_network serve URL rpc|actors                 serves until it is killed
//   soak_network call URL rpc|actors PEERS LIMIT_MS   calls; with 0 peers, it serves and calls itself
//   soak_network delay DEVICE MICROSECONDS            see delay_line.h
//
// Each form prints "ready" once it is set up. `call` first reads one Job per line, up to an empty
// line, and sets up the neighbours. The workload starts when the input is closed. It ends when the
// healthy classes are done, or after LIMIT_MS. Each of their calls is then printed as
// "CLASS START END OUTCOME", with times in seconds.

#include <unistd.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <chrono>
#include <cstdlib>
#include <deque>
#include <future>
#include <iostream>
#include <sstream>
#include <string>
#include <vector>

#include "bench/network/delay_line.h"
#include "bench/network/neighbours.h"
#include "bench/network/store.h"

namespace grid::bench {
namespace {

using std::chrono::milliseconds;
using SteadyClock = std::chrono::steady_clock;

// A library may make a neighbour wait for ever. The workload then starts after this time.
constexpr milliseconds kSetUpLimit{10'000};

struct CallRecord {
  int call_class = 0;
  std::chrono::duration<double> start{0};
  std::chrono::duration<double> end{0};
  std::string outcome = "unfinished at the end of the workload";
};

std::istream& operator>>(std::istream& in, Job& job) {
  return in >> job.call_class >> job.peer >> job.kind >> job.transfer.up_bytes >>
         job.transfer.down_bytes >> job.transfer.messages >> job.transfer.attached >>
         job.priority >> job.timeout_ms >> job.start_ms >> job.until_ms >> job.period_ms;
}

std::vector<Job> ReadJobs() {
  std::vector<Job> jobs;
  for (std::string line; std::getline(std::cin, line) && !line.empty();) {
    std::istringstream fields(line);
    if (!(fields >> jobs.emplace_back()))
      ExitOnError(absl::InvalidArgumentError("invalid job: " + line));
  }
  return jobs;
}

asio::awaitable<void> RunJob(const Job& job, StoreNode& node, SteadyClock::time_point zero,
                             std::deque<CallRecord>& calls) {
  asio::steady_timer timer(co_await asio::this_coro::executor);
  SteadyClock::time_point next = zero + milliseconds(job.start_ms);
  do {
    CallRecord& call = calls.emplace_back();
    call.call_class = job.call_class;
    timer.expires_at(next);
    co_await timer.async_wait(asio::use_awaitable);
    call.start = SteadyClock::now() - zero;
    const absl::Status status = co_await node.Call(job);
    call.end = SteadyClock::now() - zero;
    call.outcome = status.ToString(absl::StatusToStringMode::kWithNoExtraData);
    std::replace(call.outcome.begin(), call.outcome.end(), '\n', ' ');
    next = std::max(next + milliseconds(job.period_ms), SteadyClock::now());
  } while (next < zero + milliseconds(job.until_ms));
}

[[noreturn]] void RunWorkload(const std::vector<Job>& jobs, std::deque<StoreNode>& nodes,
                              milliseconds limit) {
  asio::io_context io;
  std::deque<CallRecord> calls;
  int healthy_jobs = 0;
  const SteadyClock::time_point zero = SteadyClock::now();
  for (const Job& job : jobs) {
    if (Neighbours::Handles(job)) continue;
    const bool healthy = job.call_class >= 0;
    if (healthy) ++healthy_jobs;
    asio::co_spawn(io, RunJob(job, nodes.at(job.peer), zero, calls),
                   [&, healthy](const std::exception_ptr& error) {
                     if (error) std::rethrow_exception(error);
                     if (healthy && --healthy_jobs == 0) io.stop();
                   });
  }
  io.run_for(limit);
  for (const CallRecord& call : calls) {
    if (call.call_class < 0) continue;
    std::cout << call.call_class << ' ' << call.start.count() << ' ' << call.end.count() << ' '
              << call.outcome << '\n';
  }
  std::cout.flush();
  std::_Exit(0);  // An orderly stop would wait for the unfinished calls.
}

[[noreturn]] void RunServer(const std::string& url, bool actors) {
  StoreNode server(url, actors, /*client=*/false);
  server.Listen();
  std::cout << "ready" << std::endl;
  for (;;) pause();
}

[[noreturn]] void RunCallers(const std::string& url, bool actors, int peers, milliseconds limit) {
  const std::vector<Job> jobs = ReadJobs();
  std::deque<StoreNode> nodes;
  if (peers == 0) nodes.emplace_back(url, actors, /*client=*/false).Listen();
  std::vector<std::future<void>> connects;
  for (int i = 0; i < peers; ++i) {
    StoreNode& node = nodes.emplace_back(url, actors, /*client=*/true);
    connects.push_back(std::async(std::launch::async, &StoreNode::Connect, &node));
  }
  for (std::future<void>& connect : connects) connect.get();

  Neighbours neighbours;
  std::future<void> set_up = std::async(std::launch::async, [&] {
    for (const Job& job : jobs) {
      if (Neighbours::Handles(job)) neighbours.Add(job, nodes.at(job.peer));
    }
    neighbours.ReadSnapshots();
  });
  if (set_up.wait_for(kSetUpLimit) == std::future_status::ready) set_up.get();
  std::cout << "ready" << std::endl;
  std::cin.ignore();  // waits until the input is closed
  RunWorkload(jobs, nodes, limit);
}

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  namespace bench = grid::bench;
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.size() == 3 && words[0] == "serve") bench::RunServer(words[1], words[2] == "actors");
  if (words.size() == 5 && words[0] == "call") {
    bench::RunCallers(words[1], words[2] == "actors", std::stoi(words[3]),
                      std::chrono::milliseconds(std::stoi(words[4])));
  }
  if (words.size() == 3 && words[0] == "delay") {
    bench::ExitOnError(
        bench::RunDelayLine(words[1], std::chrono::microseconds(std::stoi(words[2]))));
  }
  std::cerr << "soak_network: wrong arguments; run it through tools/soak --network\n";
  return 2;
}
