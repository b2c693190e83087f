// A lock server that takes the place of one member of a MinIO deployment (grid/docs/minio.md).
//
//   export MINIO_ROOT_USER=... MINIO_ROOT_PASSWORD=...
//   example_minio_locks http://10.0.0.4:9000 /mnt/drive ...
//                       http://10.0.0.1:9000 http://10.0.0.2:9000 http://10.0.0.3:9000
//
// It votes on the locks of the other members, reports its drive as missing, and answers health checks
// on the same port. It prints each change of a lock. Left out: TLS, and forced unlocks.
#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/redirect_error.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <chrono>
#include <csignal>
#include <cstdlib>
#include <future>
#include <iostream>
#include <map>
#include <mutex>
#include <stdexcept>
#include <string>
#include <vector>

#include "absl/strings/escaping.h"
#include "grid/beast_accept.h"
#include "grid/jwt_authenticator.h"
#include "grid/manager.h"
#include "handlers/single_handler.h"

namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace http = beast::http;
using asio::ip::tcp;
using grid::HandlerId;
using std::chrono::steady_clock;

// The fields have the names that MinIO sends. Those that this server does not need are skipped.
struct LockRequest {
  std::string id;
  std::vector<std::string> resources;
  MSGPACK_DEFINE_MAP(MSGPACK_NVP("UID", id), MSGPACK_NVP("Resources", resources));
};
struct LockResponse {
  static constexpr int kDone = 0, kConflict = 1, kNoSuchLock = 3;
  int code = kDone;
  MSGPACK_DEFINE_MAP(MSGPACK_NVP("Code", code));
};
using LockHandler = grid::SingleHandler<LockRequest, LockResponse>;

// On the route /minio/grid/lock/v1.
constexpr LockHandler kWriteLock{HandlerId{1}}, kReadLock{HandlerId{2}};
constexpr LockHandler kWriteUnlock{HandlerId{3}}, kReadUnlock{HandlerId{4}}, kRefresh{HandlerId{5}};
// On the route /minio/grid/v1, with the path of a drive as the subroute.
constexpr grid::SingleHandler<grid::NoPayload, grid::NoPayload> kDriveInfo{HandlerId{9}};

// Thread-safe. A lock that is not refreshed expires, because its holder may have crashed.
class LockTable {
 public:
  LockResponse Lock(const LockRequest& request, bool exclusive) {
    std::lock_guard guard(mutex_);
    std::erase_if(locks_, [now = steady_clock::now()](const auto& lock) {
      return lock.second.expires < now;
    });
    for (const auto& [id, held] : locks_) {
      const bool overlaps =
          std::ranges::find_first_of(held.resources, request.resources) != held.resources.end();
      if (id != request.id && overlaps && (exclusive || held.exclusive))
        return {LockResponse::kConflict};
    }
    locks_[request.id] = {request.resources, exclusive, steady_clock::now() + kLifetime};
    Print("locked", request);
    return {};
  }

  LockResponse Unlock(const LockRequest& request) {
    std::lock_guard guard(mutex_);
    if (locks_.erase(request.id) > 0) Print("unlocked", request);
    return {};
  }

  LockResponse Refresh(const LockRequest& request) {
    std::lock_guard guard(mutex_);
    const auto found = locks_.find(request.id);
    if (found == locks_.end()) return {LockResponse::kNoSuchLock};
    found->second.expires = steady_clock::now() + kLifetime;
    return {};
  }

 private:
  static constexpr std::chrono::minutes kLifetime{1};

  struct Held {
    std::vector<std::string> resources;
    bool exclusive;
    steady_clock::time_point expires;
  };

  static void Print(const char* change, const LockRequest& request) {
    for (const std::string& resource : request.resources) {
      std::cout << change << " " << absl::CHexEscape(resource) << std::endl;
    }
  }

  std::mutex mutex_;
  std::map<std::string, Held> locks_;  // by id
};

void Check(const absl::Status& status) {
  if (!status.ok()) throw std::runtime_error(status.ToString());
}

std::string Variable(const char* name) {
  const char* const value = std::getenv(name);
  if (value == nullptr) throw std::runtime_error(std::string(name) + " is not set");
  return value;
}

