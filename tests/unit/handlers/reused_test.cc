#include "handlers/reused.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>
#include <random>

#include "absl/container/flat_hash_map.h"
#include "grid/testing/seeds.h"
#include "serialization/common_types.h"

namespace grid::reused_test {

// The defaults below are the sample that Mutator varies. They also differ from T(), so that an absent
// field differs from a nil one.
struct Leaf {
  std::string name = "~leaf";
  int number = 11;
  bool operator==(const Leaf&) const = default;
  MSGPACK_DEFINE_MAP(name, number);
};

struct Positional {
  std::string name = "~positional";
  uint32_t bits : 7 = 12;
  std::vector<std::string> tags = {"~a", "~b"};
  bool operator==(const Positional&) const = default;
  MSGPACK_DEFINE(name, bits, tags);
};

struct Derived : Leaf {
  std::string more = "~more";
  bool operator==(const Derived&) const = default;
  MSGPACK_DEFINE_MAP(MSGPACK_BASE_MAP(Leaf), more);
};

struct Unlisted {
  std::string sent = "~sent";
  std::string local = {};
  bool operator==(const Unlisted&) const = default;
  MSGPACK_DEFINE_MAP(sent);
};

// Its conversion depends on the value that it starts from.
struct Appending {
  std::string text = "~text";
  bool operator==(const Appending&) const = default;
  template <typename Packer>
  void msgpack_pack(Packer& packer) const {
    packer.pack(text);
  }
  void msgpack_unpack(const msgpack::object& object) { text += object.as<std::string>(); }
};

struct Pointers {
  std::unique_ptr<Leaf> unique = std::make_unique<Leaf>();
  std::shared_ptr<Leaf> shared = std::make_shared<Leaf>();
  bool operator==(const Pointers& other) const {
    const auto same = [](const Leaf* a, const Leaf* b) { return a && b ? *a == *b : a == b; };
    return same(unique.get(), other.unique.get()) && same(shared.get(), other.shared.get());
  }
  MSGPACK_DEFINE_MAP(unique, shared);
};

struct Tree {
  std::string name = "~tree";
  std::vector<Tree> children;
  bool operator==(const Tree& other) const {
    return name == other.name && children == other.children;
  }
  MSGPACK_DEFINE_MAP(name, children);
};

enum class Level { kLow = 10 };

struct KeptFields {
  bool flag = true;
  double ratio = 0.5;
  Level level = Level::kLow;
  std::chrono::seconds age{30};
  std::chrono::system_clock::time_point time{std::chrono::seconds(40)};
  Bytes bytes = {1, 2, 3};
  std::vector<int> numbers = {10, 20, 30};
  std::vector<bool> flags = {true, false};
  Leaf leaf = {"~not the default of Leaf", 13};
  Positional positional = {"~not the default of Positional", 14, {"~c"}};
  Derived derived = Derived();
  std::optional<Leaf> maybe = Leaf();
  StringMap labels = {{"a", "~1"}, {"b", "~2"}, {"~c", "~3"}, {"~d", "~4"}};
  std::map<int, Leaf> leaves = {{10, Leaf()}, {20, Leaf()}};
  std::map<std::string, std::array<int, 2>> ranges = {{"a", std::array<int, 2>{10, 20}}};
  UrlValues query = {{"a", std::vector<std::string>(3, "~q")}};
  Tree tree = {"~root", std::vector<Tree>(2)};
  bool operator==(const KeptFields&) const = default;
  MSGPACK_DEFINE_MAP(flag, ratio, level, age, time, bytes, numbers, flags, leaf, positional,
                     derived, maybe, labels, leaves, ranges, query, tree);
};

struct FreedFields {
  std::array<std::string, 2> array = {"~a", "~b"};
  std::array<uint8_t, 3> digest = {1, 2, 3};
  char code[4] = "abc";
  std::pair<std::string, int> pair = {"~p", 15};
  std::tuple<int, std::string> tuple = {16, "~t"};
  std::variant<std::monostate, Leaf> variant = Leaf();
  std::list<int> list = {10, 20};
  std::forward_list<int> chain = {10, 20};
  std::vector<std::deque<int>> queues = {std::deque<int>(2, 10)};
  std::set<int> set = {10, 20};
  std::multimap<int, std::string> multimap = {{10, "~a"}, {10, "~b"}};
  std::unordered_map<int, std::string> hashed = {{10, "~a"}, {20, "~b"}};
  BorrowedBytes borrowed = AsBytes("borrowed");
  Unlisted unlisted = {"~other", "local"};
  Appending appending = {"~start"};
  Pointers pointers = Pointers();
  bool operator==(const FreedFields&) const = default;
  MSGPACK_DEFINE_MAP(array, digest, code, pair, tuple, variant, list, chain, queues, set, multimap,
                     hashed, borrowed, unlisted, appending, pointers);
};

struct CommonFields {
  absl::Time time = absl::FromUnixSeconds(50);
  absl::Duration duration = absl::Nanoseconds(60);
  absl::Status status = absl::AbortedError("~why");
  absl::Cord cord = absl::Cord("cord");
  absl::InlinedVector<int, 2> inlined = {10, 20, 30};
  absl::btree_map<int, std::string> sorted = {{10, "~a"}, {20, "~b"}};
  absl::flat_hash_map<int, std::string> hashed = {{10, "~a"}};
  std::filesystem::path path = "~path";
  boost::uuids::uuid id = {};
  bool operator==(const CommonFields&) const = default;
  MSGPACK_DEFINE_MAP(time, duration, status, cord, inlined, sorted, hashed, path, id);
};

// Writes a variation of a value. Strings that begin with ~ and numbers from 10 always vary. With a
// chance of 1 in `rarity` each, an object becomes nil, and a container loses, repeats or reorders entries.
class Mutator {
 public:
  Mutator(std::mt19937_64& random, uint64_t rarity) : random_(random), rarity_(rarity) {}

