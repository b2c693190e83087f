// expect only: RegisterStarter takes \(Req, RequestContext&, Reply\)
#include "handlers/single_handler.h"

void Register(grid::Registrar& registrar) {
  using Handler = grid::SingleHandler<int, int>;
  (void)Handler(grid::HandlerId{9}).RegisterStarter(registrar, [](int, Handler::Reply) {});
}
