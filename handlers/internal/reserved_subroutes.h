// The subroutes of the library's own handlers, whose ids are in reserved_ids.h.
#ifndef GRID_HANDLERS_INTERNAL_RESERVED_SUBROUTES_H_
#define GRID_HANDLERS_INTERNAL_RESERVED_SUBROUTES_H_

namespace grid::internal::reserved {

inline constexpr char kLostActorsSubroute[] = "lost";  // of kStartActor

}  // namespace grid::internal::reserved

#endif  // GRID_HANDLERS_INTERNAL_RESERVED_SUBROUTES_H_
