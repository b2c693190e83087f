// SortedList: a sorted set whose elements can also be read by position, as a rotation needs it.
//
// The elements are kept in blocks, so a change moves only those of one block.
#ifndef GRID_GRID_ACTOR_INTERNAL_LOCATE_SORTED_LIST_H_
#define GRID_GRID_ACTOR_INTERNAL_LOCATE_SORTED_LIST_H_

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <utility>
#include <vector>

namespace grid::internal {

template <typename T, typename Less>
class SortedList {
 public:
  size_t size() const { return blocks_.empty() ? 0 : blocks_.back().end; }
  bool empty() const { return blocks_.empty(); }
  void clear() { blocks_.clear(); }

  const T& operator[](size_t position) const {
    const Block& block = *std::ranges::upper_bound(blocks_, position, {}, &Block::end);
    return block.items[block.items.size() - (block.end - position)];
  }
  bool Contains(const T& item) const {
    return !empty() && std::ranges::binary_search(blocks_[BlockOf(item)].items, item, Less());
  }
  std::vector<T> ToVector() const {
    std::vector<T> all;
    all.reserve(size());
    for (const Block& block : blocks_)
      all.insert(all.end(), block.items.begin(), block.items.end());
    return all;
  }

  // Adds or removes `item`. False if nothing has changed.
  bool Set(const T& item, bool contained) {
    if (empty()) {
      if (contained) blocks_.push_back({{item}, 1});
      return contained;
    }
    const auto block = blocks_.begin() + static_cast<ptrdiff_t>(BlockOf(item));
    std::vector<T>& items = block->items;
    const auto at = std::ranges::lower_bound(items, item, Less());
    if (contained == (at != items.end() && !Less()(item, *at))) return false;
    if (contained) {
      items.insert(at, item);
    } else {
      items.erase(at);
    }
    for (auto one = block; one != blocks_.end(); ++one)
      one->end = contained ? one->end + 1 : one->end - 1;
    if (items.empty()) {
      blocks_.erase(block);
    } else if (items.size() == 2 * kHalfBlock) {
      Block upper{{std::make_move_iterator(items.begin() + kHalfBlock),
                   std::make_move_iterator(items.end())},
                  block->end};
      items.resize(kHalfBlock);
      block->end -= kHalfBlock;
      blocks_.insert(block + 1, std::move(upper));
    }
    return true;
  }

 private:
  static constexpr size_t kHalfBlock = 256;
  struct Block {
    std::vector<T> items;  // never empty
    size_t end;            // the position after its last item
  };

  // The block that has `item`, or would get it. There must be one.
  size_t BlockOf(const T& item) const {
    const auto is_before = [&](const Block& block) { return Less()(block.items.back(), item); };
    return static_cast<size_t>(std::partition_point(blocks_.begin(), blocks_.end() - 1, is_before) -
                               blocks_.begin());
  }

  std::vector<Block> blocks_;
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_LOCATE_SORTED_LIST_H_
