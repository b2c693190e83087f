// expect only: needs a default constructor
#include "handlers/single_handler.h"

struct Key {
  explicit Key(int given) : id(given) {}
  int id;
  MSGPACK_DEFINE_MAP(id);
};
constexpr grid::SingleHandler<Key, Key> kHandler{grid::HandlerId{9}};

// clang reports each use of a class whose assertion has failed.
#ifndef __clang__
void Use(grid::Registrar& registrar, const grid::Requester& peer) {
  (void)kHandler.Register(registrar, [](const Key& key) { return key; });
  (void)kHandler.CallBlocking(peer, Key(1));
  kHandler.Call(peer, Key(1), {}, [](const absl::StatusOr<Key>&) {});
}
#endif
