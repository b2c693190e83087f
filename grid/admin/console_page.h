// console.html, as the build puts it into the program.
#ifndef GRID_GRID_ADMIN_CONSOLE_PAGE_H_
#define GRID_GRID_ADMIN_CONSOLE_PAGE_H_

namespace grid::tools {

extern const char kConsolePage[];

}  // namespace grid::tools

#endif  // GRID_GRID_ADMIN_CONSOLE_PAGE_H_
