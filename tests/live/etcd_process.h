// An etcd of one's own for a live test, on free ports of loopback.
#ifndef GRID_TESTS_LIVE_ETCD_PROCESS_H_
#define GRID_TESTS_LIVE_ETCD_PROCESS_H_

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "tests/live/free_port.h"
#include "tests/live/outside_program.h"
#include "tests/live/process.h"
#include "tests/temp_dir.h"

namespace grid::live {

// Made: it is starting. Destroyed: it is dead.
class EtcdProcess {
 public:
  explicit EtcdProcess(std::vector<std::string> more = {}, const std::string& scheme = "http")
      : scheme_(scheme), more_(std::move(more)), port_(FreePort()), peer_port_(FreePort()) {
    Start();
  }
  // Server number `index` of a cluster whose servers talk to each other on `peer_ports`.
  EtcdProcess(size_t index, const std::vector<uint16_t>& peer_ports)
      : scheme_("http"),
        more_(ClusterFlags(index, peer_ports)),
        port_(FreePort()),
        peer_port_(peer_ports[index]) {
    Start();
  }
  ~EtcdProcess() { Kill(); }

  void Start() {
    NeedProgram("setpriv");
    NeedProgram("etcd");
    const std::string client = url(), peer = absl::StrCat("http://127.0.0.1:", peer_port_);
    // The end of its log must not fill a pipe that nobody reads.
    std::vector<std::string> argv = {// It ends with the test, however that ends.
                                     "setpriv",
                                     "--pdeathsig",
                                     "KILL",
                                     "etcd",
                                     "--data-dir",
                                     folder_.File("data"),
                                     "--listen-client-urls",
                                     client,
                                     "--advertise-client-urls",
                                     client,
                                     "--listen-peer-urls",
                                     peer,
                                     "--initial-advertise-peer-urls",
                                     peer,
                                     "--initial-cluster",
                                     absl::StrCat("default=", peer),
                                     "--log-outputs",
                                     "/dev/null",
                                     "--logger",
                                     "zap",
                                     "--heartbeat-interval",
                                     "50",
                                     "--election-timeout",
                                     "250"};
    argv.insert(argv.end(), more_.begin(), more_.end());
    process_.emplace(argv);
  }
  void Kill() {
    process_->Signal(SIGKILL);
    process_->Wait(std::chrono::seconds(5));
  }
  // Starts again without any data, so that its log is as short as that of a restored etcd.
  void Replace() {
    Kill();
    std::filesystem::remove_all(folder_.File("data"));
    Start();
  }
  bool Pause() { return process_->Pause(); }
  void Resume() { process_->Resume(); }
  uint16_t port() const { return port_; }
  std::string url() const { return absl::StrCat(scheme_, "://", address()); }
  std::string address() const { return absl::StrCat("127.0.0.1:", port_); }

 private:
  // Of a flag that is given twice, etcd takes the last.
  static std::vector<std::string> ClusterFlags(size_t index, const std::vector<uint16_t>& ports) {
    std::string all;
    for (const uint16_t port : ports) {
      absl::StrAppend(&all, all.empty() ? "" : ",", port, "=http://127.0.0.1:", port);
    }
    return {"--name", std::to_string(ports[index]), "--initial-cluster", all};
  }
  // In memory, where there is room: etcd waits for each write, and other tests keep the disk busy.
  static std::filesystem::path QuickFolder() {
    std::error_code error;
    const bool room = std::filesystem::space("/dev/shm", error).available >= uint64_t{1} << 30;
    return room && !error ? "/dev/shm" : std::filesystem::temp_directory_path();
  }

  const std::string scheme_;
  const std::vector<std::string> more_;
  const uint16_t port_, peer_port_;
  test::TempDir folder_{QuickFolder()};
  std::optional<Process> process_;
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_ETCD_PROCESS_H_
