// SingleHandler: a unary call with a typed request and response. Both ends share one definition:
//
//   struct DiskInfoRequest { std::string drive;  MSGPACK_DEFINE_MAP(drive); };
//   struct DiskInfo { uint64_t total = 0, free = 0;  MSGPACK_DEFINE_MAP(total, free); };
//   inline constexpr grid::SingleHandler<DiskInfoRequest, DiskInfo> kDiskInfo{grid::HandlerId{9},
//                                                                             "disk.info"};
//
//   kDiskInfo.Register(manager, [](const DiskInfoRequest& request, grid::RequestContext&)
//                                   -> absl::StatusOr<DiskInfo> { return Stat(request.drive); });
//
//   absl::StatusOr<DiskInfo> info = co_await kDiskInfo.Call(peer, {.drive = "/d1"});
//
// Any type that has a grid::Codec can be carried: MessagePack by default
// (serialization/messagepack.h), NoPayload for nothing, std::optional<T> where nil is a value,
// WithAttachment<T> for bulk data (serialization/attachment.h).
#ifndef GRID_HANDLERS_SINGLE_HANDLER_H_
#define GRID_HANDLERS_SINGLE_HANDLER_H_

#include <boost/asio/append.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/dispatch.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <concepts>
#include <memory>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "handlers/handler_id.h"
#include "handlers/recycled.h"
#include "handlers/registrar.h"
#include "handlers/requester.h"
#include "handlers/typed.h"

namespace grid {

// A response that the handler keeps and other threads may read at the same time, such as a cached
// listing. It is encoded without a copy, and never recycled.
template <typename T>
using SharedResponse = std::shared_ptr<const T>;

namespace internal {

template <typename Resp>
struct ReplyDecoder {
  DecodeLimits limits;
  std::string_view name;  // of the handler

  absl::Status Explain(absl::Status error) const { return WithHandlerName(std::move(error), name); }

  absl::StatusOr<Resp> operator()(BytesView reply, BufferPool&) const {
    Resp value{};
    const absl::Status decoded = Decode(reply, value, limits);
    if (!decoded.ok()) return Undecodable(decoded);
    return value;
  }
  absl::StatusOr<Resp> operator()(Buffer reply) const {
    Resp value{};
    const absl::Status decoded = DecodeOwned(std::move(reply), value, limits);
    if (!decoded.ok()) return Undecodable(decoded);
    return value;
  }
  absl::Status Undecodable(const absl::Status& why) const {
    return Explain(WithDelivery(PayloadError("reply", why), Delivery::kExecuted));
  }
};

}  // namespace internal

template <typename Req, typename Resp>
class SingleHandler {
 public:
  static_assert(Encodable<Req> && Encodable<Resp>,
                "each type of message needs a default constructor and a grid::Codec; for void use "
                "grid::NoPayload");

  // `limits` apply to what either end decodes.
  constexpr explicit SingleHandler(HandlerId id, DecodeLimits limits = {})
      : id_(id), limits_(limits) {}
  // With a name for errors, logs, metrics and tools; see HandlerId::Named.
  template <std::convertible_to<std::string_view> Name>
  constexpr SingleHandler(HandlerId id, const Name& name, DecodeLimits limits = {})
      : SingleHandler(id.Named(name), limits) {}
  template <std::same_as<std::string> Temporary>
  SingleHandler(HandlerId id, Temporary&& name, DecodeLimits limits = {}) = delete;

  constexpr HandlerId id() const { return id_; }
  constexpr const DecodeLimits& limits() const { return limits_; }

  // Serves the handler with `function`, one of
  //
  //   absl::StatusOr<Resp>                 (const Req&, RequestContext&)
  //   absl::StatusOr<SharedResponse<Resp>> (const Req&, RequestContext&)
  //   absl::Status                         (const Req&, Resp& response, RequestContext&)
  //
  // or the same as a coroutine, returning asio::awaitable of it. The first two may leave out the
  // context. A function that can't fail may return a plain Resp. The third fills a response that is
  // recycled between calls; it is empty at first. With NoPayload as Resp a function may return
  // absl::Status. Plain functions run where `options` say, coroutines on the I/O thread. The
  // request is valid until the function has returned.
  //
  // If a request can't be decoded, the caller gets an error that names the field, and `function` is
  // not called. Register fails with the errors of Registrar::RegisterSingle.
  template <typename Function>
  absl::Status Register(Registrar& registrar, Function function,
                        RegisterOptions options = {}) const {
    using Result =
        decltype(Invoke(std::as_const(function), std::declval<Req&>(),
                        std::declval<Filled<Function>&>(), std::declval<RequestContext&>()));
    SingleSpec spec = SpecOf(std::move(options));
    if constexpr (std::is_void_v<internal::Awaited<Result>>) {
      static_assert(internal::kAlwaysFalse<Result>,
                    "a handler can't return void: return its response, or absl::Status if that is "
                    "NoPayload or is filled");
      return {};
    } else if constexpr (internal::kIsAwaitable<Result>) {
      return registrar.RegisterSingle(
          std::move(spec),
          SingleCoroutine([function = std::move(function), limits = limits_](
                              Buffer payload,
                              RequestContext& context) -> asio::awaitable<absl::StatusOr<Buffer>> {
            Recycled<Req> request;
            Recycled<Filled<Function>> response;
            request.Saw(payload.size());
            const absl::Status decoded =
                internal::DecodeOwned(std::move(payload), *request, limits);
            if (!decoded.ok()) co_return internal::PayloadError("request", decoded);
            Result running = Invoke(function, *request, *response, context);
            const internal::Awaited<Result> result = co_await std::move(running);
            co_return Answer(result, response, context);
          }));
    } else {
      return registrar.RegisterSingle(
          std::move(spec),
          SingleFunction([function = std::move(function), limits = limits_](
                             BytesView payload, RequestContext& context) -> absl::StatusOr<Buffer> {
            Recycled<Req> request;
            Recycled<Filled<Function>> response;
            request.Saw(payload.size());
            absl::Status decoded = internal::DecodeInPlace(payload, *request, limits);
            if (context.has_attachment()) [[unlikely]] {
              decoded.Update(internal::SetAttachment(context.attachment(), *request));
            }
            if (!decoded.ok()) return internal::PayloadError("request", decoded);
            const Result result = Invoke(function, *request, *response, context);
            return Answer(result, response, context);
          }));
    }
  }

