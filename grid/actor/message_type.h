// MessageType: a type of message for actors, and the type of its response. One definition, shared
// by both ends:
//
//   struct Add { int64_t by = 0;  MSGPACK_DEFINE_MAP(by); };
//   inline constexpr grid::MessageType<Add, int64_t> kAdd{"counter.add"};
//
// The name travels with the message and selects the handler. An actor without a handler for it
// responds with an error. Values are encoded as for typed handlers (serialization/codec.h), by
// default as MessagePack. Any thread.
#ifndef GRID_GRID_ACTOR_MESSAGE_TYPE_H_
#define GRID_GRID_ACTOR_MESSAGE_TYPE_H_

#include <cstddef>
#include <string_view>

#include "handlers/internal/schema_of.h"
#include "handlers/typed.h"
#include "serialization/attachment.h"
#include "serialization/codec.h"
#include "serialization/messagepack.h"

namespace grid {

inline constexpr size_t kMaxMessageTypeBytes = 255;

template <typename Req, typename Resp = NoPayload>
class MessageType {
 public:
  static_assert(Encodable<Req> && Encodable<Resp>,
                "each type of message needs a default constructor and a grid::Codec; for void use "
                "grid::NoPayload");
  static_assert(!internal::kHasAttachment<Req> && !internal::kHasAttachment<Resp>,
                "messages to actors can't have attachments; use BorrowedBytes");

  using Request = Req;
  using Response = Resp;

  // `name` has 1 to kMaxMessageTypeBytes bytes, which must stay valid forever. `limits` apply to
  // what either end decodes.
  constexpr explicit MessageType(std::string_view name, DecodeLimits limits = {})
      : name_(name), limits_(limits) {}

  constexpr std::string_view name() const { return name_; }
  constexpr const DecodeLimits& limits() const { return limits_; }

 private:
  std::string_view name_;
  DecodeLimits limits_;
};

// A MessageType in the list of those that the actors of a Kind handle (Kind::messages).
class DeclaredMessage {
 public:
  template <typename Req, typename Resp>
  DeclaredMessage(const MessageType<Req, Resp>& type)  // NOLINT(google-explicit-constructor)
      : name_(type.name()),
        schemas_(&internal::kSchemasOf<typename internal::DescribedAs<Req>::type, NoPayload,
                                       typename internal::DescribedAs<Resp>::type>) {}

  std::string_view name() const { return name_; }
  // For the library.
  const internal::SchemaSources& schemas() const { return *schemas_; }

 private:
  std::string_view name_;
  const internal::SchemaSources* schemas_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_MESSAGE_TYPE_H_
