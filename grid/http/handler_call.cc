// POST /call/HANDLER[/SUBROUTE]: a request or a stream.
#include <algorithm>
#include <boost/asio/steady_timer.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "grid/http/gateway.h"
#include "grid/http/http_error.h"
#include "grid/json/json_parser.h"
#include "grid/loop/spawn.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/delivery.h"

namespace grid::internal {
namespace {

// The program's handlers that the path names. An id comes before a name that consists of digits.
std::vector<const HandlerEntry*> HandlersAt(const HandlerTable& table, const CallRequest& request) {
  uint32_t id = 0;
  if (absl::SimpleAtoi(request.name, &id) && id <= HandlerId::kMax &&
      absl::StrCat(id) == request.name) {
    const HandlerEntry* const entry = table.FindOn(static_cast<uint16_t>(id), request.subroute);
    if (entry != nullptr && !entry->id.of_library()) return {entry};
  }
  std::vector<const HandlerEntry*> named = table.FindByName(request.name, request.subroute);
  std::erase_if(named, [](const HandlerEntry* entry) { return entry->id.of_library(); });
  return named;
}

absl::StatusOr<const HandlerEntry*> FindHandler(const HttpCall& call) {
  const CallRequest& request = call.request;
  const std::vector<const HandlerEntry*> found = HandlersAt(call.core.context().handlers, request);
  if (found.size() == 1) return found.front();
  call.core.acceptor().CountRefused("http-unknown-handler");
  const std::string what = absl::StrCat(
      InQuotes(request.name),
      request.subroute.empty() ? "" : " on the subroute " + InQuotes(request.subroute));
  if (!found.empty()) {
    return NotSent(
        absl::InvalidArgumentError("several handlers are named " + what + ": use the id"));
  }
  return Refused(
      absl::UnimplementedError("there is no handler " + what + "; /openapi.json lists them"),
      boost::beast::http::status::not_found);
}

CallRoute RouteTo(const HandlerEntry& entry) {
  return RouteOf(entry.is_stream() ? CallRoute::Kind::kStream : CallRoute::Kind::kRequest, entry.id,
                 entry.subroute);
}

asio::awaitable<absl::Status> MakeRequest(const HttpCall& call, const HandlerEntry& entry,
                                          const SignatureJson& converters) {
  absl::StatusOr<Buffer> payload = co_await call.DecodeBody(converters.request);
  if (!payload.ok()) co_return call.RefuseBody(payload.status());
  Metadata metadata;
  const RequestOptions options{.timeout = call.request.timeout,
                               .trace = call.request.trace,
                               .metadata = call.request.metadata,
                               .trace_state = call.request.trace_state,
                               .parent = call,
                               .response_metadata = &metadata};
  auto start = [&](auto handler) {
    call.client.StartRequest(entry.id, entry.subroute, *std::move(payload), options,
                             ReplyHandler(std::move(handler)));
  };
  auto running = asio::async_initiate<const asio::use_awaitable_t<>, void(absl::StatusOr<Buffer>)>(
      start, asio::use_awaitable);
  const absl::StatusOr<Buffer> response = co_await std::move(running);
  AddMetadataFields(metadata, call.connection.response());
  if (!response.ok()) co_return response.status();
  co_return co_await call.Respond(converters.response, *response);
}

// The lines of a body that are not blank.
class BodyLines {
 public:
  explicit BodyLines(std::string_view body) : rest_(body) {}

  // Empty behind the last one.
  std::string_view Next() {
    while (!rest_.empty()) {
      const std::string_view line = rest_.substr(0, rest_.find('\n'));
      rest_.remove_prefix(std::min(line.size() + 1, rest_.size()));
      ++number_;
      if (!TrimJson(line).empty()) return line;
    }
    return {};
  }
  // Adds the number of the last line.
  absl::Status InLine(const absl::Status& error) const {
    return {error.code(),
            absl::StrCat("line ", std::max<size_t>(number_, 1), ": ", error.message())};
  }

