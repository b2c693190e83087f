#include "tools/gridctl/typed_payloads.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "grid/admin/report/json_text.h"
#include "grid/base/escape.h"
#include "grid/json/json_parser.h"
#include "handlers/delivery.h"
#include "tools/common/any_message.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

using Format = internal::Schema::Format;

bool BeginsLikeContainer(std::string_view text) {
  const std::string_view json = internal::TrimJson(text);
  return json.starts_with('{') || json.starts_with('[');
}

// Text that is no JSON is a string.
absl::StatusOr<Buffer> PackAnyValue(std::string_view text) {
  Buffer packed;
  const absl::Status encoded = grid::Encode(AnyMessage::FromText(text), packed);
  if (!encoded.ok()) return encoded;
  return packed;
}

}  // namespace

void AddSchemaFlags(CLI::App& command, SchemaFlags* flags) {
  command.add_flag(
      "--canonical", flags->canonical,
      "use the JSON of calls over HTTP, which loses nothing: bytes in base64, and 64-bit "
      "integers as strings");
  command
      .add_flag("--schema", flags->print,
                "print the JSON Schemas of the payloads instead of sending one")
      ->each([&command](const std::string&) {
        if (CLI::Option* const message = command.get_option_no_throw("MSG"))
          message->required(false);
      });
}

absl::StatusOr<TypedPayloads> TypedPayloads::Ask(const Connection& node,
                                                 const internal::SignatureQuery& query,
                                                 const SchemaFlags& flags,
                                                 std::chrono::milliseconds timeout) {
  TypedPayloads payloads(flags);
  if (flags.raw && !flags.always_converts() && !flags.print) return payloads;
  absl::StatusOr<internal::OfferedHandlers> offered =
      internal::kOfferedSignature.CallBlocking(node, query, {.timeout = timeout});
  payloads.described_ = offered.ok();
  if (!offered.ok() || !offered->signature.has_value()) {
    if (!flags.canonical && !flags.print) return payloads;
    if (offered.ok() && !query.actor.empty() && !flags.print) {
      payloads.converters_.request = payloads.converters_.response =
          internal::JsonConverter::ForAnyValue();
      return payloads;
    }
    if (absl::IsUnimplemented(offered.status()))
      return absl::NotFoundError("there is no schema: the server is a Manager without grid::Admin");
    const std::string why = !offered.ok()         ? std::string(offered.status().message())
                            : query.actor.empty() ? "the node has no such handler"
                                                  : "no kind has declared this type of message";
    return absl::NotFoundError("there is no schema: " + why);
  }
  internal::Signature& signature = *offered->signature;
  if (!flags.canonical && !flags.print) {
    signature.request.attachment = signature.input.attachment = signature.response.attachment =
        false;
  }
  absl::StatusOr<internal::SignatureJson> converters =
      internal::SignatureJson::Make(std::move(signature));
  if (!converters.ok() && (flags.canonical || flags.print)) return converters.status();
  if (converters.ok()) payloads.converters_ = *std::move(converters);
  return payloads;
}

absl::StatusOr<bool> TypedPayloads::Converts(const internal::JsonConverter& converter,
                                             std::string_view payload) const {
  if (flags_.always_converts() || flags_.raw) return flags_.always_converts();
  if (!described_ && payload.size() == 1 &&
      absl::ascii_isdigit(static_cast<unsigned char>(payload[0]))) {
    return absl::InvalidArgumentError(
        "the node gives no schema, so a single digit is ambiguous: use --typed for the number, or "
        "--raw for the character");
  }
  if (payload.empty()) return false;  // the default value of any type
  if (converter.is_empty()) return BeginsLikeContainer(payload);
  if (converter.format() != Format::kMessagePack && converter.format() != Format::kProtobuf)
    return false;
  if (internal::IsUtf8(payload)) return true;
  return absl::InvalidArgumentError("it is not text: use --raw for a payload that is encoded");
}

absl::StatusOr<Buffer> TypedPayloads::Encode(const internal::JsonConverter& converter,
                                             std::string_view text) const {
  const bool exact = flags_.canonical || converter.format() == Format::kProtobuf;
  internal::JsonOptions options;
  if (!exact) options.bytes_as = internal::BytesAs::kText;
  const absl::Status parsed = internal::ParseJson(text, options.max_depth).status();
  if (!exact) {
    if (!parsed.ok() && BeginsLikeContainer(text)) return parsed;
    if (!parsed.ok() || converter.format() != Format::kMessagePack) return PackAnyValue(text);
  }
  absl::StatusOr<Buffer> encoded = converter.FromJson(text, options);
  if (encoded.ok() || !parsed.ok()) return encoded;
  // The exit status is the same whether gridctl or the node refuses a value.
  return absl::FailedPreconditionError(encoded.status().message());
}

absl::StatusOr<Buffer> TypedPayloads::EncodeMessage(std::string_view text) const {
  const bool untyped = converters_.request.is_opaque() || converters_.request.takes_any_value();
  return untyped && !flags_.canonical ? PackAnyValue(text) : Encode(converters_.request, text);
}

TypedPayloads::Converted TypedPayloads::Convert(const internal::JsonConverter& converter,
                                                std::string_view payload) const {
  const absl::StatusOr<bool> converts = Converts(converter, payload);
  if (!converts.ok()) return converts.status();
  if (!*converts) return std::nullopt;
  absl::StatusOr<Buffer> encoded = Encode(converter, payload);
  if (!encoded.ok()) return encoded.status();
  return *std::move(encoded);
}

absl::StatusOr<std::string> TypedPayloads::DecodeResponse(const Buffer& payload) const {
  absl::StatusOr<std::string> line;
  AnyMessage message{.value = nullptr, .types = converters_.response.types()};
  if (flags_.canonical || converters_.response.format() == Format::kProtobuf) {
    line = converters_.response.ToJson(payload);
  } else if (payload.has_attachment()) {
    line = absl::InvalidArgumentError("it has an attachment, which only --canonical prints");
  } else if (absl::Status decoded = Decode(payload.view(), message); !decoded.ok()) {
    line = decoded;
  } else {
    line = admin::SerializeJson(ToJson(message));
  }
  if (line.ok()) return line;
  return WithDelivery(internal::PayloadError("reply", line.status()), Delivery::kExecuted);
}

int TypedPayloads::PrintSchemas() const {
  internal::JsonSchemas schemas("#/$defs/");
  boost::json::object document;
  document["request"] = converters_.request.Describe(schemas);
  if (!converters_.input.is_empty()) document["input"] = converters_.input.Describe(schemas);
  document["response"] = converters_.response.Describe(schemas);
  document["$defs"] = schemas.TakeDefinitions();
  return PrintJson(document) ? 0 : CantWrite();
}

boost::json::value AsJsonValue(const std::string& line) {
  return internal::ParseJson(line, 2 * internal::kMaxValueDepth)
      .value_or(boost::json::string(line));
}

}  // namespace grid::tools
