// Peer groups: their views, calls to one, all or a quorum of their servers, and uploads.
#include "grid/python/native/owned_node.h"

#include <variant>

#include "grid/python/native/encoded.h"
#include "grid/quorum_stream.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/runtime/manager/peer.h"

namespace grid::python {

using AnyMessage = WithAttachment<Encoded>;

static PyObject* ToPython(const AnyMessage& message) {
  const BytesView payload = AsBytes(message.value.incoming);
  return message.attachment.empty() ? ToPython(payload) : TupleOf(payload, message.attachment);
}

namespace {

using GroupHandle = std::shared_ptr<PeerGroup>;
using Hosts = std::vector<std::string>;
using ByServer = std::vector<std::pair<std::string, absl::StatusOr<AnyMessage>>>;

// Runs on a thread, because a client of a cluster waits for the list of members.
void NewGroup(ReplyTo reply, const NodeHandle& node) {
  std::thread([reply = std::move(reply), node] {
    absl::StatusOr<PeerGroup> group = node->GroupOfAll();
    group.ok() ? reply(std::make_shared<PeerGroup>(*std::move(group)))
               : reply(NotSent(group.status()));
  }).detach();
}

GroupHandle NarrowGroup(const GroupHandle& all, std::optional<Hosts> view, int absent,
                        const std::string& subroute) {
  const PeerGroup group =
      view.has_value()
          ? Checked(all->View(KeyOwners{*std::move(view), static_cast<size_t>(absent)}))
          : *all;
  return std::make_shared<PeerGroup>(subroute.empty() ? group : group.Subroute(subroute));
}

Hosts ServersOf(const GroupHandle& group) { return group->Peers(); }
// Also returns the number of absent owners.
std::pair<Hosts, int64_t> OwnersOf(const GroupHandle& group, const std::string& key, int count) {
  const KeyOwners owners = group->Owners(key, static_cast<size_t>(count));
  return {owners, static_cast<int64_t>(owners.absent)};
}
int64_t MissedCopies(const GroupHandle& group) {
  return static_cast<int64_t>(group->Stats().missed);
}

// The servers whose first dial has not ended.
Hosts DialedServers(const NodeHandle& node, const GroupHandle& group) {
  const auto core = internal::CoreAccess::Of(node->manager());
  Hosts hosts = group->Peers();
  std::erase_if(hosts,
                [&](const auto& host) { return core->FindOrMissing(host)->CheckTried().ok(); });
  return hosts;
}

// Replies when that dial has succeeded or failed, or at `until`.
void AwaitFirstDial(ReplyTo reply, const NodeHandle& node, const std::string& host,
                    Deadline until) {
  WriteHandler ended([reply = std::move(reply)](const absl::Status&) { reply(absl::OkStatus()); });
  internal::CoreAccess::Of(node->manager())
      ->FindOrMissing(host)
      ->StartWaitConnected(until, std::move(ended), /*first_dial=*/true);
}

// Without a `delay`, a hedge has the default one.
DestinationHandle AnyServer(const GroupHandle& group, bool hedged,
                            std::optional<std::chrono::microseconds> delay, bool skips_errors) {
  const Hedge hedge = delay.has_value() ? Hedge{.percentile = 0, .delay = *delay} : Hedge();
  const AnyPeer any = hedged ? group->Hedged(hedge) : group->Any();
  return DestinationOf(skips_errors ? any.SkippingErrors() : any);
}

AnyMessage MessageOf(const Body& body, Loan::User user) {
  return {{body.payload.view()}, body.Attached(std::move(user))};
}

void CollectResults(const std::shared_ptr<PeerResults<AnyMessage>>& pending, ByServer results,
                    ReplyTo reply) {
  pending->Next([pending, results = std::move(results),
                 reply = std::move(reply)](std::optional<PeerResult<AnyMessage>> next) mutable {
    if (!next.has_value()) return reply(std::move(results));
    results.emplace_back(std::move(next->peer), std::move(next->response));
    CollectResults(pending, std::move(results), std::move(reply));
  });
}

CancelHandle CallAll(ReplyTo reply, const GroupHandle& group, HandlerRef handler,
                     const Body& request, Deadline deadline, OwnedMeta meta) {
  const CallControl control{deadline, std::move(meta)};
  auto pending = group->All(SingleHandler<AnyMessage, AnyMessage>(handler.id),
                            MessageOf(request, control.Canceller()), control.Options());
  CollectResults(std::make_shared<PeerResults<AnyMessage>>(std::move(pending)), {},
                 std::move(reply));
  return control.cancellation;
}

template <typename Resp>
auto ReplyWithQuorum(ReplyTo reply) {
  return [reply = std::move(reply)](PeerGroup::Responses<Resp> responses) {
    if (!responses.ok()) return reply(responses.status());
    ByServer results;
    for (PeerResponse<Resp>& response : *responses) {
      results.emplace_back(std::move(response.peer), AnyMessage());
      if constexpr (std::is_same_v<Resp, AnyMessage>)
        results.back().second = std::move(response.value);
    }
    reply(std::move(results));
  };
}

CancelHandle CallQuorum(ReplyTo reply, const GroupHandle& group, HandlerRef handler,
                        const Body& request, Deadline deadline, OwnedMeta meta, int count) {
  const CallControl control{deadline, std::move(meta)};
  group->Quorum(SingleHandler<AnyMessage, AnyMessage>(handler.id),
                MessageOf(request, control.Canceller()), {.count = static_cast<size_t>(count)},
                control.Options(), ReplyWithQuorum<AnyMessage>(std::move(reply)));
  return control.cancellation;
}

// The servers of the second kind need not send a result.
using Upload =
    std::variant<QuorumStream<AnyMessage, AnyMessage>, QuorumStream<AnyMessage, NoPayload>>;

struct RunningUpload {
  Upload stream;
  std::function<void()> cancel;  // also reaches the servers that go on after the handle has gone
  size_t writes = 0;
};
using UploadHandle = std::shared_ptr<RunningUpload>;

UploadHandle OpenUpload(const GroupHandle& group, HandlerRef handler, const Borrowed& request,
                        Deadline deadline, OwnedMeta meta, int count, bool has_result) {
  const CallControl control{deadline, std::move(meta)};
  const auto open = [&]<typename Resp>() -> Upload {
    return Checked(group->OpenQuorum(StreamHandler<Encoded, AnyMessage, Resp>(handler.id),
                                     {request.view()}, {.count = static_cast<size_t>(count)},
                                     OpenOptions{.deadline = deadline, .parent = control}));
  };
  return std::make_shared<RunningUpload>(
      has_result ? open.operator()<AnyMessage>() : open.operator()<NoPayload>(),
      control.Canceller().cancel);
}

// `loan` covers all buffers that the upload has been lent.
void WriteToUpload(ReplyTo reply, const UploadHandle& upload, const Body& value,
                   const LoanHandle& loan) {
  const auto reclaim = [weak = std::weak_ptr(upload), messages = ++upload->writes] {
    if (const UploadHandle running = weak.lock())
      std::visit([messages](auto& stream) { stream.Reclaim(messages); }, running->stream);
  };
  const Loan::User user{upload->cancel, reclaim};
  AnyMessage message = MessageOf(value, user);
  if (value.lent.has_value() && !message.attachment.empty())
    message.attachment = loan->Track(std::move(message.attachment), user);
  std::visit([&](auto& stream) { stream.Write(message, std::move(reply)); }, upload->stream);
}

void FinishUploadStream(ReplyTo reply, const UploadHandle& upload) {
  std::visit(
      [&]<typename Resp>(QuorumStream<AnyMessage, Resp>& stream) {
        stream.Finish(ReplyWithQuorum<Resp>(std::move(reply)));
      },
      upload->stream);
}

void CancelUploadStream(const UploadHandle& upload) {
  std::visit([](auto& stream) { stream.Cancel(); }, upload->stream);
}

[[maybe_unused]] const bool kGroupExports[] = {
    Export<NewGroup>("new_group", "reply", "node"),
    Export<NarrowGroup>("narrow_group", "group", "servers", "absent", "subroute"),
    Export<ServersOf>("servers_of", "group"),
    Export<OwnersOf>("owners_of", "group", "key", "count"),
    Export<MissedCopies>("missed_copies", "group"),
    Export<DialedServers>("dialed_servers", "node", "group"),
    Export<AwaitFirstDial>("await_first_dial", "reply", "node", "server", "until"),
    Export<AnyServer>("any_server", "group", "hedge", "hedge", "skip_errors"),
    Export<CallAll>("call_all", "reply", "group", "id", "request", "end", "metadata"),
    Export<CallQuorum>("call_quorum", "reply", "group", "id", "request", "end", "metadata",
                       "count"),
    Export<OpenUpload>("open_upload", "group", "id", "request", "end", "metadata", "count",
                       "result"),
    Export<WriteToUpload>("write_upload", "reply", "upload", "value", "loan"),
    Export<FinishUploadStream>("finish_upload", "reply", "upload"),
    Export<CancelUploadStream>("cancel_upload", "upload")};

}  // namespace
}  // namespace grid::python
