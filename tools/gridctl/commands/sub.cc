// gridctl sub: what is published to a topic, until it is interrupted.
#include <CLI/CLI.hpp>
#include <boost/json/object.hpp>
#include <memory>
#include <string>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/admin/report/json_text.h"
#include "grid/admin/settings/command_line.h"
#include "grid/node/reports/cluster_service.h"
#include "tools/common/any_message.h"
#include "tools/gridctl/client.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

namespace json = boost::json;
using internal::HeardMessage;

struct SubFlags {
  ClientFlags client;
  std::string path;
  uint64_t count = 0;  // 0: any number
  bool json = false;
};

// MessagePack as JSON; other bytes as text.
json::value BodyOf(const HeardMessage& heard) {
  std::optional<AnyMessage> message;
  const absl::Status decoded = Decode(AsBytes(heard.body), message, DecodeLimits());
  return decoded.ok() ? ToJson(message) : json::value(json::string(heard.body));
}

bool PrintHeard(const HeardMessage& heard, const SubFlags& flags) {
  if (heard.missed > 0)
    admin::PrintError("gridctl", absl::StrCat(heard.missed, " messages missed"));
  json::value body = BodyOf(heard);
  if (flags.json) {
    return PrintJson({{"type", heard.type},
                      {"message", std::move(body)},
                      {"from", heard.from},
                      {"number", heard.number},
                      {"missed", heard.missed},
                      {"topic", heard.topic}});
  }
  const std::string topic = internal::IsPattern(flags.path) ? heard.topic + "  " : "";
  return PrintLine(absl::StrCat(topic, heard.type, "  ", admin::SerializeJson(body)));
}

int RunSub(const SubFlags& flags) {
  if (const auto name = internal::SubscriberName(flags.path, "heard"); !name.ok())
    return Fail(name.status());
  auto client =
      Client::Connect(flags.client, admin::DurationOr(flags.client.timeout_text, kDefaultTimeout));
  if (!client.ok()) return Fail(client.status());
  auto heard = internal::kHearTopic.Open((*client)->peer(), {.path = flags.path});
  if (!heard.ok()) return FailCall(heard.status());
  for (uint64_t messages = 0; flags.count == 0 || messages < flags.count; ++messages) {
    const auto next = heard->ReadBlocking();
    if (!next.ok()) return FailCall(next.status());
    if (!next->has_value()) return 0;
    if (!PrintHeard(**next, flags)) {
      return CantWrite();
    }
  }
  return 0;
}

}  // namespace

void AddSub(CLI::App& app, Command* chosen) {
  CLI::App* command = app.add_subcommand(
      "sub", "subscribe to a topic and print one message per line, until interrupted");
  command->footer(
      "Each line has the message's type and the message as JSON. Publishers never wait for this\n"
      "command: if messages arrive faster than they are read, the oldest are dropped and counted "
      "on\n"
      "standard error. With a pattern, each line begins with the message's topic.");
  auto flags = std::make_shared<SubFlags>();
  AddClientFlags(*command, &flags->client);
  command
      ->add_option("PATH", flags->path,
                   "the topic, or a quoted pattern: 'devices/*/temp', 'devices/**'")
      ->required();
  command->add_option("--count", flags->count, "exit after this many messages")
      ->check(CLI::Range(uint64_t{1}, uint64_t{1} << 53));
  AddJsonFlag(*command, &flags->json,
              "each message as a JSON object: type, message, from, number, missed, topic");
  command->callback([=] { *chosen = [flags] { return RunSub(*flags); }; });
}

}  // namespace grid::tools
