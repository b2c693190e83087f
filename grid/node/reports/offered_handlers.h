// OfferedHandlers: which handlers a node has, with their types, for operators who ask it, by handler 250.
//
//   absl::StatusOr<OfferedHandlers> offered = kOfferedHandlers.CallBlocking(connection, {});
#ifndef GRID_GRID_NODE_REPORTS_OFFERED_HANDLERS_H_
#define GRID_GRID_NODE_REPORTS_OFFERED_HANDLERS_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "grid/actor/kind.h"
#include "grid/manager.h"
#include "handlers/handler_table.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

struct OfferedHandler {
  uint16_t handler = 0;
  std::string subroute = {};
  bool stream = false;
  bool on_worker = false;
  // As HandlerTypes; `input` only of a stream that takes some.
  std::string request = {}, input = {}, response = {};
  bool messagepack = false;
  std::string name = {};
  bool one_response = false;
  MSGPACK_DEFINE_MAP(handler, subroute, stream, on_worker, request, input, response, messagepack,
                     name, one_response);
};
// A type of message that a kind has declared.
struct OfferedMessage {
  std::string kind = {}, name = {};
  MSGPACK_DEFINE_MAP(kind, name);
};
struct OfferedHandlers {
  std::vector<OfferedHandler> handlers = {};  // by id, then subroute: the first 10,000
  uint64_t more = 0;
  std::optional<Signature> signature = {};  // of what a SignatureQuery names, if the node has that
  std::vector<OfferedMessage> messages = {};  // beside the list: the first 10,000
  MSGPACK_DEFINE_MAP(handlers, more, signature, messages);
};

// Asks for one handler instead of the list, or for one type of message.
struct SignatureQuery {
  uint16_t handler = 0;
  std::string subroute = {};
  std::string actor = {};  // a name of the kind that has declared `message`
  std::string message = {};
  MSGPACK_DEFINE_MAP(handler, subroute, actor, message);
};

inline constexpr SingleHandler<NoPayload, OfferedHandlers> kOfferedHandlers{
    reserved::kListHandlers};
inline constexpr SingleHandler<SignatureQuery, OfferedHandlers> kOfferedSignature{
    reserved::kListHandlers};

// `kinds` returns those of the node. It may be null, or return null.
absl::Status ServeOfferedHandlers(
    Manager& manager, std::function<std::shared_ptr<const KindTable>()> kinds = nullptr);

Signature SignatureOf(const HandlerEntry& entry);
// Nothing if the kind has not declared that type.
std::optional<Signature> SignatureOf(const Kind& kind, std::string_view message);
// The members that host the kind of `actor`, and so know its declared messages. Those that are up come
// first, and those that are down are left out.
std::vector<const Member*> HostsOfKind(const MembershipView& view, const Name& actor);

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_REPORTS_OFFERED_HANDLERS_H_
