// gridctl call: one request.
#include <sys/ioctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <memory>
#include <string>

#include "grid/admin/settings/command_line.h"
#include "grid/base/text_file.h"
#include "handlers/delivery.h"
#include "handlers/requester.h"
#include "handlers/single_handler.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/offered.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

constexpr size_t kMaxPayload = size_t{1} << 30;

struct CallFlags {
  ClientFlags client;
  HandlerFlags handler;
  std::string payload;
  std::string payload_file;
  bool has_payload = false;
  SchemaFlags schema;
  bool json = false;
};

RequestOptions OptionsOf(Client& client, const CallFlags& flags, const HandlerMeta& meta) {
  return {.timeout = admin::DurationOr(flags.client.timeout_text, kDefaultTimeout),
          .compression = client.compression(flags.handler),
          .trace = meta.trace,
          .metadata = meta.metadata,
          .trace_state = meta.trace_state};
}

int FailedCall(const absl::Status& status, const CallFlags& flags) {
  if (flags.json) PrintJson(ErrorToJson(status));
  return FailCall(status);
}

int PrintReply(const Buffer& reply, const CallFlags& flags) {
  bool printed = false;
  if (flags.json) {
    printed = PrintJson(PayloadToJson(reply));
  } else {
    printed = flags.schema.raw ? PrintRaw(reply) : reply.size() == 0 || PrintPayload(reply);
  }
  return printed ? 0 : CantWrite();
}

int PrintConverted(const Buffer& reply, const CallFlags& flags, const TypedPayloads& payloads) {
  const absl::StatusOr<std::string> line = payloads.DecodeResponse(reply);
  if (!line.ok()) return FailedCall(line.status(), flags);
  const bool printed =
      flags.json ? PrintJson(boost::json::object{{"reply", AsJsonValue(*line)}}) : PrintLine(*line);
  return printed ? 0 : CantWrite();
}

// Only warns, because reading standard input would break a shell loop that reads its lines.
void WarnOfIgnoredInput(const CallFlags& flags) {
  int bytes = 0;
  if (!flags.has_payload && !flags.schema.print && !Client::KeepsLast() &&
      isatty(STDIN_FILENO) == 0 && ioctl(STDIN_FILENO, FIONREAD, &bytes) == 0 && bytes > 0) {
    admin::PrintError(
        "gridctl",
        "warning: standard input is not sent; use --payload-file -, or </dev/null to ignore it");
  }
  if (flags.payload_file.empty() && flags.payload.starts_with('@') &&
      access(flags.payload.c_str() + 1, F_OK) == 0)
    admin::PrintError(
        "gridctl", "warning: " + flags.payload + " is sent as text; --payload-file sends a file");
}

int RunCall(CallFlags flags) {
  const absl::StatusOr<HandlerMeta> meta = MakeHandlerMeta(flags.handler);
  if (!meta.ok()) return Fail(meta.status());
  if (!flags.payload_file.empty()) {
    const std::string& path = flags.payload_file == "-" ? "/dev/stdin" : flags.payload_file;
    absl::StatusOr<std::string> content = internal::ReadFile(path, kMaxPayload);
    if (!content.ok()) return Fail(content.status());
    flags.payload = *std::move(content);
  }
  auto client =
      Client::Connect(flags.client, admin::DurationOr(flags.client.timeout_text, kDefaultTimeout));
  if (!client.ok()) return Fail(client.status());
  if (absl::Status found = ResolveHandler(**client, flags.client, &flags.handler); !found.ok())
    return Fail(found);
  WarnOfIgnoredInput(flags);
  Connection& peer = (*client)->peer();
  const Subroute subroute = peer.Subroute(flags.handler.subroute);
  const Requester& to =
      flags.handler.subroute.empty() ? static_cast<const Requester&>(peer) : subroute;
  const RequestOptions options = OptionsOf(**client, flags, *meta);
  if (!flags.has_payload &&
      (flags.schema.always_converts() || (flags.handler.unlisted && !flags.schema.raw))) {
    flags.payload = "null";
    flags.has_payload = true;
  }
  const absl::StatusOr<TypedPayloads> payloads =
      flags.has_payload || flags.schema.print
          ? AskPayloads(**client, flags.client, flags.handler, flags.schema)
          : TypedPayloads();
  if (!payloads.ok()) return Fail(payloads.status());
  if (flags.schema.print) return payloads->PrintSchemas();
  TypedPayloads::Converted converted = payloads->ConvertRequest(flags.payload);
  if (!converted.ok()) return Fail(internal::PayloadError("--payload", converted.status()));
  const bool prints_json = converted->has_value() && !flags.schema.raw;
  const HandlerId handler = flags.handler.Id();
  const absl::StatusOr<Buffer> reply =
      converted->has_value()
          ? to.RequestBlocking(handler, **std::move(converted), options)
          : to.RequestBlocking(handler, flags.has_payload ? AsBytes(flags.payload) : BytesView(),
                               options);
  if (!reply.ok()) {
    const std::string name = flags.handler.unlisted ? flags.handler.name : "";
    return FailedCall(internal::WithHandlerName(reply.status(), name), flags);
  }
  return prints_json ? PrintConverted(*reply, flags, *payloads) : PrintReply(*reply, flags);
}

}  // namespace

void AddCall(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand("call", "make one call and print the response");
  auto flags = std::make_shared<CallFlags>();
  AddClientFlags(*command, &flags->client);
  AddHandlerFlags(*command, &flags->handler);
  CLI::Option* payload =
      command->add_option("--payload", flags->payload, "the payload; default: nil");
  CLI::Option* file =
      command
          ->add_option("--payload-file", flags->payload_file, "file with the payload; - is stdin")
          ->excludes(payload);
  CLI::Option* raw = command->add_flag(
      "--raw", flags->schema.raw,
      "send the payload as it is, unless --typed is given, and print the response's bytes");
  command->add_flag("--typed", flags->schema.typed,
                    "convert the payload from JSON, and the response back, also without a schema");
  AddSchemaFlags(*command, &flags->schema);
  command->get_option("--canonical")->excludes(raw);
  AddJsonFlag(*command, &flags->json, "print a JSON object: nil, size, payload_hex, text")
      ->excludes(raw);
  command->get_option("--output")->excludes(raw);
  command->callback([=] {
    flags->has_payload = payload->count() > 0 || file->count() > 0;
    *chosen = [flags] { return RunCall(*flags); };
  });
}

}  // namespace grid::tools
