#include "tools/gridctl/offered.h"

#include <algorithm>
#include <boost/json/array.hpp>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "grid/admin/report/handler_table.h"
#include "grid/admin/report/stats_format.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/text_cursor.h"
#include "grid/node/reports/offered_handlers.h"
#include "tools/gridctl/command.h"
#include "tools/gridctl/output.h"

namespace grid::tools {
namespace {

using internal::OfferedHandler;
using internal::OfferedHandlers;

absl::StatusOr<OfferedHandlers> AskOffered(Client& client, const ClientFlags& flags) {
  return internal::kOfferedHandlers.CallBlocking(
      client.peer(), {}, {.timeout = admin::DurationOr(flags.timeout_text, kDefaultTimeout)});
}

std::string OfferedText(const OfferedHandlers& offered) {
  std::vector<admin::TextRow> table = {{"handler", "runs on", "request -> response"}};
  for (const OfferedHandler& of : offered.handlers) {
    table.push_back(
        {admin::HandlerTitle({.handler = of.handler, .subroute = of.subroute, .name = of.name}),
         of.on_worker ? "worker" : "I/O thread",
         absl::StrCat(of.request, of.input.empty() ? "" : ", stream of ", of.input, " -> ",
                      of.stream && !of.one_response ? "stream of " : "", of.response)});
  }
  return admin::TextTable(table) +
         (offered.more > 0 ? absl::StrCat("and ", offered.more, " more\n") : "");
}

boost::json::object OfferedJson(const OfferedHandlers& offered) {
  boost::json::array handlers;
  for (const OfferedHandler& of : offered.handlers) {
    handlers.push_back({{"handler", of.handler},
                        {"subroute", of.subroute},
                        {"stream", of.stream},
                        {"on_worker", of.on_worker},
                        {"request", of.request},
                        {"input", of.input},
                        {"response", of.response},
                        {"messagepack", of.messagepack},
                        {"name", of.name}});
  }
  return {{"handlers", std::move(handlers)}, {"more", offered.more}};
}

}  // namespace

int PrintOffered(Client& client, const ClientFlags& flags, bool as_json) {
  absl::StatusOr<OfferedHandlers> offered = AskOffered(client, flags);
  if (absl::IsUnimplemented(offered.status())) return FailWithoutAdmin(flags.remote);
  if (!offered.ok()) return FailCall(offered.status());
  std::erase_if(offered->handlers,
                [](const auto& of) { return !admin::UseOf(of.handler).purpose.empty(); });
  const bool printed =
      as_json ? PrintJson(OfferedJson(*offered)) : PrintText(OfferedText(*offered));
  return printed ? 0 : CantWrite();
}

absl::Status ResolveHandler(Client& client, const ClientFlags& flags, HandlerFlags* handler) {
  if (handler->name.empty()) return absl::OkStatus();
  const absl::StatusOr<OfferedHandlers> offered = AskOffered(client, flags);
  const bool withheld =
      absl::IsUnimplemented(offered.status()) || absl::IsPermissionDenied(offered.status());
  if (withheld && handler->name.contains('.')) {
    handler->id = internal::DerivedId(handler->name);
    // A caller that may not list the handlers may still read the schema of one that it may call.
    const absl::StatusOr<OfferedHandlers> one = internal::kOfferedSignature.CallBlocking(
        client.peer(),
        {.handler = static_cast<uint16_t>(handler->id), .subroute = handler->subroute},
        {.timeout = admin::DurationOr(flags.timeout_text, kDefaultTimeout)});
    handler->unlisted = !one.ok();
    if (!one.ok() || (!one->handlers.empty() && one->handlers.front().name == handler->name))
      return absl::OkStatus();
  }
  if (absl::IsUnimplemented(offered.status())) {
    return absl::InvalidArgumentError(flags.remote +
                                      " does not list its handlers: give the handler's id");
  }
  if (!offered.ok()) return offered.status();
  std::set<int> ids;
  for (const OfferedHandler& of : offered->handlers) {
    if (of.name == handler->name) ids.insert(of.handler);
  }
  const std::string name = internal::Quoted(handler->name);
  if (ids.empty()) {
    return absl::NotFoundError(absl::StrCat(flags.remote, " has no handler named ", name,
                                            "; `gridctl handlers --offered` lists its handlers"));
  }
  if (ids.size() > 1) {
    return absl::InvalidArgumentError(absl::StrCat("the handlers ", absl::StrJoin(ids, ", "),
                                                   " are all named ", name, ": give the id"));
  }
  handler->id = *ids.begin();
  return absl::OkStatus();
}

absl::StatusOr<TypedPayloads> AskPayloads(Client& client, const ClientFlags& flags,
                                          const HandlerFlags& handler, const SchemaFlags& schema) {
  // Nodes of version 1, which need --member, log a call to an unknown handler as an error.
  if (flags.member && !schema.canonical && !schema.print) return TypedPayloads(schema);
  SchemaFlags of_method = schema;
  of_method.typed |= handler.unlisted && !schema.raw;
  return TypedPayloads::Ask(
      client.peer(), {.handler = static_cast<uint16_t>(handler.id), .subroute = handler.subroute},
      of_method, admin::DurationOr(flags.timeout_text, kDefaultTimeout));
}

}  // namespace grid::tools
