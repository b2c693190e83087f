// The program of tools/soak --network: a storage server and its callers, with default options. It
// may use only the API of release 0.2.0.
//
//   soak_network serve URL rpc|actors                 serves until it is killed
//   soak_network call URL rpc|actors PEERS LIMIT_MS   calls; with 0 peers, it serves and calls itself
//   soak_network delay DEVICE MICROSECONDS            see delay_line.h
//
// Each form prints "ready" once it is set up. `call` first reads one Job per line of its input. It
// ends when all jobs are done, or after LIMIT_MS, and prints lines of "CLASS COUNT OUTCOME".

#include <unistd.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <future>
#include <iostream>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/network/delay_line.h"
#include "grid/manager.h"
#include "grid/node.h"

namespace grid::bench {
namespace {

using std::chrono::milliseconds;
using SteadyClock = std::chrono::steady_clock;

constexpr size_t kMaxBlockBytes = size_t{32} << 20;
constexpr HandlerId kStoreCall{21};
constexpr HandlerId kStoreStream{22};
constexpr MessageType<std::string, std::string> kStoreMessage{"store.transfer"};

// The head of every request. Both ends are the same program, so it is sent as it lies in memory.
struct Transfer {
  uint32_t up_bytes = 0;    // of each message to the server
  uint32_t down_bytes = 0;  // of each message to the caller
  uint32_t messages = 0;    // of a stream
  uint32_t attached = 0;    // 1: the data travels as an attachment

  static Transfer Of(BytesView request) {
    Transfer transfer;
    if (request.size() >= sizeof transfer) std::memcpy(&transfer, request.data(), sizeof transfer);
    return transfer;
  }
  BytesView bytes() const { return {reinterpret_cast<const uint8_t*>(this), sizeof *this}; }
};

// A call at `start_ms`. Until `until_ms` each call is followed by the next, at most one a period.
struct Job {
  int call_class = 0;
  size_t peer = 0;
  std::string kind;  // "call", "actor" or "stream"
  Transfer transfer;
  int priority = 0;
  int timeout_ms = 0;
  int start_ms = 0;
  int until_ms = 0;
  int period_ms = 0;
};

std::istream& operator>>(std::istream& in, Job& job) {
  return in >> job.call_class >> job.peer >> job.kind >> job.transfer.up_bytes >>
         job.transfer.down_bytes >> job.transfer.messages >> job.transfer.attached >>
         job.priority >> job.timeout_ms >> job.start_ms >> job.until_ms >> job.period_ms;
}

void ExitOnError(const absl::Status& status) {
  if (status.ok()) return;
  std::cerr << "soak_network: " << status << std::endl;
  std::_Exit(1);
}

// Returns the head and `size` bytes of data.
Buffer MakeMessage(const Transfer& transfer, size_t size) {
  static uint8_t zeros[kMaxBlockBytes];
  const BytesView data(zeros, std::min(size, kMaxBlockBytes));
  Buffer message = Buffer::CopyOf(transfer.bytes());
  if (transfer.attached != 0 && size != 0) {
    message.Attach(Attachment(data, nullptr));
  } else {
    message.Append(data);
  }
  return message;
}

size_t DataBytes(const Buffer& message) {
  return message.size() + message.attachment().size() - sizeof(Transfer);
}

absl::Status CheckSize(size_t received, size_t expected) {
  if (received == expected) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat("received ", received, " bytes instead of ", expected));
}

asio::awaitable<absl::Status> WriteAll(Stream& stream, Transfer transfer, size_t size) {
  absl::Status status;
  for (uint32_t i = 0; size != 0 && i < transfer.messages && status.ok(); ++i) {
    Buffer message = MakeMessage(transfer, size);
    status = co_await stream.Write(std::move(message));
  }
  co_return status;
}

asio::awaitable<absl::Status> ReadAll(Stream& stream, Transfer transfer, size_t size) {
  for (size_t received = 0;;) {
    const ReadResult message = co_await stream.Read();
    if (!message.ok()) co_return message.status();
    if (!message->has_value()) co_return CheckSize(received, size * transfer.messages);
    received += DataBytes(**message);
  }
}

absl::StatusOr<Buffer> ServeCall(BytesView request, RequestContext&) {
  const Transfer transfer = Transfer::Of(request);
  return MakeMessage(transfer, transfer.down_bytes);
}

asio::awaitable<absl::Status> ServeStream(Stream& stream, RequestContext&) {
  const Transfer transfer = Transfer::Of(stream.initial());
  const absl::Status status = co_await ReadAll(stream, transfer, transfer.up_bytes);
  if (!status.ok()) co_return status;
  co_return co_await WriteAll(stream, transfer, transfer.down_bytes);
}

struct StoreActor final : Actor {
  StoreActor() {
    On(kStoreMessage, [](const std::string& request, ActorContext&) {
      return std::string(Transfer::Of(AsBytes(request)).down_bytes, '\0');
    });
  }
};

// The server or one of its clients: a Node if the workload has actors, otherwise only a Manager.
class StoreNode {
 public:
  StoreNode(const std::string& server, bool actors, bool client) : server_(server) {
    const std::string local = client ? "" : server;
    if (actors) {
      node_.emplace(NodeOptions{.local = local, .members = {server}, .client = client});
    } else {
      manager_.emplace(ManagerOptions{.local = local, .client = client});
    }
  }

