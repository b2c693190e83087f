#include "grid/actor/internal/supervise/start_protocol.h"

#include <utility>

#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"

namespace grid::internal {

constexpr char kRestartPauseUrl[] = "grid/restart-pause";

StartMessage ToMessage(const Name& name, const StartParameters& parameters,
                       const grid::Resources& resources) {
  StartMessage message{.name = name.text(), .parameters = parameters};
  for (const auto& [key, selector] : resources) message.resources[key] = selector.ToString();
  return message;
}

absl::StatusOr<StartArguments> FromMessage(StartMessage message) {
  absl::StatusOr<Name> name = Name::Parse(message.name);
  if (!name.ok()) return name.status();
  if (absl::Status status = CheckStartParameters(message.parameters); !status.ok()) return status;
  if (message.resources.size() > kMaxResources) {
    return absl::InvalidArgumentError(
        absl::StrCat("resources: ", message.resources.size(), ", more than ", kMaxResources));
  }
  StartArguments arguments{.name = *std::move(name),
                           .parameters = std::move(message.parameters),
                           .isolated = message.isolated,
                           .supervised = message.supervised};
  for (const auto& [key, text] : message.resources) {
    absl::StatusOr<Selector> selector = Selector::Parse(text);
    if (!selector.ok()) return selector.status();
    arguments.resources.emplace(key, *std::move(selector));
  }
  return arguments;
}

StartAnswer ToAnswer(StartAnswer::What what, const absl::Status& status, Delivery delivery) {
  StartAnswer answer = CarryStatus<StartAnswer>(status, delivery);
  answer.what = what;
  return answer;
}

absl::Status StatusOf(const StartAnswer& answer, const std::string& member) {
  if (answer.what <= StartAnswer::kAlreadyRunning) return absl::OkStatus();
  absl::Status status = CarriedStatus(answer.code, answer.text, answer.delivery, member);
  if (answer.pause_ms > 0)
    status.SetPayload(kRestartPauseUrl, absl::Cord(absl::StrCat(answer.pause_ms)));
  if (!status.ok()) return status;
  return WithDelivery(
      absl::InternalError(absl::StrCat("at ", member, ": no actor, answer ",
                                       static_cast<int>(answer.what), ", and no reason")),
      Delivery::kMaybeExecuted, /*remote=*/true);
}

std::chrono::milliseconds RestartPauseOf(const absl::Status& status) {
  const auto pause = status.GetPayload(kRestartPauseUrl);
  return std::chrono::milliseconds(pause.has_value() ? std::stoll(std::string(*pause)) : 0);
}

absl::Status CarriedStatus(int32_t code, const std::string& text, uint8_t delivery,
                           const std::string& member) {
  if (code == 0) return absl::OkStatus();
  const Delivery carried = delivery <= static_cast<uint8_t>(Delivery::kExecuted)
                               ? static_cast<Delivery>(delivery)
                               : Delivery::kMaybeExecuted;
  return WithDelivery(
      absl::Status(static_cast<absl::StatusCode>(code), absl::StrCat("at ", member, ": ", text)),
      carried, /*remote=*/true);
}

}  // namespace grid::internal
