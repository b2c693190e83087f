// NodePair: two members of a cluster in this process, with the default options and without a log.
// If the process may use two CPUs or more, each member gets one of them.
#ifndef GRID_BENCH_E2E_NODE_PAIR_H_
#define GRID_BENCH_E2E_NODE_PAIR_H_

#include <sched.h>

#include <future>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "grid/node.h"

namespace grid::bench {

class NodePair {
  // Before the nodes, whose threads inherit the CPU of the thread that starts them.
  const std::vector<int> cpus_ = AllowedCpus();

 public:
  // They listen on `port` and the next one. The calling thread stays on the caller's CPU.
  // With a `certificate` (bench/common/certificate.h) they use TLS. With `io`, the caller is embedded there.
  explicit NodePair(int port, const std::string& certificate = {}, asio::io_context* io = nullptr)
      : host(Options(port, kHost, certificate, nullptr)),
        caller(Options(port, kCaller, certificate, io)) {}

  absl::Status Start() {
    auto first = std::async(std::launch::async, [this] {
      Pin(kHost);
      return host.Start();
    });
    absl::Status status = caller.Start();
    status.Update(first.get());
    return status;
  }

  Node host, caller;

 private:
  static constexpr int kCaller = 0, kHost = 1;

  static std::vector<int> AllowedCpus() {
    cpu_set_t set;
    std::vector<int> cpus;
    if (sched_getaffinity(0, sizeof set, &set) != 0) return cpus;
    for (int cpu = 0; cpu < CPU_SETSIZE; ++cpu) {
      if (CPU_ISSET(cpu, &set)) cpus.push_back(cpu);
    }
    return cpus;
  }
  void Pin(int member) const {
    if (cpus_.size() < 2) return;
    cpu_set_t set;
    CPU_ZERO(&set);
    CPU_SET(cpus_[member], &set);
    sched_setaffinity(0, sizeof set, &set);
  }
  // Also moves this thread to the member's CPU.
  NodeOptions Options(int port, int member, const std::string& certificate,
                      asio::io_context* io) const {
    Pin(member);
    const auto name = [&](int number) {
      return absl::StrCat(certificate.empty() ? "http" : "https", "://127.0.0.1:", port + number);
    };
    NodeOptions options{
        .local = name(member), .members = {name(0), name(1)}, .manager = {.log = NullLog()}};
    options.tls_cert = options.tls_key = options.tls_ca = certificate;
    if (io != nullptr) options.manager.io_contexts = {io};
    return options;
  }
};

}  // namespace grid::bench

#endif  // GRID_BENCH_E2E_NODE_PAIR_H_
