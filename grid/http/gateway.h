// Gateway: what the HTTP connections of one node share. Thread-safe.
// HttpCall: one request that has been read, and the client that has sent it.
#ifndef GRID_GRID_HTTP_GATEWAY_H_
#define GRID_GRID_HTTP_GATEWAY_H_

#include <atomic>
#include <boost/asio/awaitable.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/directory/name.h"
#include "grid/http/call_request.h"
#include "grid/http/http_connection.h"
#include "grid/http/relayed_client.h"
#include "grid/http_calls.h"
#include "grid/json/json_converter.h"
#include "grid/membership/member.h"
#include "handlers/completion.h"
#include "handlers/interceptor.h"
#include "handlers/parent_call.h"

namespace grid::internal {

// ConversionQueue: starts conversions of JSON in their order, as the memory budget has room for them. A
// parsed document takes many times the memory of its text. One conversion may always run. Thread-safe.
class ConversionQueue {
 public:
  // `buffered`: the part of `budget` that bodies take.
  ConversionQueue(size_t budget, const std::atomic<size_t>& buffered)
      : budget_(budget), buffered_(buffered) {}

  // After `start` has completed, the caller must call Release.
  void Reserve(size_t memory, Completion<absl::Status> start) {
    const std::lock_guard lock(mutex_);
    waiting_.emplace_back(memory, std::move(start));
    StartNext();
  }
  void Release(size_t memory) {
    const std::lock_guard lock(mutex_);
    reserved_ -= memory;
    StartNext();
  }

 private:
  // Half of the free budget is left for the bodies that arrive meanwhile.
  void StartNext() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    for (; !waiting_.empty(); waiting_.pop_front()) {
      auto& [memory, start] = waiting_.front();
      if (reserved_ != 0 && buffered_ + 2 * (reserved_ + memory) > budget_) return;
      reserved_ += memory;
      start.Post(absl::OkStatus());
    }
  }

  const size_t budget_;
  const std::atomic<size_t>& buffered_;
  std::mutex mutex_;
  size_t reserved_ ABSL_GUARDED_BY(mutex_) = 0;
  // At most two for each connection.
  std::deque<std::pair<size_t, Completion<absl::Status>>> waiting_ ABSL_GUARDED_BY(mutex_);
};

using Converters = std::shared_ptr<const SignatureJson>;

// A cache of the converters for actors' messages that other members have described.
// A process never changes the messages of its kinds, so an entry holds until its member restarts.
// Thread-safe.
class RemoteConverters {
 public:
  // Callers choose the types of message. A full cache is emptied.
  static constexpr size_t kMaxEntries = 1'024;

  // Null if `host` has not described that message of the actor's kind.
  Converters Find(const Member& host, const Name& actor, std::string_view message);
  void Add(const Member& host, const Name& actor, std::string_view message, Converters converters);

 private:
  // The member and its incarnation, the kind's path and the type of message.
  using Key = std::tuple<std::string, uint64_t, std::string, std::string>;
  static Key KeyOf(const Member& host, const Name& actor, std::string_view message);

  std::mutex mutex_;
  absl::flat_hash_map<Key, Converters> entries_ ABSL_GUARDED_BY(mutex_);
};

class Gateway {
 public:
  // `node` is null for a plain Manager. It is valid while the manager runs.
  Gateway(const HttpCallOptions& options, const Node* node) : options_(options), node_(node) {}

  const HttpCallOptions& options() const { return options_; }
  const Node* node() const { return node_; }
  std::atomic<size_t>& buffered_bytes() { return buffered_bytes_; }
  ConversionQueue& conversions() { return conversions_; }
  RemoteConverters& remote_converters() { return remote_converters_; }

  absl::StatusOr<Converters> ConvertersFor(const HandlerEntry& entry);
  absl::StatusOr<Converters> ConvertersFor(const SchemaSources& message);

 private:
  using Key = std::pair<const SchemaSources*, bool>;  // and whether there is input
  absl::StatusOr<Converters> FindOrMake(Key key, absl::FunctionRef<Signature()> signature);

  const HttpCallOptions options_;
  const Node* const node_;
  std::atomic<size_t> buffered_bytes_{0};
  ConversionQueue conversions_{options_.max_buffered_bytes, buffered_bytes_};
  RemoteConverters remote_converters_;
  std::mutex mutex_;
  // The program's types bound it.
  absl::flat_hash_map<Key, Converters> converters_ ABSL_GUARDED_BY(mutex_);
};

// Its operations run on the connection's I/O thread. They convert large values on a worker, so that
// they don't hold up the other connections.
struct HttpCall {
  // Makes it a ParentCall: the call ends when the connection is closed.
  Inheritance ForNestedCall() const {
    return {.meta = request.meta(), .cancellation = connection.cancellation()};
  }

  // The whole body as a request. Opaque bytes are taken as they are.
  asio::awaitable<absl::StatusOr<Buffer>> DecodeBody(const JsonConverter& converter) const;
  asio::awaitable<absl::StatusOr<Buffer>> FromJson(const JsonConverter& converter,
                                                   std::string_view text) const;
  // Errors are those of a call that was executed.
  asio::awaitable<absl::StatusOr<std::string>> ToJson(const JsonConverter& converter,
                                                      const Buffer& payload) const;
  asio::awaitable<absl::Status> Respond(const JsonConverter& converter,
                                        const Buffer& payload) const;

  // The refusal of this node's access rules, or OK. The call itself passes them once more.
  absl::Status CheckRules(const CallRoute& route) const;
  // The error for a request that can't be converted.
  absl::Status RefuseBody(const absl::Status& why) const;
  // Runs `work`, which handles that many bytes. SIZE_MAX stands for long work that converts no message.
  asio::awaitable<absl::Status> Compute(size_t bytes, absl::FunctionRef<void()> work) const;

  ManagerCore& core;
  Gateway& gateway;
  HttpConnection& connection;
  const RelayedClient& client;
  const CallRequest& request;
  std::string_view body;
};

// Each of these responds and returns OK, or returns the error to respond with.
asio::awaitable<absl::Status> CallHandler(const HttpCall& call);    // handler_call.cc
asio::awaitable<absl::Status> CallActor(const HttpCall& call);      // actor_call.cc
asio::awaitable<absl::Status> DescribeCalls(const HttpCall& call);  // openapi.cc

}  // namespace grid::internal

#endif  // GRID_GRID_HTTP_GATEWAY_H_
