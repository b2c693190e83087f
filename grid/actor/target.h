// Target: one holder of a name, as the directory has it: where a message goes.
#ifndef GRID_GRID_ACTOR_TARGET_H_
#define GRID_GRID_ACTOR_TARGET_H_

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "grid/directory/name.h"

namespace grid {

struct Target {
  Name name;
  std::string member = {};  // the holder's member: a name in the mesh
  uint64_t epoch = 0;       // of the registration; the next holder of the name has another one

  // "shop/cart/7 at http://node1", as in errors.
  std::string ToString() const;

  friend auto operator<=>(const Target&, const Target&) = default;
};

// What a member answers for a target that it does not have: kNotFound, kRejected. `view` is the
// greatest epoch of anything that it has held: if the caller asks for a greater one, the caller's
// view may be the newer one.
absl::Status NoSuchTargetError(std::string_view name, uint64_t epoch, uint64_t view);
// Whether `status` is a NoSuchTargetError: then the sender's view of the directory is out of date.
// False if an actor has passed on the error of a call of its own.
bool IsNoSuchTarget(const absl::Status& status);

}  // namespace grid

#endif  // GRID_GRID_ACTOR_TARGET_H_