  std::string Vary(const msgpack::object& sample) {
    Pack(sample);
    if (random_() % 10 == 0) bytes_.resize(random_() % bytes_.size());
    return bytes_;
  }
  void write(const char* data, size_t size) { bytes_.append(data, size); }

 private:
  bool Rarely() { return random_() % rarity_ == 0; }

  std::vector<uint32_t> Choose(uint32_t count) {
    std::vector<uint32_t> chosen(count);
    std::iota(chosen.begin(), chosen.end(), 0u);
    if (count == 0) return chosen;
    if (Rarely()) std::shuffle(chosen.begin(), chosen.end(), random_);
    if (Rarely()) chosen.resize(random_() % count);
    if (Rarely()) chosen.push_back(static_cast<uint32_t>(random_() % count));
    return chosen;
  }

  void Pack(const msgpack::object& object, bool is_key = false) {
    msgpack::packer<Mutator> out(*this);
    if (Rarely() && (!is_key || Rarely())) {
      out.pack_nil();
    } else if (Rarely() && Rarely()) {
      out.pack(std::string("an unknown name, or the wrong type"));
    } else if (object.type == msgpack::type::MAP) {
      const std::vector<uint32_t> chosen = Choose(object.via.map.size);
      out.pack_map(static_cast<uint32_t>(chosen.size()));
      for (const uint32_t i : chosen) {
        Pack(object.via.map.ptr[i].key, true);
        Pack(object.via.map.ptr[i].val);
      }
    } else if (object.type == msgpack::type::ARRAY) {
      const std::vector<uint32_t> chosen = Choose(object.via.array.size);
      out.pack_array(static_cast<uint32_t>(chosen.size()));
      for (const uint32_t i : chosen) Pack(object.via.array.ptr[i]);
    } else if (object.type == msgpack::type::BIN) {
      // Mostly keep the length, because an array of bytes refuses any other.
      const size_t size = object.via.bin.size;
      out.pack(Rarely() ? Text(size) : std::string(size, static_cast<char>('a' + random_() % 26)));
    } else if (object.type == msgpack::type::STR && object.as<std::string>().starts_with('~')) {
      out.pack(Text(40));
    } else if (object.type == msgpack::type::POSITIVE_INTEGER && object.via.u64 >= 10) {
      out.pack_uint64(10 + random_() % 7);
    } else {
      out.pack(object);
    }
  }
  std::string Text(size_t max_size) {
    const size_t size = random_() % (max_size + 1);
    return std::string(size, static_cast<char>('a' + random_() % 26));
  }

