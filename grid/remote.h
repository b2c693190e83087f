// Serve and Remote: the public pure virtual functions of a class as handlers, and calls to them.
//
//   struct Disk {
//     virtual ~Disk() = default;
//     virtual absl::StatusOr<Info> Stat(const std::string& path) = 0;
//   };
//
//   grid::Serve<Disk>(server, std::make_shared<LocalDisk>());
//
//   const grid::Remote<Disk> disk(client.Connection(host));
//   absl::StatusOr<Info> info = co_await disk.Stat("/d1");
//   info = disk.Stat.Blocking("/d1", {.timeout = std::chrono::seconds(2)});
//
// Each function is a SingleHandler with the name "Class.Function", whose request is a map of the parameters
// by name. grid/docs/interfaces.md has the rules. It needs C++26's reflection. Any thread.
// clang-format Language: Cpp
#ifndef GRID_GRID_REMOTE_H_
#define GRID_GRID_REMOTE_H_

#ifndef __cpp_impl_reflection
#error "grid/remote.h needs reflection: link grid::reflection, or use -std=c++26 -freflection"
#else

#include <algorithm>
#include <concepts>
#include <memory>
#include <meta>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "grid/connection.h"
#include "handlers/internal/reflected_method.h"
#include "handlers/single_handler.h"

namespace grid::internal {
// A completion token that awaits only the status of a result, without the cost of a second coroutine.
struct AwaitStatus {};
}  // namespace grid::internal

template <typename Result>
struct boost::asio::async_result<grid::internal::AwaitStatus, void(Result)> {
  static auto initiate(auto start, grid::internal::AwaitStatus, auto&&... arguments) {
    const auto wrap = [start](auto handler, auto&&... given) {
      const auto call = [](auto&& to, Result result) { std::move(to)(std::move(result).status()); };
      start(grid::internal::WrappedHandler{std::move(handler), call}, std::move(given)...);
    };
    return async_initiate<const use_awaitable_t<>&, void(absl::Status)>(wrap, use_awaitable,
                                                                        std::move(arguments)...);
  }
};

namespace grid {
namespace internal {

// Lets a call that is awaited later keep the target of its Remote.
class SharedRequester final : public Requester {
 public:
  explicit SharedRequester(std::shared_ptr<const Requester> to) : to_(std::move(to)) {}
  void StartRequest(HandlerId handler, PayloadRef payload, const RequestOptions& options,
                    ReplyHandler completion) const override {
    to_->StartRequest(handler, payload, options, std::move(completion));
  }

 private:
  std::shared_ptr<const Requester> to_;
};

// One member of a Remote.
template <std::meta::info kFunction, typename... Argument>
class RemoteMethod {
 public:
  // Implicit, so that an aggregate of them can be initialised.
  RemoteMethod(std::shared_ptr<const Requester> to) : to_(std::move(to)) {}

  // As SingleHandler::Call with an awaitable. The arguments are encoded before it returns.
  auto operator()(const Argument&... arguments, RequestOptions options = {}) const {
    using Token = std::conditional_t<kReturnsStatus, AwaitStatus, asio::use_awaitable_t<>>;
    return Handler(Of::kId).Call(SharedRequester(to_), {{std::addressof(arguments)...}},
                                 std::move(options), Token());
  }
  // As SingleHandler::CallBlocking.
  auto Blocking(const Argument&... arguments, const RequestOptions& options = {}) const {
    auto result = Handler(Of::kId).CallBlocking(*to_, {{std::addressof(arguments)...}}, options);
    if constexpr (kReturnsStatus) {
      return std::move(result).status();
    } else {
      return result;
    }
  }

 private:
  using Of = ReflectedMethod<kFunction>;
  using Handler =
      SingleHandler<SentArguments<typename Of::Request, Argument...>, typename Of::Response>;
  static constexpr bool kReturnsStatus = std::is_same_v<Awaited<typename Of::Result>, absl::Status>;

