#include "grid/admin/report/cluster_format.h"

#include <boost/json/object.hpp>
#include <map>
#include <utility>

#include "grid/membership/member.h"

namespace grid::admin {

namespace json = boost::json;

bool IsHiddenAttribute(const std::string& key) {
  return key.starts_with('_') || key == Member::kUrl;
}

json::array MembersToJson(const internal::ClusterReport& report) {
  std::map<std::string, json::object> values;
  for (const internal::ReportedValue& value : report.values) {
    values[value.member][value.key] = value.value;
  }
  json::array members;
  for (const internal::ReportedMember& member : report.members) {
    json::object attributes;
    for (const auto& [key, value] : member.attributes) {
      if (!IsHiddenAttribute(key)) attributes[key] = value;
    }
    members.push_back(json::object{{"name", member.name},
                                   {"state", member.state},
                                   {"incarnation", std::to_string(member.incarnation)},
                                   {"attributes", std::move(attributes)},
                                   {"values", std::move(values[member.name])}});
  }
  return members;
}

}  // namespace grid::admin
