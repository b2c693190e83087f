// expect only: the parameter 'out' of 'Fill' in 'Disk' is a reference to non-const
#include "grid/remote.h"

struct Disk {
  virtual int Size() = 0;
  virtual int Fill(std::string& out) = 0;
};

void Use(grid::Registrar& registrar, const grid::Connection& to) {
  (void)grid::Serve<Disk>(registrar, nullptr);
  const grid::Remote<Disk> disk(to);
  std::string out;
  (void)disk.Size.Blocking();
  (void)disk.Fill.Blocking(out);
}