  std::shared_ptr<const Requester> to_;
};

consteval bool HasSameSignature(std::meta::info a, std::meta::info b) {
  return has_identifier(a) && has_identifier(b) && identifier_of(a) == identifier_of(b) &&
         is_const(a) == is_const(b) &&
         std::ranges::equal(parameters_of(a), parameters_of(b), {}, std::meta::type_of,
                            std::meta::type_of);
}

// Adds the virtual functions of `type` and of its public bases, each as it is last overridden.
consteval void AddVirtualFunctions(std::meta::info type, std::vector<std::meta::info>& functions) {
  for (const auto member : members_of(type, kAnyAccess)) {
    if (!is_function(member) || !is_virtual(member) || is_destructor(member)) continue;
    const auto same = std::ranges::find_if(
        functions, [=](auto other) { return HasSameSignature(member, other); });
    if (same == functions.end()) {
      functions.push_back(member);
    } else if (is_base_of_type(parent_of(*same), type)) {
      *same = member;
    }
  }
  for (const auto base : bases_of(type, std::meta::access_context::unprivileged()))
    AddVirtualFunctions(type_of(base), functions);
}

consteval std::vector<std::meta::info> MethodsOf(std::meta::info interface) {
  std::vector<std::meta::info> methods;
  AddVirtualFunctions(interface, methods);
  std::erase_if(methods, [](auto one) { return !is_pure_virtual(one) || !is_public(one); });
  return methods;
}

// ReflectedMethod reports the mistakes within a method.
consteval std::string MistakeInInterface(std::meta::info interface) {
  std::vector<std::string_view> names;
  for (const auto method : MethodsOf(interface)) {
    if (!has_identifier(method)) return MistakeInMethod(method);
    const std::string_view name = identifier_of(method);
    if (std::ranges::contains(names, name))
      return "'" + std::string(name) + "' in " + Quoted(interface) +
             " is overloaded: give each function its own name";
    names.push_back(name);
  }
  if (!names.empty()) return "";
  return Quoted(interface) + " has no public pure virtual function: name the interface itself";
}

template <typename Interface>
struct MethodsIn {
  static constexpr std::string_view kMistake =
      std::define_static_string(MistakeInInterface(^^Interface));
  static_assert(kMistake.empty(), kMistake);
  // Have no methods after a mistake, so that it causes no further errors.
  static constexpr auto kAll = std::define_static_array(
      kMistake.empty() ? MethodsOf(^^Interface) : std::vector<std::meta::info>());
};

template <typename Interface>
struct RemoteMethods {
  struct Members;
  consteval {
    std::vector<std::meta::info> members;
    for (const auto method : MethodsIn<Interface>::kAll) {
      std::vector<std::meta::info> arguments = {std::meta::reflect_constant(method)};
      for (const auto parameter : SentParametersOf(method))
        arguments.push_back(remove_cvref(type_of(parameter)));
      members.push_back(
          data_member_spec(substitute(^^RemoteMethod, arguments), {.name = identifier_of(method)}));
    }
    define_aggregate(^^Members, members);
  }

  static Members Make([[maybe_unused]] const std::shared_ptr<const Requester>& to) {
    constexpr size_t kCount = MethodsIn<Interface>::kAll.size();
    return [&]<size_t... kIndex>(std::index_sequence<kIndex...>) {
      return Members{{(void(kIndex), to)}...};
    }(std::make_index_sequence<kCount>());
  }
};

// Returns the equal value that MethodsOf has, because GCC 16 confuses the templates of the two.
consteval std::meta::info AsListed(std::meta::info function) {
  const std::vector<std::meta::info> members = members_of(parent_of(function), kAnyAccess);
  return *std::ranges::find(members, function);
}

// Moves the decoded parameters into the function.
template <std::meta::info kFunction, typename Interface>
struct Invoker {
  auto operator()([[maybe_unused]] typename ReflectedMethod<kFunction>::Request& request,
                  [[maybe_unused]] RequestContext& context) const {
    auto& [... arguments] = request;
    if constexpr (parameters_of(kFunction).size() > sizeof...(arguments)) {
      return (*service).[:kFunction:](std::move(arguments)..., context);
    } else {
      return (*service).[:kFunction:](std::move(arguments)...);
    }
  }

  std::shared_ptr<Interface> service;
};

}  // namespace internal

// The ordinary definition of a method, as in kMethod<^^Disk::Stat>, for quorums, hedging and completion
// tokens. Its request is a struct of the function's parameters.
template <std::meta::info kFunction,
          typename Of = internal::ReflectedMethod<internal::AsListed(kFunction)>>
inline constexpr typename Of::Handler kMethod{Of::kId};

// Serves each method of Interface with `service`, which the handlers keep. Its functions run concurrently,
// as those of SingleHandler::Register do. Stops at the first error of that function.
template <typename Interface>
absl::Status Serve(Registrar& registrar, std::type_identity_t<std::shared_ptr<Interface>> service,
                   const RegisterOptions& options = {}) {
  if (service == nullptr) return absl::InvalidArgumentError("Serve: the service is null");
  absl::Status status;
  template for (constexpr std::meta::info method : internal::MethodsIn<Interface>::kAll) {
    using Of = internal::ReflectedMethod<method>;
    const typename Of::Handler handler(Of::kId);
    if constexpr (Of::kMistake.empty()) {
      const internal::Invoker<method, Interface> invoker{service};
      if (status.ok()) status = handler.Register(registrar, invoker, options);
    }
  }
  return status;
}

// Has one member for each method of Interface, with the function's name. Call it for an awaitable, or call
// its Blocking. Both take the function's arguments and then RequestOptions. The result is a Status where
// the function returns one, and otherwise a StatusOr. Copies share their target.
template <typename Interface>
struct Remote : internal::RemoteMethods<Interface>::Members {
  // `to` is a Connection, a Subroute, an AnyPeer or another Requester.
  template <std::derived_from<Requester> To>
  explicit Remote(To to)
      : internal::RemoteMethods<Interface>::Members(
            internal::RemoteMethods<Interface>::Make(std::make_shared<const To>(std::move(to)))) {}
};

}  // namespace grid

#endif  // __cpp_impl_reflection
#endif  // GRID_GRID_REMOTE_H_
