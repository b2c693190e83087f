// PeerGroup: calls typed handlers on one, all or a quorum of several peers. Our own node may be one
// of them.
//
//   absl::StatusOr<grid::PeerGroup> replicas = grid::PeerGroup::Of(manager, {a, b, c});
//
//   auto info = co_await kInfo.Call(replicas->Any(), request);         // one of them
//   auto block = co_await kRead.Call(replicas->Hedged(), request);     // a second one if that is slow
//   auto acks = co_await replicas->Quorum(kWrite, request, {.count = 2});
//   auto stored = co_await replicas->QuorumEach(kWrite, shards);       // different requests
//   auto upload = replicas->OpenQuorum(kCreate, name);                 // grid/quorum_stream.h
//   auto results = replicas->All(kList, request);
//   while (auto result = co_await results.Next()) ...                   // as they arrive
//
// The request is encoded once. RequestOptions apply as for one peer, and the timeout covers the
// whole call. For a group that follows the members of a cluster, see Node::Group.
//
// Copies share their peers and what is known about them. Handles may be used from any thread, and
// may outlive the manager. Completions run as those of Requester::Request.
#ifndef GRID_GRID_PEER_GROUP_H_
#define GRID_GRID_PEER_GROUP_H_

#include <boost/asio/async_result.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/manager.h"
#include "grid/routing/routing.h"
#include "grid/stats.h"
#include "handlers/blocking_call.h"
#include "handlers/peer_result.h"
#include "handlers/requester.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace grid {

class PeerGroup;
template <typename Req, typename Resp, bool kEach = false>
class QuorumStream;

namespace internal {

class ClusterMajority;
class FanOut;
class PeerSet;
class QuorumUpload;

// Dropping the last copy cancels the upload, unless Finish has been called.
using UploadHandle = std::shared_ptr<QuorumUpload>;

// The peers of a group, and the subroute that calls go to.
struct GroupRoute {
  std::shared_ptr<PeerSet> set;
  std::shared_ptr<const std::string> subroute = {};           // null: none
  std::shared_ptr<const std::vector<std::string>> view = {};  // null: all peers of the set
  std::shared_ptr<const ClusterMajority> majority = {};       // null: that of the peers
  size_t absent = 0;  // of a view: further hosts that count for its majority
};

// Is called with each peer's result of a quorum; may be null.
using RawResultCallback = absl::AnyInvocable<void(RawPeerResult) const>;

template <typename Callback, typename Result>
concept ResultCallbackFor = (std::is_invocable_v<const std::decay_t<Callback>&, Result>);

void StartNextResult(const std::shared_ptr<FanOut>& calls, RawResultCompletion completion);
std::optional<RawPeerResult> NextBlocking(const std::shared_ptr<FanOut>& calls);
void CancelCalls(FanOut& calls);

}  // namespace internal

// When a hedged call asks a second peer.
struct Hedge {
  // After this percentile of the latencies of the latest 256 calls of the handler in this group, 0
  // to 100. Earlier if a gap separates the slow calls from the usual ones, and such hedges succeed.
  // With 0, `delay` always applies.
  double percentile = 95;
  // Applies until 32 latencies are known. 0 to 49 days.
  std::chrono::microseconds delay = std::chrono::milliseconds(10);
};

struct QuorumOptions {
  // What becomes of the other calls once the quorum is reached, or can't be reached any more.
  enum class Rest {
    kFinish,  // they go on until their deadline, as writes should
    kCancel,
  };

  size_t count = 0;  // peers or targets that must succeed; 0: a majority (see also MemberGroup)
  Rest rest = Rest::kFinish;
  // For uploads: a write waits while this many bytes and one more message wait for a target. 0: the
  // largest size of the handler's StreamWindow. With less, a healthy target with a smaller window may look
  // like a straggler.
  size_t max_backlog_bytes = 0;
};

// The result of PeerGroup::Owners. Pass it to View as it is, because a plain vector loses `absent`.
struct KeyOwners : std::vector<std::string> {
  using std::vector<std::string>::operator=;

