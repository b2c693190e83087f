// The library in a server that exists: plain Asio, one io_context that four threads run, and lines
// of text over TCP. The server asks a second node for what it answers; both nodes do their work on
// the server's threads.
#include <boost/asio.hpp>
#include <boost/asio/use_future.hpp>
#include <cctype>
#include <exception>
#include <iostream>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "grid/manager.h"
#include "handlers/single_handler.h"

namespace {

namespace asio = boost::asio;
using asio::ip::tcp;

constexpr grid::SingleHandler<std::string, std::string> kCapitals{grid::HandlerId{9}};

std::string Capitals(const std::string& text) {
  std::string capitals;
  for (const char c : text) {
    capitals += static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  }
  return capitals;
}

// One connection of the server's own protocol, to its end.
asio::awaitable<void> ServeLines(tcp::socket socket, grid::Connection store) {
  std::string input;
  for (;;) {
    const size_t size = co_await asio::async_read_until(socket, asio::dynamic_buffer(input), '\n',
                                                        asio::use_awaitable);
    const absl::StatusOr<std::string> answer =
        co_await kCapitals.Call(store, input.substr(0, size), {.wait_for_ready = true});
    input.erase(0, size);
    const std::string output = answer.ok() ? *answer : answer.status().ToString() + "\n";
    co_await asio::async_write(socket, asio::buffer(output), asio::use_awaitable);
  }
}

asio::awaitable<void> Accept(tcp::acceptor& acceptor, grid::Connection store) {
  for (;;) {
    tcp::socket socket = co_await acceptor.async_accept(asio::use_awaitable);
    asio::co_spawn(acceptor.get_executor(), ServeLines(std::move(socket), store), asio::detached);
  }
}

// A client of that protocol.
std::string Ask(const tcp::endpoint& server, const std::string& line) {
  asio::io_context io;
  tcp::socket socket(io);
  socket.connect(server);
  asio::write(socket, asio::buffer(line + "\n"));
  std::string answer;
  answer.resize(asio::read_until(socket, asio::dynamic_buffer(answer), '\n') - 1);
  return answer;
}

int Run() {
  // [embed-threads]
  asio::io_context io;
  auto work = asio::make_work_guard(io);
  std::vector<std::thread> threads;
  for (int i = 0; i < 4; ++i) threads.emplace_back([&io] { io.run(); });

  grid::Manager store({.local = "http://127.0.0.1:7426", .io_contexts = {&io}});
  grid::Manager server({.local = "http://127.0.0.2:7426", .io_contexts = {&io}});
  // [embed-threads]
  absl::Status status = kCapitals.Register(store, Capitals);
  status.Update(store.AddPeer(server.local()));
  status.Update(server.AddPeer(store.local()));
  for (grid::Manager* node : {&store, &server}) {
    status.Update(node->Start());
    status.Update(node->Listen().status());
  }

  tcp::acceptor acceptor(io, {asio::ip::address_v4::loopback(), 0});
  asio::co_spawn(io, Accept(acceptor, server.Connection(store.local())), asio::detached);
  if (status.ok()) std::cout << Ask(acceptor.local_endpoint(), "hello") << "\n";

  // The nodes first, while there are threads for their last steps.
  server.Stop();
  store.Stop();
  io.stop();
  for (std::thread& thread : threads) thread.join();
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}

}  // namespace

int main() {
  try {
    return Run();
  } catch (const std::exception& error) {
    std::cerr << error.what() << "\n";
    return 1;
  }
}
