// gridctl stream: lines from standard input in, messages out.
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <thread>

#include "absl/strings/str_cat.h"
#include "grid/options.h"
#include "handlers/delivery.h"
#include "handlers/requester.h"
#include "serialization/messagepack.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/line_reader.h"
#include "tools/gridctl/offered.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

// How long to look whether standard input is empty before the stream is opened as one with input.
constexpr std::chrono::milliseconds kPeek{500};

// A handler of protocol version 1 does not announce its capacities. It never sends more than its own
// ahead, and it takes at least one message. So the largest for output and 1 for input always work.
constexpr uint32_t kMaxCapacity = 1 << 20;

struct StreamFlags {
  ClientFlags client;
  HandlerFlags handler;
  std::string payload;
  bool has_payload = false;
  uint32_t capacity = 0;  // 0: not given
  SchemaFlags schema;
  bool no_input = false;
  bool json = false;
};

absl::StatusOr<Stream> Open(Client& client, const StreamFlags& flags, const HandlerMeta& meta,
                            bool has_input) {
  const StreamOptions options{.has_input = has_input,
                              .in_capacity = std::max(flags.capacity, 1u),
                              .out_capacity = flags.capacity > 0 ? flags.capacity : kMaxCapacity,
                              .timeout = admin::DurationOr(flags.client.timeout_text, {}),
                              .compression = client.compression(flags.handler),
                              .trace = meta.trace,
                              .metadata = meta.metadata,
                              .trace_state = meta.trace_state};
  const BytesView initial = flags.has_payload ? AsBytes(flags.payload) : BytesView();
  const HandlerId handler = flags.handler.Id();
  if (flags.handler.subroute.empty()) return client.peer().OpenStream(handler, initial, options);
  return client.peer().Subroute(flags.handler.subroute).OpenStream(handler, initial, options);
}

// Cancels the stream at a line that can't be sent, and returns the reason.
absl::Status WriteLines(LineReader& lines, Stream& stream, const TypedPayloads& payloads) {
  std::string line;
  for (uint64_t number = 1;; ++number) {
    const auto refuse = [&](const absl::Status& why) {
      stream.Cancel();
      return absl::InvalidArgumentError(
          absl::StrCat("line ", number, " of the input: ", why.message()));
    };
    const absl::StatusOr<bool> more = lines.Next(&line);
    if (!more.ok()) return refuse(more.status());
    if (!*more) break;
    TypedPayloads::Converted converted = payloads.ConvertInput(line);
    if (!converted.ok()) return refuse(converted.status());
    const absl::Status written = stream.WriteBlocking(
        converted->has_value() ? **std::move(converted) : Buffer::CopyOf(line));
    if (IsSafeToRetry(written) && !IsRemote(written)) return refuse(written);
    // Any other failure is the stream's end, which the reader reports after the last messages.
    if (!written.ok()) return absl::OkStatus();
  }
  stream.CloseSend();
  return absl::OkStatus();
}

absl::Status PrintStreamMessage(const Buffer& payload, const StreamFlags& flags,
                                const TypedPayloads& payloads) {
  bool printed = false;
  if (flags.schema.always_converts()) {
    const absl::StatusOr<std::string> line = payloads.DecodeResponse(payload);
    if (!line.ok()) {
      return absl::DataLossError(absl::StrCat(
          "a message can't be converted to JSON; try without --typed: ", line.status().message()));
    }
    printed = flags.json ? PrintJson(boost::json::object{{"message", AsJsonValue(*line)}})
                         : PrintLine(*line);
  } else {
    printed = flags.json ? PrintJson(PayloadToJson(payload)) : PrintPayload(payload);
  }
  return printed ? absl::OkStatus() : absl::UnavailableError("can't write to standard output");
}

absl::Status PrintMessages(Stream& stream, const StreamFlags& flags,
                           const TypedPayloads& payloads) {
  for (;;) {
    const ReadResult message = stream.ReadBlocking();
    if (!message.ok()) return message.status();
    if (!message->has_value()) return absl::OkStatus();
    if (absl::Status printed = PrintStreamMessage(**message, flags, payloads); !printed.ok()) {
      stream.Cancel();
      return printed;
    }
  }
}

int RunStream(StreamFlags flags) {
  const absl::StatusOr<HandlerMeta> meta = MakeHandlerMeta(flags.handler);
  if (!meta.ok()) return Fail(meta.status());
  LineReader lines(STDIN_FILENO, Limits().max_payload_bytes);
  const bool has_input = !flags.no_input && (isatty(STDIN_FILENO) != 0 || lines.HasInput(kPeek));
  auto client =
      Client::Connect(flags.client, admin::DurationOr(flags.client.timeout_text, kDefaultTimeout));
  if (!client.ok()) return Fail(client.status());
  if (absl::Status found = ResolveHandler(**client, flags.client, &flags.handler); !found.ok())
    return Fail(found);
  const absl::StatusOr<TypedPayloads> payloads =
      AskPayloads(**client, flags.client, flags.handler, flags.schema);
  if (!payloads.ok()) return Fail(payloads.status());
  if (flags.schema.print) return payloads->PrintSchemas();
  if (flags.has_payload) {
    const TypedPayloads::Converted converted = payloads->ConvertRequest(flags.payload);
    if (!converted.ok()) return Fail(internal::PayloadError("--payload", converted.status()));
    if (converted->has_value()) flags.payload = AsText((*converted)->view());
  }
  absl::StatusOr<Stream> stream = Open(**client, flags, *meta, has_input);
  if (!stream.ok()) return FailCall(stream.status());
  std::thread writer;
  absl::Status input;
  if (has_input) writer = std::thread([&] { input = WriteLines(lines, *stream, *payloads); });
  const absl::Status ended = PrintMessages(*stream, flags, *payloads);
  lines.Stop();
  if (writer.joinable()) writer.join();
  if (!input.ok() && (ended.ok() || absl::IsCancelled(ended))) return Fail(input);
  if (ended.ok()) return 0;
  if (flags.json) PrintJson(ErrorToJson(ended));
  return FailCall(ended);
}

}  // namespace

void AddStream(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "stream", "open a stream: send the lines of standard input, and print one message per line");
  command->footer(
      "With --no-input or an empty standard input, the stream is opened without input. Otherwise\n"
      "every line is a message, and the end of the input closes the sending side.\n"
      "The payload and the lines are converted as for call. A line above the size limit of a\n"
      "message cancels the stream, with the exit status 2.");
  auto flags = std::make_shared<StreamFlags>();
  AddClientFlags(*command, &flags->client);
  AddHandlerFlags(*command, &flags->handler);
  CLI::Option* payload = command->add_option("--payload", flags->payload,
                                             "payload that opens the stream; default: nil");
  command
      ->add_option("--capacity", flags->capacity,
                   "for a peer of protocol version 1: the handler's capacity, both ways; default: "
                   "values that always work")
      ->check(CLI::Range(1u, kMaxCapacity));
  command->add_flag("--typed", flags->schema.typed,
                    "for a typed handler: convert the payload and each line from JSON by "
                    "its schema, and each message back");
  AddSchemaFlags(*command, &flags->schema);
  command->add_flag("--raw", flags->schema.raw, "send the payload and the lines as they are")
      ->excludes("--typed", "--canonical");
  command->add_flag("--no-input", flags->no_input, "do not read standard input");
  AddJsonFlag(*command, &flags->json,
              "each message as a JSON object: nil, size, payload_hex, text; with --typed: message");
  command->callback([=] {
    flags->has_payload = payload->count() > 0;
    *chosen = [flags] { return RunStream(*flags); };
  });
}

}  // namespace grid::tools