  size_t absent = 0;  // the further owners that the key would have if all members were up
};

// Sends each request or stream to one peer of a group.
//
// A request that was not sent or was rejected goes to the next peer at once, and each peer is tried
// once. With Retry::maybe_executed, so does a request whose connection was lost. Retry::attempts
// counts such rounds. With wait_for_ready the request waits until any peer is connected. An error
// names the peer that it came from.
//
// A stream skips peers that can't take it, and then stays with its peer. If none can, a stream
// with wait_for_ready awaits the first dial of its first choice, and then any peer. With
// Routing::Hash, client interceptors or `answered_by` it waits for its first choice only, so call
// PeerGroup::WaitConnected first. `answered_by` says which peer a request or stream went to.
//
// Calls try a peer last while it is not connected, and while it fails far more often than the
// others on their subroute (grid/docs/groups.md). With Routing::Hash its keys go to their second
// choice meanwhile. Streams also try it last while their own kind fails there, except with
// Routing::Hash and LocalFirst. For a stream, LeastOutstanding adds the handler's open streams to the calls.
// A peer whose last such stream was cancelled or ended with any error gets at most its usual share.
//
// LocalFirst uses round robin if our node is not in the group. In a client, round robin and the ties of
// LeastOutstanding begin at a random peer. In a view, round robin chooses the peer that the group has
// chosen least recently. A peer that was removed from the manager counts as unavailable.
class AnyPeer final : public Requester, public Streamer {
 public:
  // The same, but an error of the handler also leads to the next peer, as "not found" at one
  // replica should. The call fails with such an error only if every peer has returned one.
  AnyPeer SkippingErrors() const;

  void StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const override;
  absl::StatusOr<Stream> OpenStream(HandlerId handler, BytesView initial,
                                    StreamOptions options) const override;

 protected:
  absl::Status CheckMayBlock() const override;

 private:
  friend class PeerGroup;

  AnyPeer(internal::GroupRoute to, Routing routing, std::optional<Hedge> hedge)
      : to_(std::move(to)), routing_(std::move(routing)), hedge_(hedge) {}
  absl::Status Check() const;

  internal::GroupRoute to_;
  Routing routing_;
  std::optional<Hedge> hedge_;
  bool skips_errors_ = false;
};

// The results of PeerGroup::All. Destroying it cancels the calls that are still in flight.
template <typename Resp>
class PeerResults {
 public:
  PeerResults(PeerResults&&) noexcept = default;
  PeerResults& operator=(PeerResults&&) = delete;
  ~PeerResults() { Cancel(); }

  // Completes with the next result, or with nullopt after the last. Only one Next may be pending.
  // Cancelling it cancels all calls, whose results then follow.
  template <typename Token = asio::use_awaitable_t<>>
  auto Next(Token&& token = Token()) {
    return internal::InitiateChecked<Token, std::optional<PeerResult<Resp>>>(
        [](auto handler, const std::shared_ptr<internal::FanOut>& calls, Decoder decoder) {
          internal::StartNextResult(calls, internal::RawResultCompletion(
                                               internal::Converting(std::move(handler), decoder)));
        },
        token, calls_, decoder_);
  }
  // The same for threads that may block. On any other thread there is one result, without a peer,
  // that has the error of Requester::RequestBlocking.
  std::optional<PeerResult<Resp>> NextBlocking() {
    return decoder_(internal::NextBlocking(calls_));
  }

  // Peers that have not responded get the result kCancelled.
  void Cancel() {
    if (calls_ != nullptr) internal::CancelCalls(*calls_);
  }

 private:
  friend class PeerGroup;

  struct Decoder {
    internal::ReplyDecoder<Resp> reply;

    std::optional<PeerResult<Resp>> operator()(std::optional<internal::RawPeerResult> raw) const {
      if (!raw.has_value()) return std::nullopt;
      return Decode(*raw);
    }
    PeerResult<Resp> Decode(PeerResult<Buffer>& raw) const {
      PeerResult<Resp> result{.peer = std::move(raw.peer), .metadata = std::move(raw.metadata)};
      if (raw.response.ok()) {
        result.response = reply(*std::move(raw.response));
      } else {
        result.response = reply.Explain(raw.response.status());
      }
      return result;
    }
  };