  std::mt19937_64& random_;
  const uint64_t rarity_;
  std::string bytes_;
};

template <typename T>
Buffer Encoded(const T& value) {
  Buffer bytes;
  EXPECT_TRUE(grid::Encode(value, bytes).ok());
  return bytes;
}

template <typename T>
Reused<T> Received(const T& sent) {
  Reused<T> value;
  const Buffer bytes = Encoded(sent);
  EXPECT_TRUE(grid::Decode(bytes.view(), value).ok());
  return value;
}

// Empties this thread's list for as long as the result lives.
template <typename T>
std::vector<Reused<T>> TakeIdle() {
  std::vector<Reused<T>> values;
  while (values.size() < 2 * Reused<T>::kMaxIdle) values.push_back(Reused<T>::ForOverwrite());
  return values;
}

template <typename Element>
void ExpectSameAsFresh() {
  using T = std::vector<Element>;
  EXPECT_TRUE(internal::KeepsMemory<Element>);
  const Buffer sample = Encoded(T(3));
  const msgpack::object_handle tree = msgpack::unpack(AsText(sample.view()).data(), sample.size());
  int decoded = 0, refused = 0;
  for (const uint64_t seed : grid::testing::Seeds(20)) {
    std::mt19937_64 random(seed);
    for (int step = 0; step < 100; ++step) {
      SCOPED_TRACE(absl::StrCat("seed ", seed, ", step ", step));
      const std::string input = Mutator(random, uint64_t{8} << (random() % 6)).Vary(tree.get());
      DecodeLimits limits;
      if (random() % 10 == 0) limits.max_total = random() % 10'000;
      if (random() % 20 == 0) limits.max_length = random() % 50;
      if (random() % 20 == 0) limits.max_depth = static_cast<int>(random() % 6);
      T fresh;
      Reused<T> reused;
      const absl::Status expected = grid::Decode(AsBytes(input), fresh, limits);
      ASSERT_EQ(grid::Decode(AsBytes(input), reused, limits), expected);
      if (!expected.ok()) fresh.clear();
      ASSERT_TRUE(*std::as_const(reused) == fresh);
      ++(expected.ok() ? decoded : refused);
    }
  }
  EXPECT_GT(decoded, refused / 4);
  EXPECT_GT(refused, 0);
}

TEST(ReusedValue, KeptFieldsEqualAFreshDecode) { ExpectSameAsFresh<KeptFields>(); }
TEST(ReusedValue, FreedFieldsEqualAFreshDecode) { ExpectSameAsFresh<FreedFields>(); }
TEST(ReusedValue, CommonTypesEqualAFreshDecode) { ExpectSameAsFresh<CommonFields>(); }

TEST(ReusedValue, DefaultAndMissingPayloadShowNoEarlierValue) {
  Received(Leaf{"secret", 1});
  Reused<Leaf> value;
  ASSERT_TRUE(grid::Decode(BytesView(), value).ok());
  EXPECT_EQ(std::as_const(value)->name, "~leaf");
  EXPECT_EQ(value->name, "~leaf");
}

TEST(ReusedValue, UnlistedFieldIsReset) {
  const std::vector<Unlisted> sent(1);
  Received(sent)->at(0).local = "secret";
  EXPECT_EQ(Received(sent)->at(0).local, "");
}

TEST(ReusedValue, NestedStringsAndMapNodesKeepTheirMemory) {
  using Leaves = std::map<std::string, Leaf>;
  const auto others = TakeIdle<Leaves>();
  Received(Leaves{{"a", Leaf{std::string(1000, 'x'), 1}}});
  for (const char* key : {"a", "another"}) {
    EXPECT_GE(Received(Leaves{{key, Leaf()}})->at(key).name.capacity(), 1000u) << key;
  }
}

TEST(ReusedValue, IdleValueReleasesItsPointers) {
  std::weak_ptr<Leaf> pointee;
  pointee = Received(std::vector<Pointers>(1))->at(0).shared;
  EXPECT_TRUE(pointee.expired());
}

using Listing = std::vector<Leaf>;
constexpr size_t kBound = Reused<Listing>::kMaxIdleBytes;

size_t CapacityOf(const Listing& listing) {
  size_t bytes = listing.capacity() * sizeof(Leaf);
  for (const Leaf& leaf : listing) bytes += leaf.name.capacity();
  return bytes;
}

TEST(ReusedValue, HugeValueIsNotKept) {
  const auto others = TakeIdle<Listing>();
  Received(Listing(1, Leaf{std::string(kBound, 'x'), 1}))->at(0).name.clear();
  EXPECT_EQ(CapacityOf(*Reused<Listing>::ForOverwrite()), 0u);
  Received(Listing(kBound / sizeof(Leaf) + 1))->clear();
  EXPECT_EQ(CapacityOf(*Reused<Listing>::ForOverwrite()), 0u);
}

TEST(ReusedValue, SmallMessageDoesNotHoldTheMemoryOfALargeOne) {
  const auto others = TakeIdle<Listing>();
  Received(Listing(1, Leaf{std::string(kBound / 2, 'x'), 1}));
  EXPECT_LT(CapacityOf(*Received(Listing(1))), 1000u);
}

TEST(ReusedValue, ValuesThatEachGrowAnotherElementStayBounded) {
  const auto others = TakeIdle<Listing>();
  size_t most = 0;
  for (size_t i = 0; i < 100; ++i) {
    Listing sent(100);
    sent[i].name.assign(kBound / 32, 'x');
    Received(sent);
    most = std::max(most, CapacityOf(*Reused<Listing>::ForOverwrite()));
  }
  EXPECT_GT(most, kBound / 2);
  EXPECT_LE(most, kBound);
}

TEST(ReusedValue, BoundsCoverAllIdleValuesTogether) {
  const auto count_kept = [](size_t bytes) {
    for (Reused<Listing>& value : TakeIdle<Listing>())
      *value = Listing(1, Leaf{std::string(bytes, 'x'), 1});
    size_t kept = 0;
    for (const Reused<Listing>& value : TakeIdle<Listing>()) kept += value->size();
    return kept;
  };
  EXPECT_EQ(count_kept(kBound / 4), 3u);
  EXPECT_EQ(count_kept(100), Reused<Listing>::kMaxIdle);
}

TEST(ReusedValue, IsDescribedAsItsValue) {
  const auto plain = internal::TypesOf<Leaf, NoPayload, WithAttachment<Listing>>();
  const auto reused = internal::TypesOf<Reused<Leaf>, NoPayload, WithAttachment<Reused<Listing>>>();
  EXPECT_EQ(reused.request, plain.request);
  EXPECT_EQ(reused.schemas, plain.schemas);
  EXPECT_TRUE(reused.messagepack);
}

}  // namespace grid::reused_test