  // Responds to one request, once, from any thread: reply(response), or reply(status) with an error.
  // The response is encoded on that thread. Move-only. Dropping it unused fails the call with kInternal.
  // A second response has no effect. Responding or dropping waits for running callbacks of OnCancel and
  // OnDrain, so hold no mutex that they take.
  class Reply {
   public:
    Reply() = default;
    explicit operator bool() const { return static_cast<bool>(reply_); }
    void operator()(const Resp& response) {
      if (reply_) reply_(EncodeReply(response, *context_));  // otherwise the context is gone
    }
    // OK is a response only if Resp is NoPayload.
    template <typename Result>
    requires(std::same_as<Result, absl::Status> || std::same_as<Result, absl::StatusOr<Resp>>) void
    operator()(const Result& result) {
      if constexpr (std::is_same_v<Result, absl::StatusOr<Resp>>) {
        result.ok() ? (*this)(*result) : reply_(result.status());
      } else if (result.ok() && std::is_same_v<Resp, NoPayload>) {
        reply_(Buffer());
      } else {
        reply_(result.ok() ? absl::InternalError("the handler gave no response") : result);
      }
    }

   private:
    friend SingleHandler;
    Reply(SingleReply reply, RequestContext& context)
        : reply_(std::move(reply)), context_(&context) {}

    SingleReply reply_;
    RequestContext* context_ = nullptr;
  };

  // Serves the handler with a function that responds at once or later:
  //
  //   void (Req, RequestContext&, Reply)
  //
  // It runs on the I/O thread and must not block. It owns the request, and the context is valid until
  // it has responded. A call that waits holds no thread. Errors are as for Register.
  template <typename Function>
  absl::Status RegisterStarter(Registrar& registrar, Function function,
                               RegisterOptions options = {}) const {
    return registrar.RegisterSingle(
        SpecOf(std::move(options)),
        SingleStarter([function = std::move(function), limits = limits_](
                          Buffer payload, RequestContext& context, SingleReply reply) {
          Req request{};
          const absl::Status decoded = internal::DecodeOwned(std::move(payload), request, limits);
          if (!decoded.ok()) return reply(internal::PayloadError("request", decoded));
          constexpr bool kFits = std::is_invocable_v<const Function&, Req, RequestContext&, Reply>;
          static_assert(kFits,
                        "the function of RegisterStarter takes (Req, RequestContext&, Reply), with "
                        "the types of this SingleHandler, and can be called when const");
          if constexpr (kFits) {
            internal::WarnIfCoroutine<const Function, Req, RequestContext&, Reply>();
            internal::WarnIfReturnsStatus<const Function, Req, RequestContext&, Reply>();
            (void)function(std::move(request), context, Reply(std::move(reply), context));
          }
        }));
  }

  // Calls the handler over `to`, a Connection or a Subroute, and completes with the response.
  // `request` is encoded before Call returns. If `to` is a temporary, the call keeps it. Otherwise
  // `to` must live until the call is awaited.
  //
  // Errors: those of Requester::Request, and
  //   kInvalidArgument, not sent  the request can't be encoded; may complete inside Call
  //   kInvalidArgument, executed  the response can't be decoded; names the field
  template <typename To, typename Token = asio::use_awaitable_t<>>
  auto Call(To&& to, const Req& request, RequestOptions options = {},
            Token&& token = Token()) const {
    static_assert(std::is_base_of_v<Requester, std::decay_t<To>>,
                  "called over a Connection, a Subroute or another Requester");
    internal::ScratchBuffer payload;
    absl::Status encoded = payload.Encode(request);
    return internal::InitiateChecked<Token, absl::StatusOr<Resp>>(
        [](auto handler, SingleHandler self, auto target, internal::ScratchBuffer bytes,
           const absl::Status& status, const RequestOptions& opts) {
          self.Start(target, bytes.payload(), status, opts, std::move(handler));
        },
        token, *this, internal::HoldTarget(std::forward<To>(to)), std::move(payload),
        std::move(encoded), options);
  }

