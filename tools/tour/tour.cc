// A tour of grid's RPC core in two processes: a storage server and its client. tools/demo builds
// and runs it. It links only grid::rpc.
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <future>
#include <iostream>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace {

using namespace std::chrono_literals;
using std::chrono::steady_clock;

// ---- The interface, which both ends share.

struct FileInfo {
  std::string disk;
  uint64_t blocks = 0;
  MSGPACK_DEFINE_MAP(disk, blocks);
};

// A call has a request type, a response type, an id, and a name for logs and metrics.
constexpr grid::SingleHandler<std::string, FileInfo> kStat{grid::HandlerId{1}, "stat"};
constexpr grid::SingleHandler<grid::NoPayload, uint64_t> kBlocksSent{grid::HandlerId{2}, "sent"};
constexpr grid::SingleHandler<std::string, std::string> kLock{grid::HandlerId{3}, "lock"};
constexpr grid::SingleHandler<std::string, std::string> kEcho{grid::HandlerId{4}, "echo"};
// The client serves this one.
constexpr grid::SingleHandler<std::string, std::string> kFlush{grid::HandlerId{5}, "flush"};

// The caller opens this stream with a number of blocks, and receives them. The window is small and
// fixed to make flow control visible. The default window grows to fill the link.
constexpr grid::StreamHandler<uint64_t, grid::NoPayload, std::string> kRead{
    grid::HandlerId{6}, "read", {.window = {.messages = 8, .max_bytes = 256 << 10}}};

constexpr uint64_t kFileBlocks = 1000;

// ---- The server.

absl::Status RegisterHandlers(grid::Manager& server, std::atomic<uint64_t>& blocks_sent) {
  // Handlers run on worker threads, so they may block.
  const auto stat_on = [](const std::string& disk) {
    return [disk](const std::string& path) -> absl::StatusOr<FileInfo> {
      if (path != "photo.jpg") return absl::NotFoundError("no file " + path);
      return FileInfo{.disk = disk, .blocks = kFileBlocks};
    };
  };
  const auto read_blocks = [&blocks_sent](const uint64_t& blocks,
                                          grid::TypedStream<std::string, grid::NoPayload>& stream,
                                          grid::RequestContext&) -> absl::Status {
    const std::string block(4096, 'x');
    for (uint64_t i = 0; i < blocks; ++i) {
      absl::Status written = stream.WriteBlocking(block);  // waits while the window is full
      if (!written.ok()) return written;
      ++blocks_sent;
    }
    return absl::OkStatus();
  };
  const auto count = [&blocks_sent](const grid::NoPayload&) { return blocks_sent.load(); };
  const auto lock = [&server](const std::string& path, grid::RequestContext& context) {
    std::cout << "   server: asking " << context.caller().host << " to flush " << path << "\n";
    return kFlush.CallBlocking(server.Connection(context.caller().host), path, {.parent = context});
  };
  const auto echo = [](const std::string& text) { return text; };

  absl::Status status = kStat.Register(server, stat_on("disk1"));
  status.Update(kStat.Register(server, stat_on("disk2"), {.subroute = "disk2"}));
  status.Update(kRead.Register(server, read_blocks));
  status.Update(kBlocksSent.Register(server, count));
  status.Update(kLock.Register(server, lock));
  // A handler that never blocks can run on the I/O thread.
  status.Update(kEcho.Register(server, echo, {.run_on = grid::RunOn::kIoThread}));
  return status;
}

// Writes its port to the socket `control`, and serves until the other end of that is closed. A real
// server has a known port in its name, and calls grid::Serve.
absl::Status RunServer(int control) {
  std::atomic<uint64_t> blocks_sent = 0;
  grid::Manager server({.local = "http://localhost"});
  absl::Status status = RegisterHandlers(server, blocks_sent);
  if (!status.ok()) return status;
  const absl::StatusOr<uint16_t> port = server.StartListening("127.0.0.1:0");
  if (!port.ok()) return port.status();
  std::cout << "The server is process " << getpid() << ", and listens on port " << *port << ".\n";

  char unused = 0;
  if (write(control, &*port, sizeof(uint16_t)) < 0 || read(control, &unused, 1) < 0) {
    return absl::UnavailableError("the client's process ended early");
  }
  return absl::OkStatus();
}

// ---- The client.

absl::Status ShowCalls(const grid::Connection& server) {
  std::cout << "\n1. A typed call returns a value or a status\n";
  const absl::StatusOr<FileInfo> file = kStat.CallBlocking(server, "photo.jpg", {.timeout = 10s});
  if (!file.ok()) return file.status();
  std::cout << "   stat photo.jpg: " << file->blocks << " blocks on " << file->disk << "\n";

  absl::Status error = kStat.CallBlocking(server, "lost.txt").status();
  if (!absl::IsNotFound(error)) return error;
  std::cout << "   stat lost.txt: NOT_FOUND, " << error.message() << "\n";
  return absl::OkStatus();
}

absl::Status ShowSubroute(const grid::Connection& server) {
  std::cout << "\n2. A subroute sends the same call to another object\n";
  const absl::StatusOr<FileInfo> file = kStat.CallBlocking(server.Subroute("disk2"), "photo.jpg");
  if (!file.ok()) return file.status();
  std::cout << "   stat photo.jpg: " << file->blocks << " blocks on " << file->disk << "\n";
  return absl::OkStatus();
}

