// DefaultPair: a server and a client on loopback, with their own threads, as the README starts them.
#ifndef GRID_TESTS_LIVE_DEFAULT_PAIR_H_
#define GRID_TESTS_LIVE_DEFAULT_PAIR_H_

#include <gtest/gtest.h>

#include <atomic>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <latch>
#include <memory>
#include <string>
#include <utility>

#include "grid/manager.h"
#include "handlers/single_handler.h"
#include "tests/live/free_port.h"

namespace grid::live {

class DefaultPair {
 public:
  explicit DefaultPair(ManagerOptions of_server = {}, ManagerOptions of_client = {}) {
    of_server.local = "http://127.0.0.1:" + std::to_string(FreePort());
    of_client.client = true;
    for (ManagerOptions* options : {&of_server, &of_client}) {
      if (options->log == nullptr) options->log = NullLog();
    }
    server = std::make_unique<Manager>(std::move(of_server));
    client = std::make_unique<Manager>(std::move(of_client));
  }

  // After the handlers have been registered.
  void Connect() {
    absl::Status status = server->StartListening().status();
    status.Update(client->AddPeer(server->local()));
    status.Update(client->Start());
    peer = client->Connection(server->local());
    status.Update(peer.WaitConnected(std::chrono::seconds(60), boost::asio::use_future).get());
    ASSERT_TRUE(status.ok()) << status;
  }

  // Makes `calls` calls on each of `lanes` lanes, one after the other, and expects them to succeed.
  template <typename Req, typename Resp>
  void Load(const SingleHandler<Req, Resp>& handler, const Req& request, int lanes, int calls) {
    const auto ended = std::make_shared<std::latch>(lanes);
    for (int i = 0; i < lanes; ++i) Next(handler, request, calls, ended);
    ended->wait();
  }

  std::unique_ptr<Manager> server, client;
  Connection peer;

 private:
  template <typename Req, typename Resp>
  void Next(const SingleHandler<Req, Resp>& handler, const Req& request, int left,
            const std::shared_ptr<std::latch>& ended) {
    if (left == 0) return ended->count_down();
    handler.Call(peer, request, {},
                 [this, &handler, &request, left, ended](const absl::StatusOr<Resp>& reply) {
                   EXPECT_TRUE(reply.ok()) << reply.status();
                   Next(handler, request, reply.ok() ? left - 1 : 0, ended);
                 });
  }
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_DEFAULT_PAIR_H_
