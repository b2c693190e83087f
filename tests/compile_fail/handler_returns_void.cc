// expect only: a handler can't return void
#include "handlers/single_handler.h"

void Register(grid::Registrar& registrar) {
  constexpr grid::SingleHandler<int, grid::NoPayload> kHandler{grid::HandlerId{9}};
  (void)kHandler.Register(registrar, [](int) {});
}
