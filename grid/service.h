// Method: a request and its answer, for handlers and for actors alike; and what protoc-gen-grid
// builds interfaces of.
//
//   inline constexpr grid::Method<Item, Total> kAdd{grid::HandlerId{300}, "shop.Cart.Add"};
//
//   kAdd.Register(manager, function);                          // a SingleHandler
//   co_await kAdd.Call(connection, item);
//
//   On(kAdd, function);                                        // a MessageType, in an actor
//   co_await node.To("shop/cart/4711").Call(kAdd, item);
//
// From a .proto file with a service, protoc-gen-grid writes such definitions and classes for both
// ends; grid/docs/interfaces.md shows how. For a service Stock with a method Take, StockRpc contains:
//
//   Service, CoroutineService  Base classes with a virtual function for each method. It returns a Status,
//                              or an awaitable of one. Unless overridden, it returns kUnimplemented.
//   Register                   Registers all methods. Its RegisterOptions apply to each.
//   Client                     Has Take, with a completion token, and TakeBlocking.
//   ClientTo<T>                The same for a Subroute, or for the AnyPeer of a group.
//   Actor, CoroutineActor,     The base classes and the client for actors. They exist only if no method
//   ActorClient                of the service streams.
//   Messages()                 The message types of such actors, for Node::Host.
//   kTake                      The definition that both ends share: a Method or a StreamHandler.
//
// Without a Node or actors, grid::rpc is enough to link. Options, errors and retries are those of handlers.
//
// For a streaming method M, the client takes OpenOptions last, and returns a StatusOr of its stream:
//
//   rpc M(Req) returns (stream Resp)
//     server: M(const Req&, TypedStream<Resp, NoPayload>&, RequestContext&)
//     client: M(request) gives a TypedStream<NoPayload, Resp>
//   rpc M(stream Req) returns (Resp)
//     server: M(TypedStream<NoPayload, Req>&, Resp&, RequestContext&)
//     client: M() gives a TypedStream<Req, Resp>. Call CloseSend, and then read the one response.
//   rpc M(stream Req) returns (stream Resp)
//     server: M(TypedStream<Resp, Req>&, RequestContext&)
//     client: M() gives a TypedStream<Req, Resp>
//
// Every legal method name compiles. A C++ keyword, `defined`, `typeof` or a name of the generated code gets
// a trailing underscore, as in `delete_`. A name that the compiler reserves, such as `__LINE__`, gets the
// prefix `rpc`. A name that is also a macro, such as EINVAL, stays: #undef the macro where you use it.
#ifndef GRID_GRID_SERVICE_H_
#define GRID_GRID_SERVICE_H_

#include <boost/asio/awaitable.hpp>
#include <memory>
#include <stdexcept>
#include <string_view>
#include <type_traits>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor.h"
#include "grid/actor/message_type.h"
#include "grid/actor/recipients.h"
#include "grid/connection.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace grid {

template <typename Req, typename Resp>
class Method : public SingleHandler<Req, Resp>, public MessageType<Req, Resp> {
 public:
  // `name`: as that of a MessageType. The limits apply to what either end decodes.
  constexpr Method(HandlerId id, std::string_view name, DecodeLimits decode_limits = {})
      : SingleHandler<Req, Resp>(id, name, decode_limits),
        MessageType<Req, Resp>(name, decode_limits) {}

  using SingleHandler<Req, Resp>::limits;
};

// For the files that protoc-gen-grid writes. Users keep those files, so this interface is stable.
namespace generated {

// kUnimplemented, for a method that the server does not override.
absl::Status Unimplemented(std::string_view method);
asio::awaitable<absl::Status> UnimplementedCoroutine(std::string_view method);

// Result: absl::Status or asio::awaitable<absl::Status>.
template <typename Result>
Result NotOverridden(std::string_view method) {
  if constexpr (std::is_same_v<Result, absl::Status>) {
    return Unimplemented(method);
  } else {
    return UnimplementedCoroutine(method);
  }
}

// `status` of registering `method`, with its name, and with what to do if its id is taken.
absl::Status RegistrationError(std::string_view method, const absl::Status& status);

// Registers the methods of a Service, one by one. The handlers keep the service.
template <typename Service>
class Registration {
 public:
  Registration(Registrar& registrar, std::shared_ptr<Service> service, RegisterOptions options)
      : registrar_(registrar), service_(std::move(service)), options_(std::move(options)) {}

  // The first error, with the name of its method.
  const absl::Status& status() const { return status_; }

  template <typename Req, typename Resp, typename Result>
  void Add(const Method<Req, Resp>& method,
           Result (Service::*function)(const Req&, Resp&, RequestContext&)) {
    Note(method.name(), method.Register(
                            registrar_,
                            [service = service_, function](const Req& request, Resp& response,
                                                           RequestContext& context) {
                              return (Checked(service).*function)(request, response, context);
                            },
                            options_));
  }

