// The caller's end of requests and streams.
#include "grid/python/native/buffered_stream.h"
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

Metadata MetadataOf(const TextPairs& pairs) {
  Metadata metadata;
  for (const auto& [key, value] : pairs) Check(metadata.Add(key, value));
  return metadata;
}

CancelHandle Request(ReplyTo reply, const DestinationHandle& to, int id, const Body& request,
                     Deadline deadline, const TextPairs& pairs) {
  const Metadata metadata = MetadataOf(pairs);
  const CallControl control;
  const RequestOptions options{.metadata = metadata, .deadline = deadline, .parent = control};
  request.attachment.len > 0
      ? to->first->Request(HandlerId{id}, request.Copy(), options, std::move(reply))
      : to->first->Request(HandlerId{id}, request.payload.view(), options, std::move(reply));
  return control.cancellation;
}

void OpenStream(ReplyTo reply, const DestinationHandle& to, int id, const Borrowed& request,
                bool has_input, Deadline deadline, const TextPairs& pairs) {
  const Metadata metadata = MetadataOf(pairs);
  const StreamOptions options{.has_input = has_input, .metadata = metadata, .deadline = deadline};
  auto end = to->second->OpenStream(HandlerId{id}, request.view(), options);
  end.ok() ? reply(std::make_shared<BufferedStream>(*std::move(end))) : reply(end.status());
}

void WriteMessage(ReplyTo reply, const StreamHandle& to, const Body& value) {
  value.attachment.len > 0 ? to->Write(value.Copy(), std::move(reply))
                           : to->Write(value.payload.view(), std::move(reply));
}

void AwaitMessages(ReplyTo reply, const StreamHandle& from) { from->Await(std::move(reply)); }
std::vector<Buffer> TakeMessages(const StreamHandle& from) { return from->Take(); }
void EndStream(const StreamHandle& of, bool cancel) { cancel ? of->Cancel() : of->CloseSend(); }

[[maybe_unused]] const bool kCallExports[] = {
    Export<NewDestination>("new_destination", "node", "host", "subroute"),
    Export<Request>("request", "reply", "to", "handler", "request", "end", "metadata"),
    Export<OpenStream>("open_stream", "reply", "to", "id", "request", "input", "end", "metadata"),
    Export<WriteMessage>("write", "reply", "stream", "value"),
    Export<AwaitMessages>("await_messages", "reply", "stream"),
    Export<TakeMessages>("take_messages", "stream"),
    Export<EndStream>("end_stream", "stream", "cancel")};

}  // namespace
}  // namespace grid::python