  void Listen() {
    ExitOnError(manager().RegisterSingle({.id = kStoreCall}, SingleFunction(ServeCall)));
    ExitOnError(manager().RegisterStream({.id = kStoreStream, .in_capacity = 1},
                                         StreamCoroutine(ServeStream)));
    if (node_) node_->Host("soak/store", [] { return std::make_unique<StoreActor>(); });
    ExitOnError(node_ ? node_->Start() : manager_->StartListening().status());
  }

  void Connect() {
    if (manager_) ExitOnError(manager_->AddPeer(server_));
    ExitOnError(node_ ? node_->Start() : manager_->Start());
    ExitOnError(
        manager().Connection(server_).WaitConnected(milliseconds(10'000), asio::use_future).get());
  }

  asio::awaitable<absl::Status> Call(const Job& job) {
    if (job.kind == "actor") return CallActor(job);
    return job.kind == "stream" ? CallStream(job) : CallHandler(job);
  }

 private:
  Manager& manager() { return node_ ? node_->manager() : *manager_; }

  asio::awaitable<absl::Status> CallHandler(const Job& job) {
    const RequestOptions options{.timeout = milliseconds(job.timeout_ms),
                                 .priority = static_cast<Priority>(job.priority)};
    const Connection server = manager().Connection(server_);
    Buffer request = MakeMessage(job.transfer, job.transfer.up_bytes);
    const auto response = co_await server.Request(kStoreCall, std::move(request), options);
    if (!response.ok()) co_return response.status();
    co_return CheckSize(DataBytes(*response), job.transfer.down_bytes);
  }

  asio::awaitable<absl::Status> CallActor(const Job& job) {
    const Recipients actor =
        node_.value().To(absl::StrCat("soak/store/", job.call_class, "-", job.peer),
                         {.deadline = milliseconds(job.timeout_ms)});
    std::string request(AsText(job.transfer.bytes()));
    request.resize(std::max<size_t>(request.size(), job.transfer.up_bytes));
    const auto response = co_await actor.Call(kStoreMessage, request);
    if (!response.ok()) co_return response.status();
    co_return CheckSize(response->value.size(), job.transfer.down_bytes);
  }

  asio::awaitable<absl::Status> CallStream(const Job& job) {
    const StreamOptions options{.has_input = true,
                                .timeout = milliseconds(job.timeout_ms),
                                .priority = static_cast<Priority>(job.priority)};
    auto stream =
        manager().Connection(server_).OpenStream(kStoreStream, job.transfer.bytes(), options);
    if (!stream.ok()) co_return stream.status();
    const absl::Status status = co_await WriteAll(*stream, job.transfer, job.transfer.up_bytes);
    if (!status.ok()) co_return status;
    stream->CloseSend();
    co_return co_await ReadAll(*stream, job.transfer, job.transfer.down_bytes);
  }

  const std::string server_;
  std::optional<Node> node_;
  std::optional<Manager> manager_;
};

// The number of calls by their outcome.
using Outcomes = std::map<std::string, int>;

asio::awaitable<void> RunJob(const Job& job, StoreNode& node, SteadyClock::time_point zero,
                             Outcomes& outcomes) {
  asio::steady_timer timer(co_await asio::this_coro::executor);
  int& unfinished = outcomes["unfinished at the end of the workload"];
  SteadyClock::time_point next = zero + milliseconds(job.start_ms);
  do {
    ++unfinished;
    timer.expires_at(next);
    co_await timer.async_wait(asio::use_awaitable);
    const absl::Status status = co_await node.Call(job);
    --unfinished;
    std::string outcome = status.ToString(absl::StatusToStringMode::kWithNoExtraData);
    std::replace(outcome.begin(), outcome.end(), '\n', ' ');
    ++outcomes[outcome];
    next = std::max(next + milliseconds(job.period_ms), SteadyClock::now());
  } while (next < zero + milliseconds(job.until_ms));
}

[[noreturn]] void RunServer(const std::string& url, bool actors) {
  StoreNode server(url, actors, /*client=*/false);
  server.Listen();
  std::cout << "ready" << std::endl;
  for (;;) pause();
}

[[noreturn]] void RunCallers(const std::string& url, bool actors, int peers, milliseconds limit) {
  std::vector<Job> jobs;
  for (Job job; std::cin >> job;) jobs.push_back(job);
  if (!std::cin.eof()) ExitOnError(absl::InvalidArgumentError("a line of the input is no job"));

  std::deque<StoreNode> nodes;
  if (peers == 0) nodes.emplace_back(url, actors, /*client=*/false).Listen();
  std::vector<std::future<void>> connects;
  for (int i = 0; i < peers; ++i) {
    StoreNode& node = nodes.emplace_back(url, actors, /*client=*/true);
    connects.push_back(std::async(std::launch::async, &StoreNode::Connect, &node));
  }
  for (std::future<void>& connect : connects) connect.get();
  std::cout << "ready" << std::endl;

  asio::io_context io;
  std::map<int, Outcomes> classes;
  const SteadyClock::time_point zero = SteadyClock::now();
  for (const Job& job : jobs) {
    asio::co_spawn(io, RunJob(job, nodes.at(job.peer), zero, classes[job.call_class]),
                   [](const std::exception_ptr& error) {
                     if (error) std::rethrow_exception(error);
                   });
  }
  io.run_for(limit);
  for (const auto& [call_class, outcomes] : classes) {
    for (const auto& [outcome, count] : outcomes) {
      if (count != 0) std::cout << call_class << ' ' << count << ' ' << outcome << std::endl;
    }
  }
  std::_Exit(0);  // An orderly stop would wait for the unfinished calls.
}

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  namespace bench = grid::bench;
  const std::vector<std::string> words(argv + 1, argv + argc);
  if (words.size() == 3 && words[0] == "serve") bench::RunServer(words[1], words[2] == "actors");
  if (words.size() == 5 && words[0] == "call") {
    bench::RunCallers(words[1], words[2] == "actors", std::stoi(words[3]),
                      std::chrono::milliseconds(std::stoi(words[4])));
  }
  if (words.size() == 3 && words[0] == "delay") {
    bench::ExitOnError(
        bench::RunDelayLine(words[1], std::chrono::microseconds(std::stoi(words[2]))));
  }
  std::cerr << "soak_network: wrong arguments; run it through tools/soak --network\n";
  return 2;
}
