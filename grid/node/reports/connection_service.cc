#include "grid/node/reports/connection_service.h"

#include "handlers/internal/interceptor_chain.h"

namespace grid::internal {
namespace {

absl::StatusOr<ConnectionList> List(const Manager& manager) {
  ConnectionList list;
  for (const Caller& peer : manager.Connections()) {
    list.connections.push_back({.number = peer.connection,
                                .name = peer.host,
                                .address = peer.address,
                                .role = std::string(CallerRoleName(peer.identity.role)),
                                .source = std::string(IdentitySourceName(peer.identity.source)),
                                .subject = peer.identity.subject,
                                .alternative_names = peer.identity.alternative_names});
  }
  return list;
}

absl::StatusOr<ConnectionList> Close(Manager& manager, uint64_t number, const Caller& caller) {
  if (!caller.IsMemberOrOperator()) {
    return absl::PermissionDeniedError("a client can't close connections");
  }
  if (absl::Status closed = manager.Disconnect(number); !closed.ok()) return closed;
  return ConnectionList();
}

}  // namespace

absl::Status ServeConnections(Manager& manager) {
  return kConnections.Register(
      manager, [&manager](const ConnectionsRequest& request, RequestContext& context) {
        if (request.close == 0) {
          return Intercepted(context, CallAction::kStatus, "", [&] { return List(manager); });
        }
        return Intercepted(context, CallAction::kDisconnect, std::to_string(request.close),
                           [&] { return Close(manager, request.close, context.caller()); });
      });
}

}  // namespace grid::internal
