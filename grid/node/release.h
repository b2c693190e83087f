// The release of the library, as "0.1.0". The build writes its definition.
#ifndef GRID_GRID_NODE_RELEASE_H_
#define GRID_GRID_NODE_RELEASE_H_

namespace grid::internal {

extern const char kRelease[];

}  // namespace grid::internal

#endif  // GRID_GRID_NODE_RELEASE_H_
