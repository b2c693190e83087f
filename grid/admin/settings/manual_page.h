// ManualPage: the program's page for `man`, made from the table of its options.
#ifndef GRID_GRID_ADMIN_SETTINGS_MANUAL_PAGE_H_
#define GRID_GRID_ADMIN_SETTINGS_MANUAL_PAGE_H_

#include <string>

namespace CLI {
class App;
}

namespace grid::admin {

// In the language of man(7). Pure.
std::string ManualPage(const CLI::App& program);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_MANUAL_PAGE_H_