  PeerResults(std::shared_ptr<internal::FanOut> calls, internal::ReplyDecoder<Resp> reply)
      : calls_(std::move(calls)), decoder_{reply} {}

  std::shared_ptr<internal::FanOut> calls_;
  Decoder decoder_;
};

class PeerGroup {
 public:
  template <typename Resp>
  using Responses = absl::StatusOr<std::vector<PeerResponse<Resp>>>;
  template <typename Resp>
  using TargetResponses = absl::StatusOr<std::vector<WithTarget<PeerResponse<Resp>>>>;
  // Accepts a std::vector or an array of PeerRequest<Req>.
  template <typename Req>
  using Requests = std::type_identity_t<std::span<const PeerRequest<Req>>>;

  // A group of `hosts`, which are written as for Manager::AddPeer. Those that are neither peers nor
  // our own node are added as peers. kInvalidArgument: one of them is no host, or occurs twice.
  static absl::StatusOr<PeerGroup> Of(Manager& manager, const std::vector<std::string>& hosts);
  // For the library.
  explicit PeerGroup(internal::GroupRoute to) : to_(std::move(to)) {}

  // Replaces the hosts, as Of sets them; after an error the group is unchanged. Calls in flight go
  // on. A host that leaves the group stays a peer of the manager. A view returns
  // kFailedPrecondition.
  absl::Status SetPeers(const std::vector<std::string>& hosts) const;
  std::vector<std::string> Peers() const;
  PeerGroupStats Stats() const;

  // As Connection::WaitConnected, for any one of the peers. A draining peer counts only once the
  // first dials of the others have ended.
  template <typename Token = asio::use_awaitable_t<>>
  auto WaitConnected(std::chrono::milliseconds timeout, Token&& token = Token()) const {
    return WaitConnected(size_t{1}, timeout, std::forward<Token>(token));
  }
  // The same for a number of the peers, of which our own node may be one. It awaits only the peers that
  // the group has now, and fails at once with kUnavailable if those are too few.
  template <typename Token = asio::use_awaitable_t<>>
  auto WaitConnected(size_t peers, std::chrono::milliseconds timeout,
                     Token&& token = Token()) const {
    return internal::Initiate<Token, absl::Status>(token, &PeerGroup::StartWaitConnected, *this,
                                                   peers, timeout);
  }
  absl::Status WaitConnectedBlocking(size_t peers, std::chrono::milliseconds timeout) const;

  // The same group, whose calls go to a subroute. Parts are joined with "/".
  PeerGroup Subroute(std::string_view path) const;
  // A view of some peers, such as the replicas of one object. Its calls go only to `hosts`, and a
  // majority is that of `hosts`. It shares the group's subroute, knowledge, budgets and Stats, and
  // is cheap enough to make for each call. A host counts as unavailable while it is not in the group.
  // kInvalidArgument: as for Of, or this is a view that lacks one of the hosts.
  absl::StatusOr<PeerGroup> View(const std::vector<std::string>& hosts) const;
  // The view of a key's owners. Its majority also counts the absent ones.
  template <std::same_as<KeyOwners> Hosts>
  absl::StatusOr<PeerGroup> View(const Hosts& owners) const {
    absl::StatusOr<PeerGroup> view = View(static_cast<const std::vector<std::string>&>(owners));
    if (view.ok()) view->to_.absent = owners.absent;
    return view;
  }
  // The first `n` of Peers() for `key`, or all if there are fewer, in the order that Routing::Hash
  // prefers. Load and health play no part. All nodes and releases agree on the result if they have the
  // same canonical names, in any order. A cluster of unknown size is taken to have `n` members.
  // A member that is down is no owner. The owners' view still needs a majority of `n`, or of the cluster's
  // list if that is shorter.
  KeyOwners Owners(std::string_view key, size_t n) const;

