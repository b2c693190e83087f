#include "handlers/internal/schema_of.h"

#include <algorithm>

namespace grid::internal {

Signature Signature::Of(const SchemaSources& sources) {
  const auto get = [](SchemaSource source) { return source != nullptr ? source() : Schema(); };
  return {get(sources.request), get(sources.input), get(sources.response)};
}

Schema SchemaBuilder::Build(Describe root) {
  SchemaBuilder builder;
  builder.IndexOf(root);
  return {.format = Schema::Format::kMessagePack, .types = std::move(builder.types_)};
}

uint32_t SchemaBuilder::IndexOf(Describe describe) {
  const auto known = std::find(described_.begin(), described_.end(), describe);
  const auto index = static_cast<uint32_t>(known - described_.begin());
  if (known != described_.end()) return index;
  described_.push_back(describe);
  types_.emplace_back();
  // Not in its place, which moves while its parts are added.
  ValueType type;
  try {
    describe(*this, type);
  } catch (...) {
    // From the constructor of a class of the program. Its values are converted without a schema.
    type = {.name = type.name};
  }
  types_[index] = std::move(type);
  return index;
}

}  // namespace grid::internal
