// Given: parameter types for values that callers write in braces. They work around g++ 12, which
// destroys some of these values twice.
//
//   template <internal::GivenAs<Req> Given = internal::InBraces<Req>, typename Token>
//   auto Call(Given&& request, Token&& token) {
//     const internal::GivenValue<Req, Given, Token> given(request);
//     Encode(*given);
//
//   co_await x.Call({.name = "grid"});
//
// Inside a co_await expression g++ before version 13 makes every member of such an aggregate as a
// temporary of its own, copies the bytes of all of them into the argument, and destroys both. The
// argument is then in the coroutine's frame; in any other expression it is on the stack. So a
// GivenValue only reads an argument that is not on the stack, and leaves an empty value in its
// place, which may be destroyed.
//
// An argument with a type, as in Call(Hello{.name = "grid"}), can't be told from a variable that
// was moved or from a function's result, which are safe and must compile. So all three get a
// warning that says what to write, and which -Werror does not make an error. So does a lambda whose
// captures have destructors: it is made in the same way.
#ifndef GRID_HANDLERS_INTERNAL_GIVEN_H_
#define GRID_HANDLERS_INTERNAL_GIVEN_H_

#include <boost/asio/use_awaitable.hpp>
#include <concepts>
#include <memory>
#include <new>
#include <type_traits>
#include <utility>

namespace grid::internal {

#if defined(__GNUC__) && !defined(__clang__) && __GNUC__ < 13
template <typename T>
inline constexpr bool kDestroyedTwice =
    std::is_aggregate_v<T> && !std::is_trivially_destructible_v<T>;

// An inlined call of such a function is warned of even in system headers, unlike [[deprecated]].
#pragma GCC diagnostic push
#pragma GCC diagnostic warning "-Wattribute-warning"
template <typename T>
[[gnu::noipa,
  gnu::warning("inside co_await g++ 12 destroys an argument Type{...} twice: write {...} "
               "without the type, or pass a variable without std::move")]] void
TemporaryInCoAwait() {}
template <typename T>
[[gnu::noipa, gnu::warning("inside co_await g++ 12 destroys the captures of a lambda twice: make "
                           "the lambda a variable, and pass that without std::move")]] void
LambdaInCoAwait() {}

template <typename T>
[[gnu::always_inline]] inline void WarnOfTemporary() {
#ifndef GRID_NO_TEMPORARY_WARNING
  TemporaryInCoAwait<T>();
#endif
}
// `Given`: as deduced for a parameter Given&&.
template <typename Given>
[[gnu::always_inline]] inline void WarnOfCaptures() {
#ifndef GRID_NO_TEMPORARY_WARNING
  // Unlike std::function and its like, a lambda with captures can't be made from nothing.
  if constexpr (std::is_class_v<Given> && !std::is_default_constructible_v<Given> &&
                !std::is_trivially_destructible_v<Given>) {
    LambdaInCoAwait<Given>();
  }
#endif
}
#pragma GCC diagnostic pop
#else
template <typename T>
inline constexpr bool kDestroyedTwice = false;

template <typename T>
void WarnOfTemporary() {}
template <typename Given>
void WarnOfCaptures() {}
#endif

// The type that is deduced from braces alone.
template <typename T>
using InBraces = std::conditional_t<kDestroyedTwice<T>, const volatile T, T>;

template <typename Given, typename T>
concept GivenAs = std::same_as<Given, InBraces<T>> || std::convertible_to<Given, const T&>;

// Whether a completion token is use_awaitable, or wraps it.
template <typename Token>
inline constexpr bool kIsAwaited = false;
template <template <typename...> typename Adapter, typename... Parts>
inline constexpr bool kIsAwaited<Adapter<Parts...>> = (kIsAwaited<Parts> || ...);
template <typename Executor>
inline constexpr bool kIsAwaited<boost::asio::use_awaitable_t<Executor>> = true;

// Whether `object` is on the current stack. It must live at least as long as this call.
bool IsOnStack(const void* object);

// The argument as a T, converted if it has another type. Must be made in the function that has the
// parameter. Without a Token that function is not awaited itself, but may stand in a chain that is.
template <typename T, typename Given, typename Token = void>
class GivenValue {
 public:
  explicit GivenValue(Given& given) : value_(static_cast<Given&&>(given)) {
    if constexpr (kDestroyedTwice<Given> && kIsAwaited<std::decay_t<Token>>) WarnOfTemporary<T>();
  }

  const T& operator*() const { return value_; }
  // At most once: moves from a temporary.
  T Take() { return static_cast<std::conditional_t<kIsOne, Given&&, T&&>>(value_); }

 private:
  static constexpr bool kIsOne = std::same_as<std::remove_cvref_t<Given>, T>;

  std::conditional_t<kIsOne, Given&&, T> value_;
};

template <typename T, typename Token>
class GivenValue<T, const volatile T, Token> {
 public:
  explicit GivenValue(const volatile T& given)
      : value_(const_cast<T&>(given)), is_copy_(!IsOnStack(std::addressof(value_))) {}
  GivenValue(const GivenValue&) = delete;
  GivenValue& operator=(const GivenValue&) = delete;
  ~GivenValue() {
    if (!is_copy_) return;
    if constexpr (std::default_initializable<T>) {
      new (std::addressof(value_)) T{};
    } else {
      T another(std::as_const(value_));
      new (std::addressof(value_)) T(std::move(another));
    }
  }

  const T& operator*() const { return value_; }
  T Take() { return is_copy_ ? T(std::as_const(value_)) : std::move(value_); }

 private:
  T& value_;
  const bool is_copy_;
};

}  // namespace grid::internal

#endif  // GRID_HANDLERS_INTERNAL_GIVEN_H_
