#include "bench/network/store.h"

#include <unistd.h>

#include <algorithm>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <thread>

#include "absl/strings/str_cat.h"
#include "bench/common/insecure.h"

namespace grid::bench {
namespace {

using std::chrono::milliseconds;

constexpr size_t kMaxBlockBytes = size_t{32} << 20;
constexpr HandlerId kStoreCall{21};
constexpr HandlerId kStoreStream{22};
constexpr HandlerId kReadAheadCall{23};
constexpr MessageType<std::string, std::string> kStoreMessage{"store.transfer"};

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

absl::StatusOr<Buffer> ServeFromDisk(BytesView request, RequestContext& context) {
  std::this_thread::sleep_for(milliseconds(20));
  return ServeCall(request, context);
}

absl::StatusOr<Buffer> Hang(BytesView, RequestContext&) {
  for (;;) pause();
}

asio::awaitable<absl::Status> ServeStream(Stream& stream, RequestContext&) {
  const Transfer transfer = Transfer::Of(stream.initial());
  const absl::Status status = co_await ReadAll(stream, transfer, transfer.up_bytes);
  if (!status.ok()) co_return status;
  co_return co_await WriteAll(stream, transfer, transfer.down_bytes);
}

asio::awaitable<absl::Status> ServeWatch(Stream& stream, RequestContext&) {
  const Transfer transfer = Transfer::Of(stream.initial());
  absl::Status status = (co_await stream.Read()).status();
  if (status.ok()) status = co_await WriteAll(stream, transfer, transfer.down_bytes);
  if (status.ok()) status = co_await ReadAll(stream, transfer, 0);
  co_return status;
}

struct StoreActor final : Actor {
  StoreActor() {
    On(kStoreMessage, [](const std::string& request, ActorContext&) {
      return std::string(Transfer::Of(AsBytes(request)).down_bytes, '\0');
    });
  }
};

RequestOptions OptionsOf(const Job& job) {
  return {.timeout = milliseconds(job.timeout_ms), .priority = static_cast<Priority>(job.priority)};
}

asio::awaitable<absl::Status> CallHandler(Connection peer, HandlerId handler, Transfer transfer,
                                          RequestOptions options) {
  Buffer request = MakeMessage(transfer, transfer.up_bytes);
  const auto response = co_await peer.Request(handler, std::move(request), options);
  if (!response.ok()) co_return response.status();
  co_return CheckSize(DataBytes(*response), transfer.down_bytes);
}

// Both calls have retries, and share one deadline.
asio::awaitable<absl::Status> CallWithFailover(Connection primary, Connection replica,
                                               const Job& job) {
  RequestOptions options = OptionsOf(job);
  options.retry.attempts = 3;
  options.deadline = std::chrono::steady_clock::now() + options.timeout;
  const absl::Status status = co_await CallHandler(primary, kStoreCall, job.transfer, options);
  if (status.ok()) co_return status;
  co_return co_await CallHandler(replica, kStoreCall, job.transfer, options);
}

asio::awaitable<absl::Status> CallStream(Connection peer, const Job& job) {
  const StreamOptions options{.has_input = true,
                              .timeout = milliseconds(job.timeout_ms),
                              .priority = static_cast<Priority>(job.priority)};
  auto stream = peer.OpenStream(kStoreStream, job.transfer.bytes(), options);
  if (!stream.ok()) co_return stream.status();
  const absl::Status status = co_await WriteAll(*stream, job.transfer, job.transfer.up_bytes);
  if (!status.ok()) co_return status;
  stream->CloseSend();
  co_return co_await ReadAll(*stream, job.transfer, job.transfer.down_bytes);
}

}  // namespace

void ExitOnError(const absl::Status& status) {
  if (status.ok()) return;
  std::cerr << "soak_network: " << status << std::endl;
  std::_Exit(1);
}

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

StoreNode::StoreNode(const std::string& server, bool actors, bool client) : server_(server) {
  const std::string local = client ? "" : server;
  const auto options = Insecure(ManagerOptions{.local = local, .client = client});
  if (actors) {
    node_.emplace(
        NodeOptions{.local = local, .members = {server}, .client = client, .manager = options});
  } else {
    manager_.emplace(options);
  }
}

void StoreNode::Listen() {
  ExitOnError(manager().RegisterSingle({.id = kStoreCall}, SingleFunction(ServeCall)));
  ExitOnError(manager().RegisterSingle({.id = kReadAheadCall}, SingleFunction(ServeCall)));
  ExitOnError(manager().RegisterSingle({.id = kDiskCall}, SingleFunction(ServeFromDisk)));
  ExitOnError(manager().RegisterSingle({.id = kHungCall}, SingleFunction(Hang)));
  ExitOnError(manager().RegisterStream({.id = kWatchStream, .in_capacity = 1},
                                       StreamCoroutine(ServeWatch)));
  ExitOnError(manager().RegisterStream({.id = kStoreStream, .in_capacity = 1},
                                       StreamCoroutine(ServeStream)));
  if (node_) node_->Host("soak/store", [] { return std::make_unique<StoreActor>(); });
  ExitOnError(node_ ? node_->Start() : manager_->StartListening().status());
}

void StoreNode::Connect() {
  if (manager_) ExitOnError(manager_->AddPeer(server_));
  ExitOnError(node_ ? node_->Start() : manager_->Start());
  ExitOnError(server().WaitConnected(milliseconds(10'000), asio::use_future).get());
}

asio::awaitable<absl::Status> StoreNode::Call(const Job& job) {
  if (job.kind == "actor") return CallActor(job);
  if (job.kind == "stream") return CallStream(server(), job);
  if (job.kind == "failover")
    return CallWithFailover(manager().Connection(kPrimaryUrl), server(), job);
  HandlerId handler = kStoreCall;
  if (job.kind == "disk") handler = kDiskCall;
  if (job.kind == "read-ahead") handler = kReadAheadCall;
  return CallHandler(server(), handler, job.transfer, OptionsOf(job));
}

asio::awaitable<absl::Status> StoreNode::CallActor(const Job& job) {
  const Recipients actor =
      node_.value().To(absl::StrCat("soak/store/", job.call_class, "-", job.peer),
                       {.deadline = milliseconds(job.timeout_ms)});
  std::string request(AsText(job.transfer.bytes()));
  request.resize(std::max<size_t>(request.size(), job.transfer.up_bytes));
  const auto response = co_await actor.Call(kStoreMessage, request);
  if (!response.ok()) co_return response.status();
  co_return CheckSize(response->value.size(), job.transfer.down_bytes);
}

}  // namespace grid::bench
