// NearestTo: what somebody meant who has mistyped a name.
//
//   "unknown command nams" + DidYouMean(NearestTo("nams", commands))
#ifndef GRID_GRID_ADMIN_SETTINGS_SUGGESTION_H_
#define GRID_GRID_ADMIN_SETTINGS_SUGGESTION_H_

#include <string>
#include <string_view>
#include <vector>

namespace grid::admin {

// The one of `known` that takes the fewest letters changed, added, left out or exchanged with their
// neighbour; empty where that is more than a third of them. Pure.
std::string NearestTo(std::string_view typed, const std::vector<std::string>& known);

// "; did you mean NAME?", or nothing for an empty name.
std::string DidYouMean(std::string_view name);

// The end of the error about an unknown word: our word for that of another tool, the names that begin with
// it, or the nearest name. May be empty. `known`: the flags and commands that are valid in its place.
std::string HintFor(std::string_view typed, const std::vector<std::string>& known);

}  // namespace grid::admin

#endif  // GRID_GRID_ADMIN_SETTINGS_SUGGESTION_H_
