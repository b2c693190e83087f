#include "serialization/json.h"

#include <boost/json.hpp>

#include "serialization/internal/read_json.h"

namespace grid {

std::string Json::Text() const { return boost::json::serialize(value) + '\n'; }

void Json::msgpack_unpack(const msgpack::object& object) {
  const bool is_bin = object.type == msgpack::type::BIN;
  if (!is_bin && object.type != msgpack::type::STR) throw msgpack::type_error();
  const std::string_view text(is_bin ? object.via.bin.ptr : object.via.str.ptr,
                              is_bin ? object.via.bin.size : object.via.str.size);
  internal::JsonDocument document = internal::ReadJson(text);
  if (document.error) throw boost::system::system_error(document.error);
  value = std::move(document.value);
}

}  // namespace grid