absl::Status ShowStream(const grid::Connection& server) {
  std::cout << "\n3. A stream's writer waits for a slow reader, while other calls go on\n";
  auto stream = kRead.Open(server, kFileBlocks);
  if (!stream.ok()) return stream.status();

  uint64_t received = 0;
  absl::Status status = stream->ResultsBlocking([&](const std::string&) -> absl::Status {
    if (++received % 300 != 0) return absl::OkStatus();
    std::this_thread::sleep_for(200ms);
    const absl::StatusOr<uint64_t> sent = kBlocksSent.CallBlocking(server, grid::NoPayload());
    if (!sent.ok()) return sent.status();
    std::cout << "   the client pauses at block " << received << ", so the server waits at "
              << *sent << "\n";
    return *sent < kFileBlocks ? absl::OkStatus() : absl::InternalError("the writer did not wait");
  });
  std::cout << "   received " << received << " of " << kFileBlocks << " blocks\n";
  return status;
}

absl::Status ShowCallToClient(const grid::Connection& server) {
  std::cout << "\n4. The server calls its client\n   client: locking photo.jpg\n";
  const absl::StatusOr<std::string> response = kLock.CallBlocking(server, "photo.jpg");
  if (response.ok()) std::cout << "   client: " << *response << ", and got the lock\n";
  return response.status();
}

// Keeps one asynchronous call in flight until `end`: each completion starts the next call.
struct CallLoop {
  void Run(const grid::Connection& server, steady_clock::time_point end) {
    kEcho.Call(server, payload, {}, [this, &server, end](const absl::StatusOr<std::string>& echo) {
      ++calls;
      if (echo.ok() && steady_clock::now() < end) {
        Run(server, end);
      } else {
        done.set_value(echo.status());
      }
    });
  }

  std::string payload = std::string(512, 'x');
  int64_t calls = 0;
  std::promise<absl::Status> done;
  std::future<absl::Status> result = done.get_future();
};

absl::Status ShowBenchmark(const grid::Connection& server) {
  std::cout << "\n5. A short benchmark: echoes of 512 bytes\n"
            << "   Typed calls with callbacks. The caller and the handler run on I/O threads.\n"
            << "   The README measures the default form, which also switches threads.\n";
  for (const unsigned in_flight : {1U, 256U}) {
    std::vector<CallLoop> loops(in_flight);
    const steady_clock::time_point begin = steady_clock::now();
    for (CallLoop& loop : loops) loop.Run(server, begin + 1s);

    absl::Status status;
    int64_t calls = 0;
    for (CallLoop& loop : loops) {
      status.Update(loop.result.get());
      calls += loop.calls;
    }
    if (!status.ok()) return status;
    const int64_t rate = calls * 1s / (steady_clock::now() - begin);
    std::cout << "   " << in_flight << " in flight: " << rate << " calls/s\n";
  }
  return absl::OkStatus();
}

absl::Status ShowConnection(const grid::Connection& server) {
  const grid::ConnectionStats stats = server.Stats();
  std::cout << "\n6. One connection carried all of this\n"
            << "   connections made: " << stats.connects << "\n"
            << "   messages sent: " << stats.messages_out << ", in " << stats.writes << " writes\n";
  return stats.connects == 1 ? absl::OkStatus() : absl::InternalError("the client reconnected");
}

absl::Status RunClient(int control) {
  uint16_t port = 0;
  if (recv(control, &port, sizeof(port), MSG_WAITALL) <= 0) {
    return absl::UnavailableError("the server did not start");
  }
  const std::string url = "http://127.0.0.1:" + std::to_string(port);
  std::cout << "The client is process " << getpid() << ", and listens on no port.\n";

  grid::Manager client({.local = "tour-client", .client = true});
  absl::Status status =
      kFlush.Register(client, [](const std::string& path) { return "flushed " + path; });
  status.Update(client.AddPeer(url));
  status.Update(client.Start());
  const grid::Connection server = client.Connection(url);
  if (status.ok()) status = server.WaitConnectedBlocking(30s);

  for (const auto step :
       {ShowCalls, ShowSubroute, ShowStream, ShowCallToClient, ShowBenchmark, ShowConnection}) {
    if (status.ok()) status = step(server);
  }
  return status;
}

int ExitCode(const char* process, const absl::Status& status) {
  if (!status.ok()) std::cerr << "The " << process << " failed: " << status << "\n";
  return status.ok() ? 0 : 1;
}

}  // namespace

int main() {
  std::cout << std::unitbuf;  // keeps the output of the two processes in order

  // A Manager belongs to one process, so the fork comes first.
  int control[2] = {-1, -1};
  const pid_t server = socketpair(AF_UNIX, SOCK_STREAM, 0, control) == 0 ? fork() : -1;
  if (server < 0) {
    std::perror("cannot start the server's process");
    return 1;
  }
  if (server == 0) {
    close(control[0]);
    return ExitCode("server", RunServer(control[1]));
  }
  close(control[1]);
  const int code = ExitCode("client", RunClient(control[0]));
  close(control[0]);  // stops the server
  int server_status = 0;
  return waitpid(server, &server_status, 0) == server && server_status == 0 ? code : 1;
}
