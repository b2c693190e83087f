// EtcdDirectory: a directory kept by etcd (version 3.4 or later), through its HTTP/JSON gateway:
// for clusters that have outgrown a hosted one (hosted_directory.h), and want it to survive the
// loss of any machine.
//
//   absl::StatusOr<std::unique_ptr<Directory>> names = MakeEtcdDirectory(
//       {.endpoints = {"http://10.0.0.5:2379"}}, {.io = &io, .member = "http://10.0.0.1:9000"});
//   absl::Status ready = co_await (*names)->WaitReady(10s);    // says why when etcd is not there
//
// A session is a lease of etcd's, an epoch the revision at which a registration was made. A key is
// `prefix`, the name and "!", with a unique suffix if it is shared; the values are JSON.
#ifndef GRID_GRID_DIRECTORY_ETCD_DIRECTORY_H_
#define GRID_GRID_DIRECTORY_ETCD_DIRECTORY_H_

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "grid/directory/directory.h"
#include "grid/directory/directory_options.h"

namespace grid {

struct EtcdOptions {
  // "http://host:port" or https; tried in turn when one can't be reached. Required.
  std::vector<std::string> endpoints = {};
  // The prefix of all keys; each cluster needs its own.
  std::string prefix = "grid/";
  // Empty: no authentication. A wrong user or password fails at once with kUnauthenticated.
  std::string user = {};
  std::string password = {};
  // PEM files, for https. Empty `ca_file`: the system's authorities. Certificate and key go
  // together, and are shown to an etcd that asks for a certificate.
  std::string ca_file = {};
  std::string certificate_file = {};
  std::string key_file = {};
  std::string key_passphrase = {};  // where key_file is encrypted
  // Idle connections, kept for reuse for 30 s at most; the oldest is closed when there are more. 0:
  // each request has a connection of its own.
  size_t max_idle_connections = 8;
  // One answer, or one event of a watch; a larger one is kResourceExhausted.
  size_t max_answer_bytes = size_t{64} << 20;
  // Requests that are under way at a time, each on a connection of its own; more wait for their
  // turn. Watches and the requests for the lease are not counted, and never wait.
  size_t max_requests = 16;
};

// kInvalidArgument names the option or the file. The lease is rounded up to whole seconds.
absl::StatusOr<std::unique_ptr<Directory>> MakeEtcdDirectory(EtcdOptions etcd,
                                                             DirectoryOptions options);

}  // namespace grid

#endif  // GRID_GRID_DIRECTORY_ETCD_DIRECTORY_H_
