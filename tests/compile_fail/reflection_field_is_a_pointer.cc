// expect only: the field 'owner' of 'File' is a pointer
#include "grid/remote.h"

struct File {
  int* owner;
};
struct Disk {
  virtual File Open(const std::vector<File>& others) = 0;
};

void Use(grid::Registrar& registrar, const grid::Connection& to) {
  (void)grid::Serve<Disk>(registrar, nullptr);
  (void)grid::Remote<Disk>(to).Open.Blocking({});
}
