// expect only: absl::StatusOr of the response
#include "handlers/single_handler.h"

void Call(const grid::Requester& peer) {
  constexpr grid::SingleHandler<int, std::string> kHandler{grid::HandlerId{9}};
  kHandler.Call(peer, 1, {}, [](const std::string&) {});
}