  // `routing` must choose one target: RoundRobin, LeastOutstanding, Hash, Random or LocalFirst.
  // Otherwise calls fail with kInvalidArgument. Without a peer they fail with kUnavailable, not
  // sent.
  AnyPeer Any(Routing routing = Routing::RoundRobin()) const;
  // Like Any, but a request that takes too long is also sent to a second peer. The first
  // successful response counts, and the other call is cancelled. An error of the second peer does
  // not end the call while the first may still succeed. A lost connection leads to the next peer,
  // too. So use it only for requests that may be executed twice. Hedges have a budget, like
  // retries: a tenth of the calls plus 10 a second, after a burst of 100.
  // If both peers fail, the call has the error of the first peer's handler.
  //
  // A call whose hedge the budget has refused asks again within a second. It needs no budget to leave a
  // peer that has stopped responding to that handler on that subroute. So successful writes don't hide the
  // hung reads of another handler. This does not cover a peer that still serves some reads, as from a
  // cache.
  AnyPeer Hedged(Hedge hedge = {}, Routing routing = Routing::RoundRobin()) const;

  // Sends the request to every peer. Each peer has one result. Here and in Quorum the metadata of a
  // response is in its result, and RequestOptions::response_metadata and attachment_into are not
  // used. `retry` and `wait_for_ready` apply to each peer separately. Completions without an executor of
  // their own run on the first I/O thread.
  template <typename Req, typename Resp>
  PeerResults<Resp> All(const SingleHandler<Req, Resp>& handler,
                        const std::type_identity_t<Req>& request,
                        const RequestOptions& options = {}) const {
    internal::ScratchBuffer payload;
    const absl::Status encoded = payload.Encode(request);
    return PeerResults<Resp>(StartAll(handler.id(), payload.payload(), encoded, options),
                             handler.decoder());
  }