 private:
  std::string_view rest_;
  size_t number_ = 0;
};

// An error is that of a line. The end of the stream reports all others.
asio::awaitable<absl::Status> WriteInput(const HttpCall& call, const JsonConverter& converter,
                                         BodyLines& lines, Stream& stream) {
  for (std::string_view line = lines.Next(); !line.empty(); line = lines.Next()) {
    absl::StatusOr<Buffer> message = co_await call.FromJson(converter, line);
    if (!message.ok()) co_return lines.InLine(message.status());
    auto writing = stream.Write(*std::move(message));
    const absl::Status written = co_await std::move(writing);
    // The stream would stay open after a message that is too large.
    if (absl::IsInvalidArgument(written) && !IsRemote(written)) co_return lines.InLine(written);
    if (!written.ok()) co_return absl::OkStatus();
  }
  stream.CloseSend();
  co_return absl::OkStatus();
}

asio::awaitable<absl::Status> ReadOutput(const HttpCall& call, const JsonConverter& converter,
                                         Stream& stream) {
  while (!call.connection.closed()) {
    const ReadResult message = co_await stream.Read();
    if (!message.ok() || !message->has_value()) co_return message.status();
    const absl::StatusOr<std::string> json = co_await call.ToJson(converter, **message);
    if (!json.ok()) co_return json.status();
    co_await call.connection.WriteLine(*json);
  }
  co_return call.connection.cancellation()->why();
}

// Both directions run at once, because a handler may wait for its output to be read before it reads on.
asio::awaitable<absl::Status> ExchangeMessages(const HttpCall& call,
                                               const SignatureJson& converters, BodyLines& lines,
                                               Stream& stream) {
  asio::io_context& io = CurrentLoop(call.core).io();
  asio::steady_timer ended(io, asio::steady_timer::time_point::max());
  std::optional<absl::Status> input;
  const auto end_input = [&](const absl::Status& status) {
    input = status;
    if (!status.ok()) stream.Cancel();
    ended.cancel();
  };
  Spawn(
      io,
      [&]() -> asio::awaitable<void> {
        end_input(co_await WriteInput(call, converters.input, lines, stream));
      },
      [&](std::string_view what) { end_input(absl::InternalError(std::string(what))); });

  // The other coroutine uses this one's variables, so not even an exception may pass its end.
  absl::Status output;
  try {
    output = co_await ReadOutput(call, converters.response, stream);
  } catch (const std::exception& error) {
    output = absl::InternalError(error.what());
  }
  stream.Cancel();
  while (!input.has_value()) co_await ended.async_wait(kTuple);
  if (input->ok() || !absl::IsCancelled(output)) co_return output;
  // The handler may have read the earlier lines.
  co_return WithDelivery(call.RefuseBody(*input), Delivery::kMaybeExecuted);
}

asio::awaitable<absl::Status> MakeStream(const HttpCall& call, const HandlerEntry& entry,
                                         const SignatureJson& converters) {
  const bool has_input = entry.in_capacity > 0;
  BodyLines lines(call.body);
  absl::StatusOr<Buffer> opening = Buffer();
  if (!has_input) {
    opening = co_await call.DecodeBody(converters.request);
  } else if (!converters.request.is_empty()) {
    const std::string_view first = lines.Next();
    opening = co_await call.FromJson(converters.request, first);
    if (!opening.ok()) opening = lines.InLine(opening.status());
  }
  if (!opening.ok()) co_return call.RefuseBody(opening.status());
  absl::StatusOr<Stream> stream = call.client.OpenStream(entry, opening->view(),
                                                         {.timeout = call.request.timeout,
                                                          .trace = call.request.trace,
                                                          .metadata = call.request.metadata,
                                                          .trace_state = call.request.trace_state,
                                                          .parent = call});
  if (!stream.ok()) co_return stream.status();
  absl::Status ended;
  if (has_input) {
    ended = co_await ExchangeMessages(call, converters, lines, *stream);
  } else {
    ended = co_await ReadOutput(call, converters.response, *stream);
  }
  if (ended.ok()) co_await call.connection.EndLines();
  co_return ended;
}

}  // namespace

asio::awaitable<absl::Status> CallHandler(const HttpCall& call) {
  const absl::StatusOr<const HandlerEntry*> found = FindHandler(call);
  if (!found.ok()) co_return found.status();
  const HandlerEntry& entry = **found;
  const HandlerTable::Shared kept =
      entry.self.lock();  // the handler may be removed during the call
  if (absl::Status allowed = call.CheckRules(RouteTo(entry)); !allowed.ok()) co_return allowed;
  const absl::StatusOr<Converters> converters = call.gateway.ConvertersFor(entry);
  if (!converters.ok()) co_return converters.status();
  if (entry.is_stream()) co_return co_await MakeStream(call, entry, **converters);
  co_return co_await MakeRequest(call, entry, **converters);
}

}  // namespace grid::internal
