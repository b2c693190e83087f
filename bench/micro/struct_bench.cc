// The cost of encoding, decoding and freeing six typical messages.
//
//   build/release/bin/struct_bench --benchmark_filter=listing
//   tools/bench --quick --only codec     counts instructions, beside the last release
//
// `Copy` constructs and destroys a copy of the value, which is the least that decoding can cost.
#include <benchmark/benchmark.h>

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "bench/common/listing.h"
#include "bench/micro/measure.h"
#include "serialization/buffer_pool.h"
#include "serialization/messagepack.h"

namespace grid::bench {
namespace {

struct RangeRequest {
  std::string bucket, key;
  int64_t offset = 0;
  uint32_t length = 0;
  bool verify = false;
  MSGPACK_DEFINE_MAP(bucket, key, offset, length, verify);
};

RangeRequest MakeRequest() {
  return {"photos", "2026/12/holiday/IMG_1042.jpeg", 1'048'576, 65'536, true};
}

struct Owner {
  std::string id, name;
  MSGPACK_DEFINE_MAP(id, name);
};
struct Part {
  int32_t number = 0;
  int64_t size = 0;
  std::string etag;
  MSGPACK_DEFINE_MAP(number, size, etag);
};
struct Erasure {
  std::string algorithm;
  int32_t data = 0, parity = 0;
  int64_t block_size = 0;
  std::vector<int32_t> distribution;
  MSGPACK_DEFINE_MAP(algorithm, data, parity, block_size, distribution);
};
struct StoredObject {
  std::string bucket, key;
  int64_t size = 0;
  std::chrono::system_clock::time_point modified;
  Owner owner;
  Erasure erasure;
  std::vector<Part> parts;
  std::map<std::string, std::string> meta;
  std::optional<std::string> version, tier;
  std::optional<int64_t> expires;
  MSGPACK_DEFINE_MAP(bucket, key, size, modified, owner, erasure, parts, meta, version, tier,
                     expires);
};

StoredObject MakeObject() {
  StoredObject object;
  object.bucket = "photos";
  object.key = "2026/12/holiday/MOV_1042.mp4";
  object.size = 20'971'520;
  object.modified += std::chrono::nanoseconds(1'790'000'000'123'456'789);
  object.owner = {"02d6176db174dc93cb1b899f7c6078f0", "ana"};
  object.erasure = {"reed-solomon", 8, 4, 1'048'576, {3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 1, 2}};
  for (int32_t number = 1; number <= 4; ++number) {
    object.parts.push_back({number, 5'242'880, "9b2cf535f27731c974343645a3985328"});
  }
  object.meta = {{"content-type", "video/mp4"},
                 {"cache-control", "max-age=3600"},
                 {"x-amz-meta-camera", "back, wide angle, 26 mm"},
                 {"x-amz-meta-album", "holiday"},
                 {"x-amz-storage-class", "STANDARD"},
                 {"etag", "9b2cf535f27731c974343645a3985328-4"}};
  object.version = "5f3c1f5e-8a8f-4e5d-9c41-7b2f8f0f3a10";
  object.expires = 1'800'000'000;
  return object;
}

struct RaftEntry {
  uint64_t term = 0, index = 0;
  uint32_t type = 0;
  Bytes payload;
  MSGPACK_DEFINE_MAP(term, index, type, payload);
};
struct RaftLog {
  uint64_t term = 0, commit = 0;
  std::vector<RaftEntry> entries;
  MSGPACK_DEFINE_MAP(term, commit, entries);
};

RaftLog MakeLog() {
  RaftLog log{7, 1'000'000, {}};
  for (uint64_t i = 1; i <= 64; ++i)
    log.entries.push_back({log.term, log.commit + i, 1, Bytes(256, 'p')});
  return log;
}

template <typename T>
struct Series {
  std::vector<T> values;
  MSGPACK_DEFINE_MAP(values);
};

// Nine in ten are below a million. The others are large, and have either sign.
Series<int64_t> MakeIntegers() {
  Series<int64_t> series;
  for (uint64_t random = 1; series.values.size() < 10'000;) {
    random = random * 6364136223846793005U + 1442695040888963407U;
    const bool large = (random >> 20) % 10 == 0;
    series.values.push_back(large ? static_cast<int64_t>(random) >> 24
                                  : static_cast<int64_t>((random >> 33) % 1'000'000));
  }
  return series;
}

Series<double> MakeDoubles() {
  const Series<int64_t> integers = MakeIntegers();
  Series<double> series;
  for (const int64_t whole : integers.values)
    series.values.push_back(static_cast<double>(whole) + 0.37);
  return series;
}

struct Shape {
  std::function<void()> round_trip, copy;
};

// Encodes as a handler's response is encoded, and decodes into a new value.
template <typename T>
Shape ShapeOf(const T& value) {
  const auto round_trip = [value, pool = BufferPool::Create()] {
    Buffer bytes = pool->Take(SizeHint(value));
    bytes.Resize(0);
    T decoded;
    if (!Encode(value, bytes).ok() || !Decode(bytes.view(), decoded).ok()) std::abort();
    benchmark::DoNotOptimize(&decoded);
  };
  const auto copy = [value] {
    T copied = value;
    benchmark::DoNotOptimize(&copied);
  };
  // Once a process has had a second thread, malloc takes its locks, as it does beside a manager.
  std::thread(round_trip).join();
  return {round_trip, copy};
}

void RoundTrip(benchmark::State& state, const Shape& shape) { Measure(state, shape.round_trip); }
void Copy(benchmark::State& state, const Shape& shape) { Measure(state, shape.copy); }

// tools/bench has callgrind count the instructions inside the function of this name.
[[gnu::noinline]] void CountInstructionsOf(const std::function<void()>& operation) {
  operation();
  benchmark::ClobberMemory();  // prevents a tail call
}

void Counted(benchmark::State& state, const Shape& shape) {
  for (int i = 0; i < 3; ++i) shape.round_trip();  // fills the pool and malloc's caches
  while (state.KeepRunning()) CountInstructionsOf(shape.round_trip);
}

#define GRID_BENCH_SHAPE(name, value)                 \
  BENCHMARK_CAPTURE(RoundTrip, name, ShapeOf(value)); \
  BENCHMARK_CAPTURE(Copy, name, ShapeOf(value));      \
  BENCHMARK_CAPTURE(Counted, name, ShapeOf(value))->Iterations(4)

GRID_BENCH_SHAPE(listing, MakeListing());
GRID_BENCH_SHAPE(request, MakeRequest());
GRID_BENCH_SHAPE(object, MakeObject());
GRID_BENCH_SHAPE(log, MakeLog());
GRID_BENCH_SHAPE(integers, MakeIntegers());
GRID_BENCH_SHAPE(doubles, MakeDoubles());

}  // namespace
}  // namespace grid::bench
