// The caller's end of requests and streams.
#include "grid/python/native/buffered_stream.h"

#include "grid/python/native/attempts.h"
#include "grid/python/native/owned_node.h"

namespace grid::python {
namespace {

DestinationHandle NewDestination(const NodeHandle& node, const std::string& host,
                                 const std::string& subroute) {
  if (host.empty()) {
    const PeerGroup group = Checked(node->Group());
    return DestinationOf((subroute.empty() ? group : group.Subroute(subroute)).Any());
  }
  const Connection connection = node->manager().Connection(host);
  return subroute.empty() ? DestinationOf(connection)
                          : DestinationOf(connection.Subroute(subroute));
}

int64_t DerivedIdOf(const std::string& method) { return internal::DerivedId(method); }

using ServersHandle = std::shared_ptr<internal::PeerSet>;
using AttemptsHandle = std::shared_ptr<Attempts>;

ServersHandle NewServers(const NodeHandle& node) {
  auto servers = std::make_shared<internal::PeerSet>(internal::CoreAccess::Of(node->manager()));
  servers->Assign(Checked(node->Group()).Peers());
  return servers;
}

AttemptsHandle NewAttempts(const ServersHandle& servers, std::string subroute, int stream) {
  return std::make_shared<Attempts>(servers, std::move(subroute), HandlerId{stream});
}

std::pair<std::string, int64_t> NextAttempt(const AttemptsHandle& of, bool missing) {
  return of->Next(missing);
}

// Receives the response's attachment into `into`, whose loan lasts until the call completes. The response
// keeps that buffer exported.
auto ReplyInto(ReplyTo reply, const Lent& into, const CallControl& control,
               RequestOptions& options) {
  const Attachment memory = into.Export(/*writable=*/true);
  options.attachment_into = {const_cast<uint8_t*>(memory.data()), memory.size()};
  return [reply = std::move(reply), memory = memory,
          use = into.loan->Track(memory, control.Canceller())](
             absl::StatusOr<Buffer> response) mutable {
    if (response.ok() && response->has_attachment() &&
        response->attachment().data() == memory.data())
      response->Attach(memory.Slice(0, response->attachment().size()));
    memory = {};
    use = {};
    reply(std::move(response));
  };
}

template <typename To, bool kIsQuery = false>
CancelHandle Request(ReplyTo reply, const To& to, HandlerRef handler, const Body& request,
                     Deadline deadline, OwnedMeta meta, const std::optional<Lent>& into) {
  const CallControl control{deadline, std::move(meta)};
  RequestOptions options = control.Options();
  internal::ReplyReader* const reader = into.has_value() ? nullptr : reply.port->Reader();
  const auto send = [&](auto completion) {
    Buffer whole = request.has_attachment() ? request.Whole(control.Canceller()) : Buffer();
    const PayloadRef payload =
        whole.is_nil() ? PayloadRef(request.payload.view()) : std::move(whole);
    if constexpr (std::is_same_v<To, AttemptsHandle>) {
      to->Request(handler.id, payload, options, kIsQuery, std::move(completion), reader);
    } else {
      to->first->StartRequest(handler.id, payload, options,
                              OnAnyThread(std::move(completion), reader));
    }
  };
  into.has_value() ? send(ReplyInto(std::move(reply), *into, control, options))
                   : send(std::move(reply));
  return control.cancellation;
}

Attempts& StreamerOf(const AttemptsHandle& to) { return *to; }
const Streamer& StreamerOf(const DestinationHandle& to) { return *to->second; }

template <typename To>
void OpenStream(ReplyTo reply, const To& to, HandlerRef handler, const Borrowed& request,
                bool has_input, Deadline deadline, const OwnedMeta& meta) {
  const StreamOptions options{.has_input = has_input,
                              .trace = meta.trace,
                              .metadata = meta.metadata,
                              .trace_state = meta.trace_state,
                              .deadline = deadline};
  auto end = StreamerOf(to).OpenStream(handler.id, request.view(), options);
  end.ok() ? reply(std::make_shared<BufferedStream>(*std::move(end))) : reply(end.status());
}

bool TryWriteMessage(const StreamHandle& to, const Body& value) {
  return !value.has_attachment() && to->TryWrite(value.payload.view());
}

void WriteMessage(ReplyTo reply, const StreamHandle& to, const Body& value) {
  if (!value.has_attachment()) return to->Write(value.payload.view(), std::move(reply));
  const auto cancel = [weak = std::weak_ptr(to)] {
    if (const StreamHandle stream = weak.lock()) stream->Cancel();
  };
  to->Write(value.Whole({cancel}), std::move(reply));
}

void AwaitMessages(ReplyTo reply, const StreamHandle& from) { from->Await(std::move(reply)); }
std::vector<Buffer> TakeMessages(const StreamHandle& from) { return from->Take(); }
void EndStream(const StreamHandle& of, bool cancel) { cancel ? of->Cancel() : of->CloseSend(); }

template <auto kRequest>
bool ExportRequest(const char* name) {
  return Export<kRequest>(name, "reply", "to", "handler", "request", "end", "metadata", "into");
}
template <auto kOpen>
bool ExportOpen(const char* name) {
  return Export<kOpen>(name, "reply", "to", "id", "request", "input", "end", "metadata");
}

[[maybe_unused]] const bool kCallExports[] = {
    Export<NewDestination>("new_destination", "node", "host", "subroute"),
    Export<DerivedIdOf>("derived_id", "method"),
    Export<NewServers>("new_servers", "node"),
    Export<NewAttempts>("new_attempts", "servers", "subroute", "stream"),
    Export<NextAttempt>("next_attempt", "attempts", "missing"),
    ExportRequest<Request<DestinationHandle>>("request"),
    ExportRequest<Request<AttemptsHandle>>("attempt_request"),
    ExportRequest<Request<AttemptsHandle, true>>("attempt_query"),
    ExportOpen<OpenStream<DestinationHandle>>("open_stream"),
    ExportOpen<OpenStream<AttemptsHandle>>("attempt_stream"),
    Export<TryWriteMessage>("try_write", "stream", "value"),
    Export<WriteMessage>("write", "reply", "stream", "value"),
    Export<AwaitMessages>("await_messages", "reply", "stream"),
    Export<TakeMessages>("take_messages", "stream"),
    Export<EndStream>("end_stream", "stream", "cancel")};

}  // namespace
}  // namespace grid::python
