// The caller's end of requests and streams.
#include "grid/python/native/buffered_stream.h"

#include "grid/python/native/attempts.h"
#include "grid/python/native/owned_node.h"
#include "serialization/metadata.h"

namespace grid::python {
namespace {

// A connection, or any member of a group; with or without a subroute.
using Destination = std::pair<std::shared_ptr<const Requester>, std::shared_ptr<const Streamer>>;
using DestinationHandle = std::shared_ptr<Destination>;

DestinationHandle NewDestination(const NodeHandle& node, const std::string& host,
                                 const std::string& subroute) {
  const auto handle_of = [](auto peer) {
    const auto shared = std::make_shared<decltype(peer)>(std::move(peer));
    return std::make_shared<Destination>(shared, shared);
  };
  if (host.empty()) {
    const PeerGroup group = Checked(node->Group());
    return handle_of((subroute.empty() ? group : group.Subroute(subroute)).Any());
  }
  const Connection connection = node->manager().Connection(host);
  return subroute.empty() ? handle_of(connection) : handle_of(connection.Subroute(subroute));
}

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

// Copies the data once, for all attempts of a call.
std::shared_ptr<Attachment> NewAttachment(const Borrowed& data) {
  return std::make_shared<Attachment>(Buffer::CopyOf(data.view()));
}

template <typename To, bool kIsQuery = false>
CancelHandle Request(ReplyTo reply, const To& to, int id, const Body& request, Deadline deadline,
                     const Metadata& metadata) {
  const CallControl control;
  const RequestOptions options{.metadata = metadata, .deadline = deadline, .parent = control};
  const auto send = [&](PayloadRef payload) {
    if constexpr (std::is_same_v<To, AttemptsHandle>) {
      to->Request(HandlerId{id}, payload, options, kIsQuery, std::move(reply));
    } else {
      to->first->StartRequest(HandlerId{id}, payload, options, ReplyHandler(std::move(reply)));
    }
  };
  request.attachment != nullptr ? send(request.Copy()) : send(request.payload.view());
  return control.cancellation;
}

Attempts& StreamerOf(const AttemptsHandle& to) { return *to; }
const Streamer& StreamerOf(const DestinationHandle& to) { return *to->second; }

template <typename To>
void OpenStream(ReplyTo reply, const To& to, int id, const Borrowed& request, bool has_input,
                Deadline deadline, const Metadata& metadata) {
  const StreamOptions options{.has_input = has_input, .metadata = metadata, .deadline = deadline};
  auto end = StreamerOf(to).OpenStream(HandlerId{id}, request.view(), options);
  end.ok() ? reply(std::make_shared<BufferedStream>(*std::move(end))) : reply(end.status());
}

bool TryWriteMessage(const StreamHandle& to, const Body& value) {
  return value.attachment == nullptr && to->TryWrite(value.payload.view());
}

void WriteMessage(ReplyTo reply, const StreamHandle& to, const Body& value) {
  value.attachment != nullptr ? to->Write(value.Copy(), std::move(reply))
                              : to->Write(value.payload.view(), std::move(reply));
}

void AwaitMessages(ReplyTo reply, const StreamHandle& from) { from->Await(std::move(reply)); }
std::vector<Buffer> TakeMessages(const StreamHandle& from) { return from->Take(); }
void EndStream(const StreamHandle& of, bool cancel) { cancel ? of->Cancel() : of->CloseSend(); }

template <auto kRequest>
bool ExportRequest(const char* name) {
  return Export<kRequest>(name, "reply", "to", "handler", "request", "end", "metadata");
}
template <auto kOpen>
bool ExportOpen(const char* name) {
  return Export<kOpen>(name, "reply", "to", "id", "request", "input", "end", "metadata");
}

[[maybe_unused]] const bool kCallExports[] = {
    Export<NewDestination>("new_destination", "node", "host", "subroute"),
    Export<NewServers>("new_servers", "node"),
    Export<NewAttempts>("new_attempts", "servers", "subroute", "stream"),
    Export<NextAttempt>("next_attempt", "attempts", "missing"),
    Export<NewAttachment>("new_attachment", "Attached.data"),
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
