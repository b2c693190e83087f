// What gridctl makes of the handlers that a node offers.
#ifndef GRID_TOOLS_GRIDCTL_OFFERED_H_
#define GRID_TOOLS_GRIDCTL_OFFERED_H_

#include <optional>
#include <string_view>
#include "tools/common/any_message.h"
#include "tools/gridctl/client.h"

namespace grid::tools {

// Lists them with their types, without the library's own; returns the exit status.
int PrintOffered(Client& client, const ClientFlags& flags, bool as_json);

// If HANDLER is a name, asks the node for its id.
absl::Status ResolveHandler(Client& client, const ClientFlags& flags, HandlerFlags* handler);

// Whether the node says that this handler has types, which travel as MessagePack.
bool TakesMessagePack(Client& client, const ClientFlags& flags, const HandlerFlags& handler);
// No MessagePack value of several bytes begins so.
bool BeginsLikeJson(std::string_view payload);
// For such a handler. kInvalidArgument: it begins like an object or a list, and is none.
absl::StatusOr<std::optional<AnyMessage>> TypedPayload(std::string_view text);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_OFFERED_H_
