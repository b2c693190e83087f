// StartMessage, StopMessage, DrainAnswer: how members start and stop actors on other members, and
// ask them to drain: the handlers 232, 233 and 235 of the library's own, and their messages.
// MemberDrain serves 235, KindHost the others.
//
// The outcome travels in the reply, so that "already running at ..." is an answer like "started",
// and codes arrive whatever extensions the connection has. An error of the call itself means that
// the member was not reached. Names and selectors travel as text. The connection tells which
// process asks.
#ifndef GRID_GRID_ACTOR_INTERNAL_SUPERVISE_START_PROTOCOL_H_
#define GRID_GRID_ACTOR_INTERNAL_SUPERVISE_START_PROTOCOL_H_

#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/actor_options.h"
#include "grid/actor/kind.h"
#include "handlers/internal/reserved_ids.h"
#include "handlers/single_handler.h"

namespace grid::internal {

struct ForwardedClient;

struct StartMessage {
  std::string name = {};
  std::map<std::string, std::string> parameters = {};
  std::map<std::string, std::string> resources = {};
  bool isolated = false;  // in a process of its own
  // No part of the message: the client for which it is forwarded (send/forwarding.h); may be null.
  std::shared_ptr<const ForwardedClient> client = nullptr;
  // The caller knows no placement of the kind, and has used the default one.
  bool default_placement = false;
  bool supervised = false;  // the caller understands StartAnswer::pause_ms
  MSGPACK_DEFINE_MAP(name, parameters, resources, isolated, default_placement, supervised);
};
StartMessage ToMessage(const Name& name, const StartParameters& parameters,
                       const grid::Resources& resources);
// All but StartArguments::caller. kInvalidArgument names what is wrong.
absl::StatusOr<StartArguments> FromMessage(StartMessage message);

struct StartAnswer {
  enum What : uint8_t {
    kStarted = 0,
    kAlreadyRunning = 1,  // at member, with epoch
    kRefused = 2,         // by the kind's admission filter
    kNoKind = 3,          // this member hosts no kind for the name
    kFailed = 4,          // the factory, the actor or the directory did
  };
  uint8_t what = kStarted;
  std::string member = {};
  uint64_t epoch = 0;
  int32_t code = 0;  // of absl::Status, where there is no actor
  std::string text = {};
  uint8_t delivery = 0;  // of the same: a Delivery
  // With kFailed, after StartMessage::default_placement: the placement that the caller must use.
  std::string placement = {};
  // With kFailed, after StartMessage::supervised: the caller must ask again after this time.
  uint32_t pause_ms = 0;
  bool exclusive = false;  // with kStarted: the name is exclusive
  MSGPACK_DEFINE_MAP(what, member, epoch, code, text, delivery, placement, pause_ms, exclusive);
};
StartAnswer ToAnswer(StartAnswer::What what, const absl::Status& status, Delivery delivery);
// Why there is no actor; OK where there is one. Carries its delivery class, as from `member`.
absl::Status StatusOf(const StartAnswer& answer, const std::string& member);
// StartAnswer::pause_ms, from such a status.
std::chrono::milliseconds RestartPauseOf(const absl::Status& status);

struct StopMessage {
  std::string name = {};
  uint64_t epoch = 0;  // of the registration; 0: whichever there is
  uint8_t mode = 0;    // a StopMode
  // The actor is killed when it has not stopped by then; 0: never.
  uint64_t limit_ms = 0;
  MSGPACK_DEFINE_MAP(name, epoch, mode, limit_ms);
};
struct StopAnswer {
  int32_t code = 0;  // of absl::Status; 0: it has stopped
  std::string text = {};
  uint8_t delivery = 0;
  bool killed = false;  // the limit had passed
  MSGPACK_DEFINE_MAP(code, text, delivery, killed);
};

struct DrainAnswer {
  int32_t code = 0;  // of absl::Status; 0: it drains, and others can see that
  std::string text = {};
  uint8_t delivery = 0;
  uint64_t actors = 0;  // that it has marked
  MSGPACK_DEFINE_MAP(code, text, delivery, actors);
};

// A StartAnswer, StopAnswer or DrainAnswer that says `status`.
template <typename Answer>
Answer CarryStatus(const absl::Status& status, Delivery delivery) {
  return {.code = static_cast<int32_t>(status.raw_code()),
          .text = std::string(status.message()),
          .delivery = static_cast<uint8_t>(delivery)};
}
// What such an answer says, as from `member`, with its delivery class. Codes and classes that we
// don't know say the least: kUnknown, kMaybeExecuted.
absl::Status CarriedStatus(int32_t code, const std::string& text, uint8_t delivery,
                           const std::string& member);
template <typename Answer>
absl::Status StatusOf(const Answer& answer, const std::string& member) {
  return CarriedStatus(answer.code, answer.text, answer.delivery, member);
}

inline constexpr SingleHandler<StartMessage, StartAnswer> kActorStart{reserved::kStartActor};
inline constexpr SingleHandler<StopMessage, StopAnswer> kActorStop{reserved::kStopActor};
inline constexpr SingleHandler<NoPayload, DrainAnswer> kMemberDrain{reserved::kDrainMember};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SUPERVISE_START_PROTOCOL_H_
