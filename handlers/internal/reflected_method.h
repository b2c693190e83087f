// ReflectedMethod: the name, the request and the response of a member function, as a SingleHandler has them.
// It needs C++26's reflection. Internal to grid/remote.h.
// clang-format Language: Cpp
#ifndef GRID_HANDLERS_INTERNAL_REFLECTED_METHOD_H_
#define GRID_HANDLERS_INTERNAL_REFLECTED_METHOD_H_

#include <array>
#include <meta>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <vector>

#include "handlers/single_handler.h"
#include "serialization/internal/reflected_fields.h"

namespace grid {
namespace internal {

// The type in which a parameter arrives.
template <typename T>
struct Owning : std::type_identity<T> {};
template <>
struct Owning<std::string_view> : std::type_identity<std::string> {};
template <typename T>
struct Owning<std::span<const T>> : std::type_identity<std::vector<T>> {};
template <typename T, size_t kSize>
struct Owning<std::span<const T, kSize>> : std::type_identity<std::array<T, kSize>> {};
template <typename T>
using Received = typename Owning<std::remove_cvref_t<T>>::type;

template <typename T>
struct ResponseIn : std::type_identity<T> {};
template <>
struct ResponseIn<absl::Status> : std::type_identity<NoPayload> {};
template <typename T>
struct ResponseIn<absl::StatusOr<T>> : std::type_identity<T> {};
template <typename T>
struct ResponseIn<absl::StatusOr<SharedResponse<T>>> : std::type_identity<T> {};
template <typename Result>
using ResponseOf = typename ResponseIn<Awaited<Result>>::type;

// Any other class may have a Codec of its own.
template <typename T>
inline constexpr bool kMayBeReturned =
    kWhollySendable<T> || (std::is_class_v<T> && std::is_void_v<typename PartsOf<T>::type>);

template <typename T>
inline constexpr bool kIsOptional = false;
template <typename T>
inline constexpr bool kIsOptional<std::optional<T>> = true;

// The parameters without a last RequestContext&, which is the server's.
consteval std::vector<std::meta::info> SentParametersOf(std::meta::info function) {
  std::vector<std::meta::info> all = parameters_of(function);
  if (!all.empty() && remove_cvref(type_of(all.back())) == ^^RequestContext) all.pop_back();
  return all;
}

// The type that an alias template gives for `type`.
consteval std::meta::info Applied(std::meta::info alias, std::meta::info type) {
  return dealias(substitute(alias, {type}));
}

// The first reason why `function` can't be served; empty if it can.
consteval std::string MistakeInMethod(std::meta::info function) {
  if (!has_identifier(function)) return Quoted(function) + " can't be served: give it a plain name";
  const std::string of =
      " of '" + std::string(identifier_of(function)) + "' in " + Quoted(parent_of(function));
  for (const auto parameter : SentParametersOf(function)) {
    if (!has_identifier(parameter))
      return "a parameter" + of + " needs a name, by which it is sent";
    const std::string name = "the parameter '" + std::string(identifier_of(parameter)) + "'" + of;
    const auto type = type_of(parameter);
    const bool is_output = is_lvalue_reference_type(type) && !is_const_type(remove_reference(type));
    const std::string why =
        is_output ? "is a reference to non-const, which the caller would not get back: "
                    "return the value instead"
                  : WhyNotSendable(Applied(^^Received, type));
    if (!why.empty()) return name + " " + why;
    if (!is_default_constructible_type(Applied(^^Received, type)))
      return name + " can't be received: give its type a default constructor";
  }
  const auto response = Applied(^^ResponseOf, return_type_of(function));
  if (is_void_type(response)) return "the result" + of + " is void: return absl::Status";
  const bool fits = Satisfies(response, ^^kMayBeReturned) && !Satisfies(response, ^^kIsView);
  return fits ? "" : "the result" + of + " " + WhyNotSendable(response);
}

// The request has one field for each parameter.
template <std::meta::info kFunction>
struct ParametersOf {
  struct Request;
  consteval {
    std::vector<std::meta::info> fields;
    for (const auto parameter : SentParametersOf(kFunction)) {
      if (!MistakeInMethod(kFunction).empty()) break;
      const auto type = Applied(^^Received, type_of(parameter));
      fields.push_back(data_member_spec(type, {.name = identifier_of(parameter)}));
    }
    define_aggregate(^^Request, fields);
  }
};

consteval bool IsRequestOfMethod(std::meta::info type) {
  return is_class_member(type) && has_template_arguments(parent_of(type)) &&
         template_of(parent_of(type)) == ^^ParametersOf;
}

// Takes the place of a request in PassFields, and notes which of its fields have arrived.
template <typename Request>
struct ArrivingParameters {
  static constexpr auto kFields = ReflectedFields<Request>::kFields;