  // The handler sends a stream.
  template <typename Payload, typename Resp, typename Result>
  void Add(std::string_view name, const StreamHandler<Payload, NoPayload, Resp>& method,
           Result (Service::*function)(const Payload&, TypedStream<Resp, NoPayload>&,
                                       RequestContext&)) {
    Note(name, method.Register(
                   registrar_,
                   [service = service_, function](const Payload& request,
                                                  TypedStream<Resp, NoPayload>& stream,
                                                  RequestContext& context) {
                     return (Checked(service).*function)(request, stream, context);
                   },
                   options_));
  }

  // The caller sends a stream, and gets one answer.
  template <typename Req, typename Resp, typename Result>
  void Add(std::string_view name, const StreamHandler<NoPayload, Req, Resp>& method,
           Result (Service::*function)(TypedStream<NoPayload, Req>&, Resp&, RequestContext&)) {
    Note(name, method.Register(
                   registrar_,
                   [service = service_, function](TypedStream<Resp, Req>& stream,
                                                  RequestContext& context) {
                     return Answer(Checked(service), function, stream, context);
                   },
                   options_));
  }

  // Both send.
  template <typename Req, typename Resp, typename Result>
  void Add(std::string_view name, const StreamHandler<NoPayload, Req, Resp>& method,
           Result (Service::*function)(TypedStream<Resp, Req>&, RequestContext&)) {
    Note(name, method.Register(
                   registrar_,
                   [service = service_, function](TypedStream<Resp, Req>& stream,
                                                  RequestContext& context) {
                     return (Checked(service).*function)(stream, context);
                   },
                   options_));
  }

 private:
  template <typename Req, typename Resp>
  using Answering = absl::Status (Service::*)(TypedStream<NoPayload, Req>&, Resp&, RequestContext&);
  template <typename Req, typename Resp>
  using AnsweringCoroutine = asio::awaitable<absl::Status> (Service::*)(
      TypedStream<NoPayload, Req>&, Resp&, RequestContext&);

  template <typename Req, typename Resp>
  static absl::Status Answer(Service& service, Answering<Req, Resp> function,
                             TypedStream<Resp, Req>& stream, RequestContext& context) {
    TypedStream<NoPayload, Req> requests(&stream.raw());
    Resp response;
    const absl::Status status = (service.*function)(requests, response, context);
    return status.ok() ? stream.WriteBlocking(response) : status;
  }
  template <typename Req, typename Resp>
  static asio::awaitable<absl::Status> Answer(Service& service,
                                              AnsweringCoroutine<Req, Resp> function,
                                              TypedStream<Resp, Req>& stream,
                                              RequestContext& context) {
    TypedStream<NoPayload, Req> requests(&stream.raw());
    Resp response;
    asio::awaitable<absl::Status> running = (service.*function)(requests, response, context);
    const absl::Status status = co_await std::move(running);
    if (!status.ok()) co_return status;
    co_return co_await stream.Write(response);
  }

  static Service& Checked(const std::shared_ptr<Service>& service) {
    if (service == nullptr)
      throw std::invalid_argument("Register got a null pointer as the service");
    return *service;
  }
  void Note(std::string_view method, const absl::Status& registered) {
    if (!registered.ok()) status_.Update(RegistrationError(method, registered));
  }

  Registrar& registrar_;
  std::shared_ptr<Service> service_;
  RegisterOptions options_;
  absl::Status status_;
};

// An actor with a virtual function for each method.
class ServiceActor : public Actor {
 protected:
  template <typename Self, typename Req, typename Resp>
  void Serve(const Method<Req, Resp>& method,
             absl::Status (Self::*function)(const Req&, Resp&, ActorContext&)) {
    On(method,
       [self = static_cast<Self*>(this), function](const Req& request,
                                                   ActorContext& context) -> absl::StatusOr<Resp> {
         Resp response;
         absl::Status status = (self->*function)(request, response, context);
         if (!status.ok()) return status;
         return response;
       });
  }
  template <typename Self, typename Req, typename Resp>
  void Serve(const Method<Req, Resp>& method,
             asio::awaitable<absl::Status> (Self::*function)(const Req&, Resp&, ActorContext&)) {
    On(method,
       [self = static_cast<Self*>(this), function](
           const Req& request, ActorContext& context) -> asio::awaitable<absl::StatusOr<Resp>> {
         Resp response;
         asio::awaitable<absl::Status> running = (self->*function)(request, response, context);
         absl::Status status = co_await std::move(running);
         if (!status.ok()) co_return status;
         co_return response;
       });
  }
};

}  // namespace generated
}  // namespace grid

#endif  // GRID_GRID_SERVICE_H_
