#include "serialization/extensions.h"

#include <algorithm>

namespace grid {

Extensions Agree(const Extensions& ours, const Extensions& theirs) {
  Extensions agreed;
  for (const ExtensionName& feature : kExtensionNames) {
    agreed.*feature.value = std::min(ours.*feature.value, theirs.*feature.value);
  }
  if (agreed.fragments < kMinFragmentBytes) agreed.fragments = 0;
  if (agreed.fragments == 0) agreed.bulk = agreed.batches = agreed.unmasked = agreed.tls = 0;
  if (agreed.fragments == 0) agreed.reassemblies = 0;
  if (agreed.bulk == 0) agreed.unchecked = 0;
  if (agreed.zstd != 0) agreed.dictionaries = ours.dictionaries.CommonWith(theirs.dictionaries);
  return agreed;
}

}  // namespace grid
