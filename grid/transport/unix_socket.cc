#include "grid/transport/unix_socket.h"

#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {
namespace {

absl::Status ErrorOf(int error) {
  return absl::UnavailableError(std::generic_category().message(error));
}

// A new socket on which `attach`, which is bind or connect, has succeeded; otherwise minus errno.
int Attached(const std::string& path, int (*attach)(int, const sockaddr*, socklen_t)) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, sizeof(address.sun_path) - 1);
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return -errno;
  if (attach(fd, reinterpret_cast<const sockaddr*>(&address), sizeof(address)) == 0) return fd;
  const int error = errno;
  close(fd);
  return -error;
}

bool IsAbandonedSocket(const std::string& path) {
  struct stat file {};
  if (lstat(path.c_str(), &file) != 0 || !S_ISSOCK(file.st_mode)) return false;
  const int fd = Attached(path, &connect);
  if (fd >= 0) close(fd);
  return fd == -ECONNREFUSED;
}

}  // namespace

absl::StatusOr<int> ConnectUnix(const std::string& path) {
  const int fd = Attached(path, &connect);
  if (fd == -ECONNREFUSED || fd == -ENOENT) return absl::NotFoundError(ErrorOf(-fd).message());
  if (fd < 0) return ErrorOf(-fd);
  return fd;
}

absl::StatusOr<int> UnixSocketFile::Listen(const std::string& path) {
  int fd = Attached(path, &bind);
  if (fd == -EADDRINUSE && IsAbandonedSocket(path) && unlink(path.c_str()) == 0) {
    fd = Attached(path, &bind);
  }
  if (fd < 0) return ErrorOf(-fd);
  struct stat file {};
  if (listen(fd, SOMAXCONN) != 0 || lstat(path.c_str(), &file) != 0) {
    const int error = errno;
    close(fd);
    return ErrorOf(error);
  }
  path_ = path;
  device_ = file.st_dev;
  inode_ = file.st_ino;
  owner_ = getpid();
  return fd;
}

UnixSocketFile::~UnixSocketFile() {
  struct stat file {};
  if (owner_ == getpid() && lstat(path_.c_str(), &file) == 0 && file.st_dev == device_ &&
      file.st_ino == inode_) {
    unlink(path_.c_str());
  }
}

std::string UnixPeerOf(int socket) {
  int domain = 0;
  socklen_t size = sizeof(domain);
  if (getsockopt(socket, SOL_SOCKET, SO_DOMAIN, &domain, &size) != 0 || domain != AF_UNIX)
    return "";
  ucred peer{};
  size = sizeof(peer);
  if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0) return "unix";
  return absl::StrCat("unix:pid=", peer.pid, ",uid=", peer.uid);
}

}  // namespace grid::internal
