// Draw: the distributions that workloads are drawn from.
#ifndef GRID_TESTS_LOAD_DRAW_H_
#define GRID_TESTS_LOAD_DRAW_H_

#include <chrono>
#include <cmath>
#include <cstdint>
#include <initializer_list>
#include <numbers>

#include "grid/base/clock.h"
#include "grid/testing/random.h"

namespace grid::load_test {

inline double Seconds(Duration time) { return std::chrono::duration<double>(time).count(); }
inline Duration Times(Duration time, double factor) {
  return Duration(static_cast<Duration::rep>(static_cast<double>(time.count()) * factor));
}

class Draw : public testing::Random {
 public:
  using Random::Random;

  // Above 0 and below 1.
  double Fraction() { return (static_cast<double>(Next() >> 11) + 0.5) / 0x1p53; }
  double Uniform(double low, double high) { return low + (high - low) * Fraction(); }
  // Each order of magnitude is as likely.
  double LogUniform(double low, double high) { return low * std::pow(high / low, Fraction()); }
  double Exponential() { return -std::log(Fraction()); }
  // With a mean of 1. Its p99 is about six times the mean, and ten times the median.
  double LogNormal() {
    const double radius = std::sqrt(2 * Exponential());
    return std::exp(radius * std::cos(2 * std::numbers::pi * Fraction()) - 0.5);
  }
  template <typename T>
  T OneOf(std::initializer_list<T> values) {
    return values.begin()[Below(values.size())];
  }
  template <typename Enum>
  Enum Any() {
    return static_cast<Enum>(Below(static_cast<uint64_t>(Enum::kCount)));
  }
};

}  // namespace grid::load_test

#endif  // GRID_TESTS_LOAD_DRAW_H_
