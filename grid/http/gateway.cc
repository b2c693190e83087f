#include "grid/http/gateway.h"

#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/placement.h"
#include "grid/http/http_error.h"
#include "grid/node/reports/offered_handlers.h"
#include "grid/run_on_worker.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// Converting this much takes a millisecond at most.
constexpr size_t kMostBytesOnIoThread = 8 << 10;
// The peak for a list of one-digit numbers, each of which is a value in the parser and in the document.
constexpr size_t kMemoryPerByte = 32;

absl::Status UnsendableResponse(const std::string& why) {
  return WithDelivery(absl::InternalError("response: " + why), Delivery::kExecuted);
}

}  // namespace

RemoteConverters::Key RemoteConverters::KeyOf(const Member& host, const Name& actor,
                                              std::string_view message) {
  return {host.name, host.incarnation, std::string(HostedKind(host, actor)), std::string(message)};
}

Converters RemoteConverters::Find(const Member& host, const Name& actor, std::string_view message) {
  const Key key = KeyOf(host, actor, message);
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(key);
  return found != entries_.end() ? found->second : nullptr;
}

void RemoteConverters::Add(const Member& host, const Name& actor, std::string_view message,
                           Converters converters) {
  // Without an incarnation, a restart would go unnoticed.
  if (host.incarnation == 0) return;
  Key key = KeyOf(host, actor, message);
  const std::lock_guard lock(mutex_);
  if (entries_.size() >= kMaxEntries) entries_.clear();
  entries_[std::move(key)] = std::move(converters);
}

absl::StatusOr<Converters> Gateway::ConvertersFor(const HandlerEntry& entry) {
  return FindOrMake({entry.types.schemas, entry.in_capacity > 0},
                    [&] { return SignatureOf(entry); });
}

absl::StatusOr<Converters> Gateway::ConvertersFor(const SchemaSources& message) {
  return FindOrMake({&message, false}, [&] { return Signature::Of(message); });
}

absl::StatusOr<Converters> Gateway::FindOrMake(Key key, absl::FunctionRef<Signature()> signature) {
  {
    const std::lock_guard lock(mutex_);
    if (const auto known = converters_.find(key); known != converters_.end()) return known->second;
  }
  absl::StatusOr<SignatureJson> made = SignatureJson::Make(signature());
  if (!made.ok()) return WithDelivery(made.status(), Delivery::kRejected);
  const std::lock_guard lock(mutex_);
  return converters_[key] = std::make_shared<const SignatureJson>(*std::move(made));
}

asio::awaitable<absl::Status> HttpCall::Compute(size_t bytes,
                                                absl::FunctionRef<void()> work) const {
  if (bytes <= kMostBytesOnIoThread) co_return ResultOfWork<absl::Status>(work);
  const size_t memory = bytes == SIZE_MAX ? 0 : kMemoryPerByte * bytes;
  auto reserving = Initiate<const asio::use_awaitable_t<>, absl::Status>(
      asio::use_awaitable, &ConversionQueue::Reserve, &gateway.conversions(), memory);
  (co_await std::move(reserving)).IgnoreError();
  const absl::Cleanup release = [this, memory] { gateway.conversions().Release(memory); };
  if (connection.closed()) co_return connection.cancellation()->why();
  const auto start = [this, &work](Completion<absl::Status> done) {
    // If the workers have no room, it runs on the thread that has found that out. The caller has been
    // admitted, and may be waiting for the response of a call that was executed.
    StartOnWorker(core, [&work, done = std::move(done)](const absl::Status&) mutable {
      done.Post(ResultOfWork<absl::Status>(work));
    });
  };
  auto running = Initiate<const asio::use_awaitable_t<>, absl::Status>(asio::use_awaitable, start);
  co_return co_await std::move(running);
}

asio::awaitable<absl::StatusOr<Buffer>> HttpCall::DecodeBody(const JsonConverter& converter) const {
  if (converter.is_opaque()) co_return body.empty() ? Buffer() : Buffer::CopyOf(body);
  co_return co_await FromJson(converter, body);
}

asio::awaitable<absl::StatusOr<Buffer>> HttpCall::FromJson(const JsonConverter& converter,
                                                           std::string_view text) const {
  absl::StatusOr<Buffer> payload;
  const auto convert = [&] {
    payload = converter.FromJson(text, {.max_depth = gateway.options().max_depth});
  };
  const absl::Status computed = co_await Compute(text.size(), convert);
  if (!computed.ok()) co_return computed;
  co_return payload;
}

asio::awaitable<absl::StatusOr<std::string>> HttpCall::ToJson(const JsonConverter& converter,
                                                              const Buffer& payload) const {
  const size_t bytes = payload.size() + payload.attachment().size();
  if (const size_t most = gateway.options().max_response_bytes; bytes > most) {
    co_return UnsendableResponse(
        absl::StrCat("it has ", bytes, " bytes, but the limit max_response_bytes is ", most));
  }
  absl::StatusOr<std::string> json;
  const auto convert = [&] { json = converter.ToJson(payload); };
  absl::Status status = co_await Compute(bytes, convert);
  status.Update(json.status());
  if (!status.ok()) co_return UnsendableResponse(std::string(status.message()));
  co_return json;
}

asio::awaitable<absl::Status> HttpCall::Respond(const JsonConverter& converter,
                                                const Buffer& payload) const {
  if (converter.is_opaque() && !payload.has_attachment()) {
    const std::string_view bytes = AsText(payload.view());
    co_await connection.Respond("application/octet-stream", bytes);
    co_return absl::OkStatus();
  }
  absl::StatusOr<std::string> json = co_await ToJson(converter, payload);
  if (!json.ok()) co_return json.status();
  json->push_back('\n');
  co_await connection.Respond("application/json", *json);
  co_return absl::OkStatus();
}

absl::Status HttpCall::CheckRules(const CallRoute& route) const {
  absl::Status allowed = core.context().CheckRules(*client.caller(), route);
  if (allowed.ok()) return allowed;
  core.acceptor().CountRefused("http-denied");
  return WithDelivery(allowed, Delivery::kRejected);
}

absl::Status HttpCall::RefuseBody(const absl::Status& why) const {
  if (!connection.closed()) core.acceptor().CountRefused("http-bad-json");
  return WithDelivery({why.code(), absl::StrCat("request: ", why.message())}, Delivery::kRejected);
}

}  // namespace grid::internal