  template <typename Reader>
  [[gnu::always_inline]] void msgpack_pack([[maybe_unused]] Reader& reader) const {
    template for (constexpr size_t i :
                  std::define_static_array(std::views::iota(0uz, kFields.size()))) {
      reader.pack(kNameOf<kFields[i]>);
      reader.ReadWith(
          [&field = request.[:kFields[i]:], &given = arrived[i]](MessagePackDecoder& decoder) {
            given = true;
            return ReadValue(decoder, field);
          });
    }
  }
  absl::Status CheckComplete() const {
    template for (constexpr size_t i :
                  std::define_static_array(std::views::iota(0uz, kFields.size()))) {
      if (!arrived[i] && !kIsOptional<typename[:type_of(kFields[i]):]>)
        return absl::InvalidArgumentError(
            absl::StrCat("parameter \"", kNameOf<kFields[i]>, "\" is missing"));
    }
    return absl::OkStatus();
  }

  Request& request;
  bool* arrived;
};

// The caller's arguments, which are encoded as a Request from where they are.
template <typename Request, typename... Argument>
struct SentArguments {
  std::tuple<const Argument*...> arguments;
};

template <typename T>
uint8_t* WriteArgument(BufferSink& sink, uint8_t* p, const T& argument) {
  return WriteValue(sink, p, argument);
}
template <typename T, size_t kSize>
uint8_t* WriteArgument(BufferSink& sink, uint8_t* p, std::span<const T, kSize> argument) {
  return ValueWriter<std::vector<T>>::Write(sink, p, argument);
}

template <typename Request, typename... Argument>
struct ValueWriter<SentArguments<Request, Argument...>> {
  static uint8_t* Write(BufferSink& sink, uint8_t* p,
                        const SentArguments<Request, Argument...>& sent) {
    constexpr size_t kCount = ReflectedFields<Request>::kFields.size();  // 0 after a mistake
    p = sink.Header(p, /*map=*/true, kCount);
    template for (constexpr size_t i : std::define_static_array(std::views::iota(0uz, kCount))) {
      FieldWriter<true> name{sink, p};
      name.pack(kNameOf<ReflectedFields<Request>::kFields[i]>);
      p = WriteArgument(sink, name.p, *std::get<i>(sent.arguments));
    }
    return p;
  }
};

template <std::meta::info kFunction>
struct ReflectedMethod {
  static constexpr std::string_view kMistake =
      std::define_static_string(MistakeInMethod(kFunction));
  static_assert(kMistake.empty(), kMistake);

  using Request = typename ParametersOf<kFunction>::Request;
  using Result = typename[:return_type_of(kFunction):];
  using Response = std::conditional_t<kMistake.empty(), ResponseOf<Result>, NoPayload>;
  static constexpr auto kClass = parent_of(kFunction);
  static constexpr std::string_view kName = std::define_static_string(
      std::string(identifier_of(has_template_arguments(kClass) ? template_of(kClass) : kClass)) +
      "." + identifier_of(kFunction));
  static constexpr HandlerId kId = HandlerId(DerivedId(kName), kName).Named(kName);
  using Handler = SingleHandler<Request, Response>;
};

}  // namespace internal

// Fails a request that lacks a parameter, because a renamed one would otherwise arrive as its default.
template <typename Request>
  requires(internal::IsRequestOfMethod(^^Request))
struct Codec<Request> : MessagePackCodec<Request> {
  static absl::Status Decode(BytesView bytes, Request& request, const DecodeLimits& limits) {
    bool arrived[internal::ReflectedFields<Request>::kFields.size() + 1] = {};
    internal::ArrivingParameters<Request> parameters{request, arrived};
    if (bytes.empty()) return parameters.CheckComplete();
    internal::MessagePackDecoder decoder(bytes, limits);
    uint32_t entries = 0;
    internal::MsgpackError error = internal::MsgpackError::kOk;
    if (!decoder.in().ReadNil()) error = decoder.EnterMap(0, &entries);
    if (error == internal::MsgpackError::kOk)
      error = internal::MapFields(decoder, entries).ReadInto(parameters);
    const absl::Status status = decoder.Finish(error);
    return status.ok() ? parameters.CheckComplete() : status;
  }
};

template <typename Request, typename... Argument>
struct Codec<internal::SentArguments<Request, Argument...>> {
  using Sent = internal::SentArguments<Request, Argument...>;
  static absl::Status Encode(const Sent& sent, Buffer& out) {
    return MessagePackCodec<Sent>::Encode(sent, out);
  }
  static absl::Status Decode(BytesView, Sent&, const DecodeLimits&);  // only its type is needed
};

}  // namespace grid

#endif  // GRID_HANDLERS_INTERNAL_REFLECTED_METHOD_H_
