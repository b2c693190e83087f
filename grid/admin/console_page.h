// The files of grid/admin/console as one page, which the build puts into the library.
#ifndef GRID_GRID_ADMIN_CONSOLE_PAGE_H_
#define GRID_GRID_ADMIN_CONSOLE_PAGE_H_

namespace grid::admin {

extern const char kConsolePage[];

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_CONSOLE_PAGE_H_
