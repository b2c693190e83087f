#include "grid/directory/internal/process_lock.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstddef>
#include <fstream>
#include <map>
#include <mutex>
#include <random>

#include "absl/strings/str_cat.h"
#include "serialization/bytes.h"
#include "serialization/checksum.h"

namespace grid::internal {
namespace {

constexpr int kNetnsCookieOption = 71;  // SO_NETNS_COOKIE, which older C libraries lack

// Binds `fd` to the socket of `member`. Returns the number of that lock, or 0.
uint64_t BindMemberSocket(int fd, const std::string& member) {
  const std::string name = absl::StrCat("grid/member/", absl::Hex(Xxh3(AsBytes(member))));
  sockaddr_un address = {};
  address.sun_family = AF_UNIX;
  name.copy(address.sun_path + 1, name.size());  // the leading zero makes it abstract
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + 1 + name.size());
  uint64_t cookie = 0;
  socklen_t cookie_size = sizeof(cookie);
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  if (boot.empty() || getsockopt(fd, SOL_SOCKET, kNetnsCookieOption, &cookie, &cookie_size) != 0 ||
      bind(fd, reinterpret_cast<const sockaddr*>(&address), size) != 0) {
    return 0;
  }
  return Xxh3(AsBytes(absl::StrCat(boot, " ", cookie, " ", name))) | 1;
}

class MemberLock {
 public:
  MemberLock(uint64_t process, const std::string& member)
      : fd_(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)),
        process_{process, BindMemberSocket(fd_, member)} {}
  ~MemberLock() {
    if (fd_ >= 0) close(fd_);
  }
  MemberLock(const MemberLock&) = delete;
  MemberLock& operator=(const MemberLock&) = delete;

  const ProcessId& process() const { return process_; }

 private:
  const int fd_;
  const ProcessId process_;
};

struct MemberLocks {
  std::mutex mutex;
  pid_t pid = 0;  // a forked child is another process
  uint64_t id = 0;
  std::map<std::string, std::weak_ptr<const MemberLock>> by_member;
};

}  // namespace

std::shared_ptr<const ProcessId> IdentifyProcess(const std::string& member) {
  static MemberLocks& locks = *new MemberLocks;
  std::lock_guard guard(locks.mutex);
  if (locks.pid != getpid()) {
    std::random_device device;
    locks.pid = getpid();
    locks.id = uint64_t{1} << 63 | uint64_t{device()} << 32 | device();
    locks.by_member.clear();
  }
  std::erase_if(locks.by_member, [](const auto& entry) { return entry.second.expired(); });
  std::shared_ptr<const MemberLock> held = locks.by_member[member].lock();
  if (held == nullptr) {
    held = std::make_shared<const MemberLock>(locks.id, member);
    locks.by_member[member] = held;
  }
  return {held, &held->process()};
}

}  // namespace grid::internal
