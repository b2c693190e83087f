// TypeName<T>(): a type's name for people: "std::vector<shop::Item>". Needs no RTTI.
#ifndef GRID_HANDLERS_INTERNAL_TYPE_NAME_H_
#define GRID_HANDLERS_INTERNAL_TYPE_NAME_H_

#include <string>
#include <string_view>

namespace grid::internal {

// `signature`: that of TypeName, as g++ or clang++ writes it.
std::string TypeNameIn(std::string_view signature);

// Specialised with a function Get for types that the library generates.
template <typename T>
struct ShownName {};

template <typename T>
std::string TypeName() {
  if constexpr (requires { ShownName<T>::Get(); }) {
    return ShownName<T>::Get();
  } else {
    return TypeNameIn(__PRETTY_FUNCTION__);
  }
}

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_TYPE_NAME_H_
