// MethodShape: the roles of a function's parameters. MistakeInMethod: why a function can't be served.
// It needs C++26's reflection. Internal to grid/remote.h.
// clang-format Language: Cpp
#ifndef GRID_HANDLERS_INTERNAL_REFLECTED_SIGNATURE_H_
#define GRID_HANDLERS_INTERNAL_REFLECTED_SIGNATURE_H_

#include <array>
#include <meta>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"
#include "serialization/internal/reflected_fields.h"

namespace grid {

class ActorContext;

// An annotation with what the definition of a handler says:
//   [[=grid::MethodOptions{.idempotent = true}]] virtual absl::StatusOr<Info> Stat(std::string path) = 0;
struct MethodOptions {
  int id = 0;                                // 0: derived from the name
  bool idempotent = false, ordered = false;  // see HandlerId
  DecodeLimits limits = {};
  StreamWindow window = {};
};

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

// The type that an alias template gives for `type`.
consteval std::meta::info Applied(std::meta::info alias, std::meta::info type) {
  return dealias(substitute(alias, {type}));
}

consteval std::meta::info PlainTypeOf(std::meta::info parameter) {
  return dealias(remove_cvref(type_of(parameter)));
}
consteval bool IsContext(std::meta::info type) {
  return type == (^^RequestContext) || type == (^^ActorContext);
}
consteval bool IsMutableReference(std::meta::info type) {
  return is_lvalue_reference_type(type) && !is_const_type(remove_reference(type));
}

// A function takes its fields, then perhaps an Attachment or a TypedStream, and then perhaps a context.
struct MethodShape {
  std::vector<std::meta::info> fields;
  std::meta::info extra = ^^void, context = ^^void;  // types

  consteval bool has_attachment() const { return extra == ^^Attachment; }
  consteval bool has_stream() const { return IsInstanceOf(extra, ^^TypedStream); }
  // The types of a stream's messages from and to the function.
  consteval std::meta::info written() const { return dealias(template_arguments_of(extra)[0]); }
  consteval std::meta::info read() const { return dealias(template_arguments_of(extra)[1]); }
};

consteval MethodShape ShapeOf(std::meta::info function) {
  MethodShape shape{parameters_of(function)};
  const auto last = [&shape] {
    return shape.fields.empty() ? ^^void : PlainTypeOf(shape.fields.back());
  };
  if (IsContext(last())) {
    shape.context = last();
    shape.fields.pop_back();
  }
  if (last() == (^^Attachment) || IsInstanceOf(last(), ^^TypedStream)) {
    shape.extra = last();
    shape.fields.pop_back();
  }
  return shape;
}

consteval MethodOptions OptionsOf(std::meta::info function) {
  const auto found = annotations_of_with_type(function, ^^MethodOptions);
  return found.empty() ? MethodOptions() : extract<MethodOptions>(found[0]);
}

// As WhyNotSendable, for a result or a stream's message. That may also have a Codec of its own.
consteval std::string WhyNoMessage(std::meta::info type) {
  if (is_class_type(type) && Satisfies(type, ^^kHasOwnCodec)) return "";
  if (has_template_arguments(type) && identifier_of(template_of(type)) == "generator")
    return "is a generator: take a grid::Writer<T>&, and return absl::Status";
  const std::string why = WhyNotSendable(type);
  if (!why.empty() || is_default_constructible_type(type)) return why;
  return "can't be received: give its type a default constructor";
}

consteval std::string WhyNoField(std::meta::info parameter) {
  const auto type = type_of(parameter), received = Applied(^^Received, type);
  if (IsContext(received)) return "is a context, which must come last";
  if (IsInstanceOf(received, ^^TypedStream))
    return "is a stream, which must come last, except for a context";
  if (IsMutableReference(type) && received != ^^Attachment)
    return "is a reference to non-const, which the caller would not get back: return the value "
           "instead";
  if (const std::string why = WhyNotSendable(received); !why.empty()) return why;
  if (!is_default_constructible_type(received))
    return "can't be received: give its type a default constructor";
  return "";
}

// `of` names the function.
consteval std::string MistakeInParameters(std::meta::info function, const std::string& of) {
  const MethodShape shape = ShapeOf(function);
  const std::vector<std::meta::info> all = parameters_of(function);
  std::vector<std::string> names;
  for (const auto parameter : shape.fields) {
    const std::string why = WhyNoField(parameter);
    if (!has_identifier(parameter))
      return "a parameter" + of + " " + (why.empty() ? "needs a name, by which it is sent" : why);
    const std::string name = "the parameter '" + std::string(identifier_of(parameter)) + "'" + of;
    if (!why.empty()) return name + " " + why;
    if (has_default_argument(parameter))
      return name + " has a default argument, which is not sent: remove it, and use std::optional";
    if (std::ranges::contains(names, WireNameOf(parameter)))
      return name + " is Named like another: rename one";
    names.push_back(WireNameOf(parameter));
  }
  if (shape.context != (^^void)&&!is_lvalue_reference_type(type_of(all.back())))
    return "the context" + of + " can't be copied: take a reference";
  if (shape.extra == ^^void) return "";
  const auto extra = all[shape.fields.size()];
  if (has_default_argument(extra))
    return "the last parameter" + of + " has a default argument, which is not sent: remove it";
  if (shape.has_attachment()) {
    if (!IsMutableReference(type_of(extra))) return "";
    return "the attachment" + of + " is a reference to non-const: make it const, or return it";
  }
  if (!IsMutableReference(type_of(extra)))
    return "the stream" + of + " must be a reference to non-const";
  const std::string why = WhyNoMessage(shape.written()) + WhyNoMessage(shape.read());
  return why.empty() ? "" : "the message of the stream" + of + " " + why;
}

// The first reason why `function` can't be served; empty if it can.
consteval std::string MistakeInMethod(std::meta::info function) {
  if (!has_identifier(function)) return Quoted(function) + " can't be served: give it a plain name";
  const std::string of =
      " of '" + std::string(identifier_of(function)) + "' in " + Quoted(parent_of(function));
  if (const std::string mistake = MistakeInParameters(function, of); !mistake.empty())
    return mistake;
  const MethodShape shape = ShapeOf(function);
  const MethodOptions options = OptionsOf(function);
  if (options.id < 0 || options.id > HandlerId::kMax ||
      (options.id >= HandlerId::kFirstOwn && options.id <= HandlerId::kLastOwn))
    return "the id" + of + " must be 1 to 223, or 256 to 65535";
  if (shape.has_stream() && (options.ordered || options.idempotent))
    return "the stream" + of + " can't be ordered or idempotent: remove that option";
  const auto response = Applied(^^ResponseOf, return_type_of(function));
  if (is_void_type(response)) return "the result" + of + " is void: return absl::Status";
  if (shape.has_stream() && shape.written() != (^^NoPayload) && response != ^^NoPayload)
    return "the result" + of + " must be absl::Status, because it writes a stream";
  const std::string why = WhyNoMessage(response);
  return why.empty() ? "" : "the result" + of + " " + why;
}

}  // namespace internal
}  // namespace grid

#endif  // GRID_HANDLERS_INTERNAL_REFLECTED_SIGNATURE_H_
