// Insecure: lets a benchmark's server listen on any address without credentials.
#ifndef GRID_BENCH_COMMON_INSECURE_H_
#define GRID_BENCH_COMMON_INSECURE_H_

namespace grid::bench {

// A template, because the benchmarks are also built with releases that lack the option.
template <typename Options>
Options Insecure(Options options) {
  if constexpr (requires { options.insecure; }) options.insecure = true;
  return options;
}

}  // namespace grid::bench

#endif  // GRID_BENCH_COMMON_INSECURE_H_