  // The same for threads that may block: waits for the response and returns it. Fails where
  // Requester::RequestBlocking does.
  absl::StatusOr<Resp> CallBlocking(const Requester& to, const Req& request,
                                    const RequestOptions& options = {}) const {
    internal::ScratchBuffer payload;
    if (const absl::Status encoded = payload.Encode(request); !encoded.ok()) {
      return decoder().Explain(NotSent(internal::PayloadError("request", encoded)));
    }
    absl::StatusOr<Buffer> reply = to.RequestBlocking(id_, payload.payload(), options);
    if (!reply.ok()) return decoder().Explain(reply.status());
    return decoder()(*std::move(reply));
  }

  // For the library: turns the bytes of a response, or an error, into the caller's result.
  internal::ReplyDecoder<Resp> decoder() const { return {limits_, id_.name()}; }

 private:
  SingleSpec SpecOf(RegisterOptions options) const {
    return {.id = id_,
            .subroute = std::move(options.subroute),
            .run_on = options.run_on,
            .priority = options.priority,
            .compression = options.compression,
            .subroutes = std::move(options.subroutes),
            .types = internal::TypesOf<Req, NoPayload, Resp>(),
            .limits = options.limits};
  }

  template <typename Function>
  static constexpr bool kFills = std::is_invocable_v<const Function&, Req&, Resp&, RequestContext&>;

  // The type of the response that `function` fills; NoPayload if it returns its own.
  template <typename Function>
  using Filled = std::conditional_t<kFills<Function>, Resp, NoPayload>;

  // Calls `function` with the arguments that it takes.
  template <typename Function>
  static auto Invoke(const Function& function, Req& request, Filled<Function>& response,
                     RequestContext& context) {
    if constexpr (kFills<Function>) {
      return function(request, response, context);
    } else if constexpr (std::is_invocable_v<const Function&, Req&, RequestContext&>) {
      return function(request, context);
    } else if constexpr (std::is_invocable_v<const Function&, Req&>) {
      return function(request);
    } else {
      static_assert(internal::kAlwaysFalse<Function>,
                    "a handler takes (const Req&), (const Req&, RequestContext&) or "
                    "(const Req&, Resp&, RequestContext&), with the types of this SingleHandler, "
                    "and can be called when const");
    }
  }

  // Encodes the response that a handler returned or filled.
  template <typename Result, typename Response>
  static absl::StatusOr<Buffer> Answer(const Result& result, Recycled<Response>& response,
                                       RequestContext& context) {
    if constexpr (std::is_same_v<Result, absl::Status>) {
      static_assert(std::is_same_v<Response, Resp>,
                    "a handler that returns absl::Status fills a Resp&, or there is NoPayload");
      if (!result.ok()) return result;
      absl::StatusOr<Buffer> payload = EncodeReply(*response, context);
      if (payload.ok()) response.Saw(payload->size());
      return payload;
    } else if constexpr (std::is_same_v<Result, Resp>) {
      return EncodeReply(result, context);
    } else if constexpr (std::is_same_v<Result, absl::StatusOr<Resp>>) {
      if (!result.ok()) return result.status();
      return EncodeReply(*result, context);
    } else if constexpr (std::is_same_v<Result, absl::StatusOr<SharedResponse<Resp>>>) {
      if (!result.ok()) return result.status();
      if (*result == nullptr) return absl::InternalError("the handler gave no response");
      return EncodeReply(**result, context);
    } else {
      static_assert(internal::kAlwaysFalse<Result>,
                    "a handler returns Resp, absl::StatusOr<Resp>, "
                    "absl::StatusOr<SharedResponse<Resp>> or absl::Status, with the Resp of this "
                    "SingleHandler");
    }
  }

  static absl::StatusOr<Buffer> EncodeReply(const Resp& response, RequestContext& context) {
    if constexpr (std::is_same_v<Resp, NoPayload>) {
      return Buffer();
    } else {
      Buffer payload = context.NewBuffer(SizeHint(response));
      absl::Status encoded = Encode(response, payload);
      if (!encoded.ok()) return internal::PayloadError("reply", encoded);
      return payload;
    }
  }

  template <typename Handler>
  void Start(const Requester& to, PayloadRef payload, const absl::Status& encoded,
             const RequestOptions& options, Handler&& handler) const {
    if (!encoded.ok()) {
      asio::dispatch(asio::append(std::forward<Handler>(handler),
                                  absl::StatusOr<Resp>(decoder().Explain(
                                      NotSent(internal::PayloadError("request", encoded))))));
      return;
    }
    to.StartRequest(id_, payload, options, ReplyHandler(std::forward<Handler>(handler), decoder()));
  }

  HandlerId id_;
  DecodeLimits limits_;
};

}  // namespace grid

#endif  // GRID_HANDLERS_SINGLE_HANDLER_H_
