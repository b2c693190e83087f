// expect only: this structure can't be sent: name its fields with MSGPACK_DEFINE_MAP
#include <any>

#include "handlers/single_handler.h"

struct Request {
  std::vector<std::any> values;
  MSGPACK_DEFINE_MAP(values);
};

void Register(grid::Registrar& registrar) {
  constexpr grid::SingleHandler<Request, int> kHandler{grid::HandlerId{9}};
  (void)kHandler.Register(
      registrar, [](const Request&, grid::RequestContext&) { return absl::StatusOr<int>(1); });
}