// [minio-options]
grid::ManagerOptions MemberOptions(const std::string& local, const char* route) {
  const std::string user = Variable("MINIO_ROOT_USER");
  const auto tokens = grid::MakeJwtAuthenticator(
      {.secrets = {Variable("MINIO_ROOT_PASSWORD")}, .subject = user, .subjects = {user}});
  Check(tokens.status());
  grid::ManagerOptions options{.local = local, .route = route};
  options.authenticator = *tokens;
  return options;
}
// [minio-options]

// Gives a WebSocket to the manager of its route, and answers any other request itself.
asio::awaitable<void> ServeConnection(beast::tcp_stream stream, grid::Manager& storage,
                                      grid::Manager& locks) {
  beast::flat_buffer buffer;
  http::request<http::string_body> request;
  stream.expires_after(std::chrono::seconds(10));
  co_await http::async_read(stream, buffer, request, asio::use_awaitable);
  // [minio-port]
  if (beast::websocket::is_upgrade(request)) {
    grid::Manager& manager = request.target() == "/minio/grid/lock/v1" ? locks : storage;
    if (grid::Accept(manager, std::move(stream), request, buffer).ok()) co_return;
  }
  const bool is_health_check = request.target() == "/minio/health/live";
  http::response<http::empty_body> response(
      is_health_check ? http::status::ok : http::status::service_unavailable, 11);
  // [minio-port]
  response.keep_alive(false);
  response.prepare_payload();
  co_await http::async_write(stream, response,
                             asio::use_awaitable);  // NOLINT(bugprone-use-after-move): refused
}

asio::awaitable<void> AcceptAll(tcp::acceptor& acceptor, grid::Manager& storage,
                                grid::Manager& locks) {
  for (;;) {
    boost::system::error_code error;
    tcp::socket socket =
        co_await acceptor.async_accept(asio::redirect_error(asio::use_awaitable, error));
    if (error) continue;
    asio::co_spawn(acceptor.get_executor(),
                   ServeConnection(beast::tcp_stream(std::move(socket)), storage, locks),
                   asio::detached);
  }
}

void Run(const std::string& local, const std::string& drive,
         const std::vector<std::string>& members) {
  LockTable table;
  grid::Manager storage(MemberOptions(local, "/minio/grid/v1"));
  grid::Manager locks(MemberOptions(local, "/minio/grid/lock/v1"));
  const auto unlock = [&](const LockRequest& request) { return table.Unlock(request); };
  Check(kWriteLock.Register(locks,
                            [&](const LockRequest& request) { return table.Lock(request, true); }));
  Check(kReadLock.Register(locks,
                           [&](const LockRequest& request) { return table.Lock(request, false); }));
  Check(kWriteUnlock.Register(locks, unlock));
  Check(kReadUnlock.Register(locks, unlock));
  Check(
      kRefresh.Register(locks, [&](const LockRequest& request) { return table.Refresh(request); }));
  // MinIO knows its errors by their text.
  Check(kDriveInfo.Register(storage,
                            [](grid::NoPayload) -> absl::StatusOr<grid::NoPayload> {
                              return absl::NotFoundError("drive not found");
                            },
                            {.subroute = drive}));

  asio::io_context io(1);
  asio::signal_set signals(io, SIGINT, SIGTERM);
  const std::string address = local.substr(local.find("//") + 2);
  const size_t colon = address.rfind(':');
  tcp::acceptor acceptor(
      io, *tcp::resolver(io).resolve(address.substr(0, colon), address.substr(colon + 1)).begin());
  for (grid::Manager* manager : {&storage, &locks}) {
    for (const std::string& member : members) Check(manager->AddPeer(member));
    Check(manager->Start());
  }
  asio::co_spawn(io, AcceptAll(acceptor, storage, locks), asio::detached);
  signals.async_wait([&io](const boost::system::error_code&, int) { io.stop(); });
  std::cout << "ready" << std::endl;
  io.run();

  acceptor.close();
  for (grid::Manager* manager : {&storage, &locks}) {
    std::promise<void> drained;
    manager->Drain(std::chrono::seconds(5), [&drained] { drained.set_value(); });
    drained.get_future().wait();
    manager->Stop();
  }
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc < 4) {
    std::cerr << "usage: http://HOST:PORT DRIVE MEMBER...\n";
    return 2;
  }
  Run(argv[1], argv[2], {argv + 3, argv + argc});
  return 0;
} catch (const std::exception& error) {
  std::cerr << "minio_locks: " << error.what() << "\n";
  return 1;
}