  // Sends the request to every peer, and completes with the first `quorum.count` successful
  // responses. It fails as soon as too many peers have failed. The error names them, and has their
  // code if all have the same, otherwise kUnavailable. Its delivery class is the worst of all
  // calls: other peers may have executed the request. If one of the counted responses can't be
  // decoded, that is the error. With Rest::kFinish, a peer that fails beside a successful quorum is
  // named in a warning, at most once a minute.
  // A slow peer may fail by its timeout, or by a full output queue. PeerGroupStats::missed counts such
  // peers, also with `on_result`. Cancelled calls cause neither, and kNotFound does so only for an upload.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto Quorum(const SingleHandler<Req, Resp>& handler, const std::type_identity_t<Req>& request,
              QuorumOptions quorum = {}, RequestOptions options = {},
              Token&& token = Token()) const {
    internal::QuorumRequests encoded(std::in_place, request);
    return InitiateQuorum<PeerResponse<Resp>, Token>(handler, std::move(encoded), quorum, nullptr,
                                                     options, token);
  }
  // The same without the warning. Calls `on_result`, void(PeerResult<Resp>) const, exactly once for
  // each peer with its final result: also after the completion, if the call is refused, and when the
  // manager stops. For the peers that decide the quorum, it returns before the completion runs.
  //
  // It runs without locks and never inside this function, usually on the peer's I/O thread. So it
  // must not block, and may run for several peers at once.
  template <typename Req, typename Resp, internal::ResultCallbackFor<PeerResult<Resp>> Callback,
            typename Token = asio::use_awaitable_t<>>
  auto Quorum(const SingleHandler<Req, Resp>& handler, const std::type_identity_t<Req>& request,
              QuorumOptions quorum, Callback&& on_result, RequestOptions options = {},
              Token&& token = Token()) const {
    internal::QuorumRequests encoded(std::in_place, request);
    return InitiateQuorum<PeerResponse<Resp>, Token>(
        handler, std::move(encoded), quorum,
        Decoding<PeerResult<Resp>>(std::forward<Callback>(on_result), handler.decoder()), options,
        token);
  }

  // The same for threads that may block. They fail where Requester::RequestBlocking does, and then
  // call `on_result` on the calling thread.
  template <typename Req, typename Resp>
  Responses<Resp> QuorumBlocking(const SingleHandler<Req, Resp>& handler,
                                 const std::type_identity_t<Req>& request,
                                 QuorumOptions quorum = {},
                                 const RequestOptions& options = {}) const {
    internal::QuorumRequests encoded(std::in_place, request);
    return WaitForQuorum<PeerResponse<Resp>>(handler, std::move(encoded), quorum, nullptr, options);
  }
  template <typename Req, typename Resp, internal::ResultCallbackFor<PeerResult<Resp>> Callback>
  Responses<Resp> QuorumBlocking(const SingleHandler<Req, Resp>& handler,
                                 const std::type_identity_t<Req>& request, QuorumOptions quorum,
                                 Callback on_result, const RequestOptions& options = {}) const {
    internal::QuorumRequests encoded(std::in_place, request);
    return WaitForQuorum<PeerResponse<Resp>>(
        handler, std::move(encoded), quorum,
        Decoding<PeerResult<Resp>>(std::move(on_result), handler.decoder()), options);
  }

  // Like Quorum, but each target gets its own request, such as one shard of an object. A target is a
  // peer and a subroute, so one peer may occur several times. `quorum.count`, the majority and
  // `on_result` refer to targets, and a result has the `index` of its request. The requests are
  // encoded before this returns, and their attachments are not copied.
  //
  // A peer counts as unavailable while it is not in the group. The call fails with
  // kInvalidArgument, and sends nothing, if a target occurs twice, a peer is no host or is outside
  // this view, or a request can't be encoded.
  template <typename Req, typename Resp, typename Token = asio::use_awaitable_t<>>
  auto QuorumEach(const SingleHandler<Req, Resp>& handler, Requests<Req> requests,
                  QuorumOptions quorum = {}, RequestOptions options = {},
                  Token&& token = Token()) const {
    internal::QuorumRequests encoded(requests);
    return InitiateQuorum<WithTarget<PeerResponse<Resp>>, Token>(handler, std::move(encoded),
                                                                 quorum, nullptr, options, token);
  }
  template <typename Req, typename Resp,
            internal::ResultCallbackFor<WithTarget<PeerResult<Resp>>> Callback,
            typename Token = asio::use_awaitable_t<>>
  auto QuorumEach(const SingleHandler<Req, Resp>& handler, Requests<Req> requests,
                  QuorumOptions quorum, Callback&& on_result, RequestOptions options = {},
                  Token&& token = Token()) const {
    internal::QuorumRequests encoded(requests);
    return InitiateQuorum<WithTarget<PeerResponse<Resp>>, Token>(
        handler, std::move(encoded), quorum,
        Decoding<WithTarget<PeerResult<Resp>>>(std::forward<Callback>(on_result),
                                               handler.decoder()),
        options, token);
  }

  // The same for threads that may block; see QuorumBlocking.
  template <typename Req, typename Resp>
  TargetResponses<Resp> QuorumEachBlocking(const SingleHandler<Req, Resp>& handler,
                                           Requests<Req> requests, QuorumOptions quorum = {},
                                           const RequestOptions& options = {}) const {
    internal::QuorumRequests encoded(requests);
    return WaitForQuorum<WithTarget<PeerResponse<Resp>>>(handler, std::move(encoded), quorum,
                                                         nullptr, options);
  }
  template <typename Req, typename Resp,
            internal::ResultCallbackFor<WithTarget<PeerResult<Resp>>> Callback>
  TargetResponses<Resp> QuorumEachBlocking(const SingleHandler<Req, Resp>& handler,
                                           Requests<Req> requests, QuorumOptions quorum,
                                           Callback on_result,
                                           const RequestOptions& options = {}) const {
    internal::QuorumRequests encoded(requests);
    return WaitForQuorum<WithTarget<PeerResponse<Resp>>>(
        handler, std::move(encoded), quorum,
        Decoding<WithTarget<PeerResult<Resp>>>(std::move(on_result), handler.decoder()), options);
  }

  // Opens an upload to every peer, and returns an absl::StatusOr<QuorumStream<Req, Resp>>. Include
  // grid/quorum_stream.h, which has its rules. The options, `on_result` and the warning are as for
  // Quorum; `answered_by` is not used.
  //
  // It does not wait for the peers, so Write and Finish report their failures. It fails at once, not
  // sent, if the payload can't be encoded, `quorum.count` exceeds the peers, or `idle_timeout` is set.
  template <typename Payload, typename Req, typename Resp>
  auto OpenQuorum(const StreamHandler<Payload, Req, Resp>& handler,
                  const std::type_identity_t<Payload>& payload, QuorumOptions quorum = {},
                  const OpenOptions& options = {}) const {
    return OpenUpload<false>(handler, {std::in_place, payload}, quorum, nullptr, options);
  }
  template <typename Payload, typename Req, typename Resp,
            internal::ResultCallbackFor<PeerResult<Resp>> Callback>
  auto OpenQuorum(const StreamHandler<Payload, Req, Resp>& handler,
                  const std::type_identity_t<Payload>& payload, QuorumOptions quorum,
                  Callback on_result, const OpenOptions& options = {}) const {
    return OpenUpload<false>(handler, {std::in_place, payload}, quorum,
                             Decoding<PeerResult<Resp>>(std::move(on_result), DecoderOf(handler)),
                             options);
  }
  // The same with an opening payload and messages of its own for each target, as in QuorumEach. It
  // returns an absl::StatusOr<QuorumStream<Req, Resp, true>>.
  template <typename Payload, typename Req, typename Resp>
  auto OpenQuorumEach(const StreamHandler<Payload, Req, Resp>& handler, Requests<Payload> targets,
                      QuorumOptions quorum = {}, const OpenOptions& options = {}) const {
    return OpenUpload<true>(handler, internal::QuorumRequests(targets), quorum, nullptr, options);
  }
  template <typename Payload, typename Req, typename Resp,
            internal::ResultCallbackFor<WithTarget<PeerResult<Resp>>> Callback>
  auto OpenQuorumEach(const StreamHandler<Payload, Req, Resp>& handler, Requests<Payload> targets,
                      QuorumOptions quorum, Callback on_result,
                      const OpenOptions& options = {}) const {
    return OpenUpload<true>(
        handler, internal::QuorumRequests(targets), quorum,
        Decoding<WithTarget<PeerResult<Resp>>>(std::move(on_result), DecoderOf(handler)), options);
  }

 private:
  template <typename Req, typename Resp, bool kEach>
  friend class QuorumStream;

  template <typename Payload, typename Req, typename Resp>
  static internal::ReplyDecoder<Resp> DecoderOf(const StreamHandler<Payload, Req, Resp>& handler) {
    return {handler.limits(), handler.id().name()};
  }
  template <bool kEach, typename Payload, typename Req, typename Resp>
  auto OpenUpload(const StreamHandler<Payload, Req, Resp>& handler,
                  internal::QuorumRequests requests, QuorumOptions quorum,
                  internal::RawResultCallback on_result, const OpenOptions& options) const {
    using Upload = QuorumStream<Req, Resp, kEach>;
    static_assert(
        requires { sizeof(Upload); }, "include grid/quorum_stream.h to open an upload");
    absl::StatusOr<internal::UploadHandle> opened = StartUpload(
        handler.id(), requests, quorum, /*needs_result=*/!std::is_same_v<Resp, NoPayload>,
        std::move(on_result), handler.RawOptions(options));
    if (!opened.ok()) return absl::StatusOr<Upload>(opened.status());
    return absl::StatusOr<Upload>(Upload(*std::move(opened), DecoderOf(handler)));
  }

  template <typename Response, typename Token, typename Req, typename Resp>
  auto InitiateQuorum(const SingleHandler<Req, Resp>& handler, internal::QuorumRequests requests,
                      QuorumOptions quorum, internal::RawResultCallback on_result,
                      const RequestOptions& options, std::remove_reference_t<Token>& token) const {
    return internal::InitiateChecked<Token, absl::StatusOr<std::vector<Response>>>(
        [](auto completion, const PeerGroup& self, SingleHandler<Req, Resp> called,
           internal::QuorumRequests encoded, QuorumOptions needs,
           internal::RawResultCallback callback, const RequestOptions& opts) {
          const auto decode = [decoder = called.decoder()](internal::RawQuorum raw) {
            return Decoded<Response>(std::move(raw), decoder);
          };
          self.StartQuorum(
              called.id(), encoded, needs, std::move(callback), opts,
              internal::RawQuorumCompletion(internal::Converting(std::move(completion), decode)));
        },
        token, *this, handler, std::move(requests), quorum, std::move(on_result), options);
  }
  template <typename Response, typename Req, typename Resp>
  absl::StatusOr<std::vector<Response>> WaitForQuorum(const SingleHandler<Req, Resp>& handler,
                                                      internal::QuorumRequests requests,
                                                      QuorumOptions quorum,
                                                      internal::RawResultCallback on_result,
                                                      const RequestOptions& options) const {
    if (absl::Status may = CheckMayBlock(requests, on_result); !may.ok()) return may;
    return Decoded<Response>(BlockingCall<internal::RawQuorum>([&](auto completion) {
                               StartQuorum(handler.id(), requests, quorum, std::move(on_result),
                                           options,
                                           internal::RawQuorumCompletion(std::move(completion)));
                             }),
                             handler.decoder());
  }

  template <typename Result, typename Callback, typename Resp>
  static internal::RawResultCallback Decoding(Callback callback,
                                              internal::ReplyDecoder<Resp> reply) {
    internal::WarnIfCoroutine<const Callback, Result>();
    const typename PeerResults<Resp>::Decoder decoder{reply};
    return [callback = std::move(callback), decoder](internal::RawPeerResult raw) {
      WithTarget<PeerResult<Resp>> result{decoder.Decode(raw), std::move(raw.subroute), raw.index};
      callback(static_cast<Result&&>(result));
    };
  }
  template <typename Response, typename Resp>
  static absl::StatusOr<std::vector<Response>> Decoded(
      internal::RawQuorum raw, const internal::ReplyDecoder<Resp>& decoder) {
    if (!raw.ok()) return decoder.Explain(raw.status());
    std::vector<Response> responses;
    responses.reserve(raw->size());
    for (internal::RawPeerResult& result : *raw) {
      absl::StatusOr<Resp> value = decoder(*std::move(result.response));
      if (!value.ok()) return value.status();
      WithTarget<PeerResponse<Resp>> response{
          {std::move(result.peer), *std::move(value), std::move(result.metadata)},
          std::move(result.subroute),
          result.index};
      responses.push_back(static_cast<Response&&>(response));
    }
    return responses;
  }

  // An error is also the result of each peer or target.
  absl::Status CheckMayBlock(internal::QuorumRequests& requests,
                             const internal::RawResultCallback& on_result) const;
  void StartWaitConnected(size_t peers, std::chrono::milliseconds timeout,
                          WriteHandler completion) const;
  std::shared_ptr<internal::FanOut> StartAll(HandlerId handler, PayloadRef payload,
                                             const absl::Status& encoded,
                                             const RequestOptions& options) const;
  void StartQuorum(HandlerId handler, internal::QuorumRequests& requests, QuorumOptions quorum,
                   internal::RawResultCallback on_result, const RequestOptions& options,
                   internal::RawQuorumCompletion completion) const;
  absl::StatusOr<internal::UploadHandle> StartUpload(HandlerId handler,
                                                     internal::QuorumRequests& requests,
                                                     QuorumOptions quorum, bool needs_result,
                                                     internal::RawResultCallback on_result,
                                                     const StreamOptions& options) const;

  internal::GroupRoute to_;
};

}  // namespace grid

#endif  // GRID_GRID_PEER_GROUP_H_
