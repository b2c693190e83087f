// Compares the fields that a class's macro lists with those that it has. Internal to
// serialization/messagepack.h.
//
// An aggregate takes one initialiser for each field. Without inner braces, a C array takes one for each
// element, and a base class to which the initialiser does not convert takes one for each of its fields.
#ifndef GRID_SERIALIZATION_INTERNAL_LISTED_FIELDS_H_
#define GRID_SERIALIZATION_INTERNAL_LISTED_FIELDS_H_

#include <cstddef>
#include <type_traits>
#include <utility>

#include "serialization/internal/messagepack_fields.h"

namespace grid::internal {

// Initialises an element of T that is listed, or could be.
template <typename T, typename... Listed>
struct AnyField {
  template <typename Field>
  requires(!std::is_base_of_v<Field, T> || (std::is_same_v<const Field, const Listed> || ...))
  operator Field() const {  // NOLINT(google-explicit-constructor)
    __builtin_trap();       // never called, but a T without linkage may need a definition
  }
};
// Initialises a base class of T that has nothing to list.
template <typename T, typename... Listed>
struct EmptyBase {
  template <typename Base>
  requires(std::is_base_of_v<Base, T>&& std::is_empty_v<Base> &&
           !(std::is_same_v<const Base, const Listed> || ...))
  operator Base() const;  // NOLINT(google-explicit-constructor)
};

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wmissing-braces"
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"
template <typename T, typename Field, typename Empty, typename... Bases, size_t... kIndex>
constexpr bool TakesExactly(std::index_sequence<kIndex...> count) {
  if constexpr (!std::is_empty_v<T> && requires {
                  T{Bases()..., Empty(), (void(kIndex), Field())...};
                }) {
    return TakesExactly<T, Field, Empty, Empty, Bases...>(count);
  } else {
    return std::is_empty_v<T> || (
                                     requires {
                                       T{Bases()..., (void(kIndex), Field())...};
                                     } &&
                                     !requires {
                                       T{Bases()..., (void(kIndex), Field())..., Field()};
                                     });
  }
}
#pragma GCC diagnostic pop

template <typename T, template <typename...> class Define, typename... Item>
constexpr bool ListsAllFields(const Define<Item...>* /*listed*/) {
  static_assert(std::is_aggregate_v<T>, "only the fields of an aggregate can be counted");
  constexpr size_t kInitialisers = [] {
    size_t sum = 0;
    [[maybe_unused]] size_t index = 0;  // in a map, every other item is a name
    ((sum +=
      kDefined<T> == Fields::kMap && index++ % 2 == 0
          ? 0
          // NOLINTNEXTLINE(bugprone-sizeof-expression): the quotient is 1 for a field that is no array
          : sizeof(Item) / (sizeof(std::remove_all_extents_t<Item>))),
     ...);
    return sum;
  }();
  return TakesExactly<T, AnyField<T, Item...>, EmptyBase<T, Item...>>(
      std::make_index_sequence<kInitialisers>());
}

}  // namespace grid::internal

#endif  // GRID_SERIALIZATION_INTERNAL_LISTED_FIELDS_H_
