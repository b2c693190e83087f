// What gridctl makes of the handlers that a node offers.
#ifndef GRID_TOOLS_GRIDCTL_OFFERED_H_
#define GRID_TOOLS_GRIDCTL_OFFERED_H_

#include "tools/gridctl/client.h"
#include "tools/gridctl/typed_payloads.h"

namespace grid::tools {

// Lists them with their types, without the library's own; returns the exit status.
int PrintOffered(Client& client, const ClientFlags& flags, bool as_json);

// If HANDLER is a name, asks the node for its id.
absl::Status ResolveHandler(Client& client, const ClientFlags& flags, HandlerFlags* handler);

// Asks the node for the schemas of a handler whose id is known.
absl::StatusOr<TypedPayloads> AskPayloads(Client& client, const ClientFlags& flags,
                                          const HandlerFlags& handler, const SchemaFlags& schema);

}  // namespace grid::tools

#endif  // GRID_TOOLS_GRIDCTL_OFFERED_H_
