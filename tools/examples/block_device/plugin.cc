// An nbdkit plugin that keeps a block device on three disk servers.
//
//   nbdkit -f -U disk.sock ./block_device_plugin.so server=URL server=URL server=URL
#define NBDKIT_API_VERSION 2
#define THREAD_MODEL NBDKIT_THREAD_MODEL_PARALLEL
#include <nbdkit-plugin.h>

#include <cerrno>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>

#include "absl/functional/function_ref.h"
#include "grid/base/log.h"
#include "tools/examples/block_device/device.h"

namespace block_device {
namespace {

constexpr std::chrono::seconds kGiveUpAfter{10};
constexpr std::chrono::milliseconds kPause{100};

std::vector<std::string> servers;
grid::TlsFiles tls;
bool rebuilds = true;

std::optional<grid::Manager> manager;
std::optional<Device> device;
std::thread rebuilder;
std::atomic<bool> stopping = false;

// nbdkit writes to standard error, or to syslog once it is a daemon.
class NbdkitLog final : public grid::LogSink {
 public:
  void Log(grid::LogLevel level, std::string_view message) override {
    if (level >= grid::LogLevel::kWarning) nbdkit_error("%s", std::string(message).c_str());
  }
};

// A daemon changes its working directory.
std::string Absolute(const std::string& path) {
  std::error_code error;
  const std::filesystem::path absolute = std::filesystem::absolute(path, error);
  return error ? path : absolute.string();
}

int ToNbdkit(const absl::Status& status) {
  if (status.ok()) return 0;
  nbdkit_error("%s", std::string(status.message()).c_str());
  nbdkit_set_error(EIO);
  return -1;
}

absl::Status Configure(const std::string& key, const std::string& value) {
  if (key == "server") {
    servers.push_back(value);
  } else if (key == "certificate") {
    tls.certificate_file = Absolute(value);
  } else if (key == "key") {
    tls.key_file = Absolute(value);
  } else if (key == "ca") {
    tls.ca_file = Absolute(value);
  } else if (key == "rebuild" && value == "off") {
    rebuilds = false;
  } else {
    return absl::InvalidArgumentError("unknown parameter " + key + "=" + value);
  }
  return absl::OkStatus();
}

void KeepRebuilding() {
  for (; !stopping; std::this_thread::sleep_for(kPause)) {
    for (size_t replica = 0; replica < kReplicas; ++replica) {
      const absl::Status status = device->Rebuild(replica, stopping);
      if (!status.ok())
        nbdkit_debug("rebuild of replica %zu: %s", replica, status.ToString().c_str());
    }
  }
}

absl::Status Connect() {
  if (servers.size() != kReplicas) return absl::InvalidArgumentError("give server=URL three times");
  const auto log = std::make_shared<NbdkitLog>();
  manager.emplace(grid::ManagerOptions{.client = true, .tls = tls, .log = log});
  const absl::StatusOr<grid::PeerGroup> group = grid::PeerGroup::Of(*manager, servers);
  if (!group.ok()) return group.status();
  if (absl::Status started = manager->Start(); !started.ok()) return started;
  const auto sizes = group->QuorumBlocking(kSize, {}, {.count = kReplicas},
                                           {.timeout = kGiveUpAfter, .wait_for_ready = true});
  if (!sizes.ok()) return sizes.status();
  for (const auto& size : *sizes) {
    if (size.value != sizes->front().value)
      return absl::FailedPreconditionError("the servers' files differ in size");
  }
  device.emplace(*manager, *group, sizes->front().value, log);
  return absl::OkStatus();
}

void Disconnect() {
  if (manager.has_value()) manager->Stop();  // the device's callbacks use the manager
  manager.reset();
  device.reset();
}

void Stop() {
  stopping = true;
  if (rebuilder.joinable()) rebuilder.join();
  if (device.has_value()) device->AwaitReplicas();
  Disconnect();
}

// Calls have short timeouts, so a pause of this machine fails them at all replicas.
int WithRetries(absl::FunctionRef<absl::Status()> attempt) {
  const auto end = std::chrono::steady_clock::now() + kGiveUpAfter;
  for (;; std::this_thread::sleep_for(kPause)) {
    const absl::Status status = attempt();
    if (status.ok() || IsLost(status) || std::chrono::steady_clock::now() >= end)
      return ToNbdkit(status);
  }
}

int ForEachRegion(uint64_t offset, uint32_t size, absl::FunctionRef<absl::Status(Range)> attempt) {
  for (const uint64_t end = offset + size; offset < end;) {
    const Range part{offset, std::min(end - offset, kRegionBytes - offset % kRegionBytes)};
    if (WithRetries([&] { return attempt(part); }) != 0) return -1;
    offset += part.size;
  }
  return 0;
}

nbdkit_plugin Describe() {
  nbdkit_plugin plugin = {};
  plugin.name = "grid";
  plugin.config_help = "server=URL (three times) [certificate=FILE key=FILE ca=FILE] [rebuild=off]";
  plugin.config = [](const char* key, const char* value) {
    return ToNbdkit(Configure(key, value));
  };
  // Only an error before nbdkit's fork reaches the terminal and the exit status. A manager's threads
  // would not survive the fork, so the plugin connects twice.
  plugin.get_ready = [] {
    const absl::Status status = Connect();
    Disconnect();
    return ToNbdkit(status);
  };
  plugin.after_fork = [] {
    const absl::Status status = Connect();
    if (!status.ok()) Disconnect();
    if (status.ok() && rebuilds) rebuilder = std::thread(KeepRebuilding);
    return ToNbdkit(status);
  };
  plugin.cleanup = Stop;
  plugin.open = [](int) -> void* { return &device; };
  plugin.get_size = [](void*) { return static_cast<int64_t>(device->size()); };
  plugin.can_multi_conn = [](void*) { return 1; };
  plugin.pread = [](void*, void* into, uint32_t size, uint64_t offset, uint32_t) {
    return ForEachRegion(offset, size, [&](Range part) {
      return device->Read(part, static_cast<uint8_t*>(into) + (part.offset - offset));
    });
  };
  plugin.pwrite = [](void*, const void* bytes, uint32_t size, uint64_t offset, uint32_t) {
    return ForEachRegion(offset, size, [&](Range part) {
      return device->Write(part, static_cast<const uint8_t*>(bytes) + (part.offset - offset));
    });
  };
  plugin.trim = [](void*, uint32_t size, uint64_t offset, uint32_t) {
    return ForEachRegion(offset, size, [](Range part) { return device->Trim(part); });
  };
  plugin.flush = [](void*, uint32_t) { return WithRetries([] { return device->Flush(); }); };
  return plugin;
}

nbdkit_plugin description = Describe();

}  // namespace
}  // namespace block_device

NBDKIT_REGISTER_PLUGIN(block_device::description)
