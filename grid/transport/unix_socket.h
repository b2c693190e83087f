// Unix sockets. They are stream sockets like those of TCP, so everything above treats their
// descriptors alike. Only connecting, binding and their addresses differ. Any thread.
#ifndef GRID_GRID_TRANSPORT_UNIX_SOCKET_H_
#define GRID_GRID_TRANSPORT_UNIX_SOCKET_H_

#include <sys/types.h>
#include <string>

#include "absl/status/statusor.h"

namespace grid::internal {

// Returns a connected, non-blocking descriptor. Never waits: a listener whose backlog is full is an
// error. `path` must have passed ParseHostUrl.
// kNotFound: no process listens there.
absl::StatusOr<int> ConnectUnix(const std::string& path);

// The file of a listening Unix socket. Destroying the object removes the file, unless it was
// replaced.
class UnixSocketFile {
 public:
  UnixSocketFile() = default;
  UnixSocketFile(const UnixSocketFile&) = delete;
  UnixSocketFile& operator=(const UnixSocketFile&) = delete;
  ~UnixSocketFile();

  // Creates the file, and returns a listening descriptor. Replaces a socket that no process listens
  // on, as a crash leaves it, but no other file. May be called once.
  absl::StatusOr<int> Listen(const std::string& path);

 private:
  std::string path_;
  dev_t device_ = 0;
  ino_t inode_ = 0;
  pid_t owner_ = 0;  // 0: there is no file. A forked child leaves the file alone
};

// "unix:pid=4711,uid=1000" if `socket` is a connected Unix socket, otherwise empty.
std::string UnixPeerOf(int socket);

}  // namespace grid::internal

#endif  // GRID_GRID_TRANSPORT_UNIX_SOCKET_H_
