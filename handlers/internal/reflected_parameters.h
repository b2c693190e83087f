// ParametersOf: the request of a method, which is a map of its parameters by name, and its codecs.
// It needs C++26's reflection. Internal to grid/remote.h.
// clang-format Language: Cpp
#ifndef GRID_HANDLERS_INTERNAL_REFLECTED_PARAMETERS_H_
#define GRID_HANDLERS_INTERNAL_REFLECTED_PARAMETERS_H_

#include <meta>
#include <optional>
#include <ranges>
#include <span>
#include <string>
#include <tuple>
#include <type_traits>
#include <vector>

#include "handlers/internal/reflected_signature.h"
#include "handlers/internal/type_name.h"

namespace grid {
namespace internal {

// The request has one field for each parameter.
template <std::meta::info kFunction>
struct ParametersOf {
  static constexpr std::string_view kMistake =
      std::define_static_string(MistakeInMethod(kFunction));

  struct Request;
  consteval {
    std::vector<std::meta::info> fields;
    for (const auto parameter : ShapeOf(kFunction).fields) {
      if (!kMistake.empty()) break;
      std::meta::data_member_options options{.name = identifier_of(parameter)};
      for (const auto named : annotations_of_with_type(parameter, ^^Named))
        options.annotations.push_back(constant_of(named));
      fields.push_back(data_member_spec(Applied(^^Received, type_of(parameter)), options));
    }
    define_aggregate(^^Request, fields);
  }
};

consteval bool IsRequestOfMethod(std::meta::info type) {
  return is_class_member(type) && IsInstanceOf(parent_of(type), ^^ParametersOf);
}
template <typename T>
concept RequestOfMethod = IsRequestOfMethod(dealias(^^T));

// As in "(std::string id, grid::Attachment)", in the form that TypeNameIn reads.
consteval std::string ParameterList(std::meta::info request, bool attaches) {
  std::string list;
  for (const auto field : FieldsOf(request))
    list += ", " + std::string(display_string_of(type_of(field))) + " " + WireNameOf(field);
  if (attaches) list += ", grid::Attachment";
  return "[T = (" + list.erase(0, 2) + ")]";
}

template <RequestOfMethod Request>
struct ShownName<Request> {
  static std::string Get() {
    return TypeNameIn(std::define_static_string(ParameterList(^^Request, false)));
  }
};
template <RequestOfMethod Request>
struct ShownName<WithAttachment<Request>> {
  static std::string Get() {
    return TypeNameIn(std::define_static_string(ParameterList(^^Request, true)));
  }
};

template <typename T>
inline constexpr bool kIsOptional = false;
template <typename T>
inline constexpr bool kIsOptional<std::optional<T>> = true;

// Whether nil is a value of T. Other languages also send it for an empty container.
template <typename T>
inline constexpr bool kTakesNil =
    kIsOptional<T> || SmartPointer<T> || kContainer<T> != Container::kNone || Monostate<T> ||
    std::is_same_v<T, BorrowedBytes> || std::is_same_v<T, msgpack::type::nil_t> || kHasAdaptor<T> ||
    (kPacksItself<T> && kDefined<T> == Fields::kOther);
template <SentAsOther T>
inline constexpr bool kTakesNil<T> = kTakesNil<typename SentAs<T>::Type>;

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
            if constexpr (!kTakesNil<std::remove_reference_t<decltype(field)>>) {
              if (decoder.in().ReadNil()) return MsgpackError::kOk;
            }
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
            absl::StrCat("parameter \"", kNameOf<kFields[i]>, "\" is missing or nil"));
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

}  // namespace internal

// Fails a request that lacks a parameter, because a renamed one would otherwise arrive as its default. Also
// fails one with an unknown parameter, because the caller relies on its effect.
template <internal::RequestOfMethod Request>
struct Codec<Request> : MessagePackCodec<Request> {
  static absl::Status Decode(BytesView bytes, Request& request, const DecodeLimits& limits) {
    bool arrived[internal::ReflectedFields<Request>::kFields.size() + 1] = {};
    internal::ArrivingParameters<Request> parameters{request, arrived};
    if (bytes.empty()) return parameters.CheckComplete();
    internal::MessagePackDecoder decoder(bytes, limits);
    decoder.RefuseUnknownFields(/*depth=*/1);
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
struct Codec<internal::SentArguments<Request, Argument...>>
    : MessagePackCodec<internal::SentArguments<Request, Argument...>> {
  using Sent = internal::SentArguments<Request, Argument...>;
  static absl::Status Encode(const Sent& sent, Buffer& out) {
    const absl::Status status = MessagePackCodec<Sent>::Encode(sent, out);
    if constexpr ((std::is_same_v<Argument, Attachment> || ...))
      out.Attach(*std::get<sizeof...(Argument) - 1>(sent.arguments));
    return status;
  }
  static absl::Status Decode(BytesView, Sent&, const DecodeLimits&);  // only its type is needed
};

}  // namespace grid

#endif  // GRID_HANDLERS_INTERNAL_REFLECTED_PARAMETERS_H_
