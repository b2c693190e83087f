#include "tools/protoc/handler_ids.h"

#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/unknown_field_set.h>

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "absl/strings/str_cat.h"
#include "handlers/handler_id.h"

namespace grid::protoc {
namespace {

using google::protobuf::FileDescriptor;
using google::protobuf::MethodDescriptor;

// Their numbers in grid/handler_id.proto.
constexpr int kHandlerIdOption = 74207;
constexpr int kMaxLengthOption = 74208;

std::optional<uint64_t> OptionOf(const google::protobuf::Message& options, int number) {
  // Read anew: a program that knows the extension has it among the known fields.
  google::protobuf::UnknownFieldSet fields;
  if (!fields.ParseFromString(options.SerializeAsString())) return std::nullopt;
  std::optional<uint64_t> value;
  for (int i = 0; i < fields.field_count(); ++i) {
    const google::protobuf::UnknownField& field = fields.field(i);
    if (field.number() == number && field.type() == google::protobuf::UnknownField::TYPE_VARINT) {
      value = field.varint();
    }
  }
  return value;
}

std::optional<uint64_t> GivenId(const MethodDescriptor& method) {
  return OptionOf(method.options(), kHandlerIdOption);
}

bool IsForUsers(uint64_t id) {
  return id >= 1 && id <= HandlerId::kMax &&
         (id < HandlerId::kFirstOwn || id > HandlerId::kLastOwn);
}

template <typename Visit>
void ForEachMethod(const std::vector<const FileDescriptor*>& files, const Visit& visit) {
  for (const FileDescriptor* file : files) {
    for (int s = 0; s < file->service_count(); ++s) {
      for (int m = 0; m < file->service(s)->method_count(); ++m) {
        visit(*file->service(s)->method(m));
      }
    }
  }
}

// `file` behind all that it imports, each once.
void Collect(const FileDescriptor* file, std::set<const FileDescriptor*>& seen,
             std::vector<const FileDescriptor*>& files) {
  if (!seen.insert(file).second) return;
  for (int i = 0; i < file->dependency_count(); ++i) Collect(file->dependency(i), seen, files);
  files.push_back(file);
}

}  // namespace

std::optional<uint64_t> MaxLengthOf(const MethodDescriptor& method) {
  const std::optional<uint64_t> own = OptionOf(method.options(), kMaxLengthOption);
  return own.has_value() ? own : OptionOf(method.service()->options(), kMaxLengthOption);
}

int HandlerIdOf(const MethodDescriptor& method) {
  const std::optional<uint64_t> given = GivenId(method);
  return given.has_value() ? static_cast<int>(*given) : DerivedId(method.full_name());
}

bool HasGivenId(const MethodDescriptor& method) { return GivenId(method).has_value(); }

absl::Status CheckHandlerIds(const std::vector<const FileDescriptor*>& files) {
  std::set<const FileDescriptor*> seen;
  std::vector<const FileDescriptor*> all;
  for (const FileDescriptor* file : files) Collect(file, seen, all);

  absl::Status status;
  std::map<int, const MethodDescriptor*> methods;
  ForEachMethod(all, [&](const MethodDescriptor& method) {
    const std::optional<uint64_t> given = GivenId(method);
    if (given.has_value() && !IsForUsers(*given)) {
      status.Update(absl::InvalidArgumentError(
          absl::StrCat(PlaceOf(method), method.full_name(), ": (grid.handler_id) = ", *given,
                       " is not one of 1 to ", HandlerId::kFirstOwn - 1, " and ",
                       HandlerId::kLastOwn + 1, " to ", HandlerId::kMax)));
    }
    const auto [other, is_new] = methods.emplace(HandlerIdOf(method), &method);
    if (is_new) return;
    status.Update(absl::AlreadyExistsError(
        absl::StrCat(PlaceOf(method), method.full_name(), " and ", other->second->full_name(),
                     " both have the handler id ", other->first,
                     ": give one of them another, by the option (grid.handler_id)")));
  });
  return status;
}

std::string ListHandlerIds(const std::vector<const FileDescriptor*>& files) {
  std::string list;
  ForEachMethod(files, [&](const MethodDescriptor& method) {
    absl::StrAppend(&list, HandlerIdOf(method), " ", method.full_name(), "\n");
  });
  return list;
}

std::string PlaceOf(const MethodDescriptor& method) {
  google::protobuf::SourceLocation place;
  if (!method.GetSourceLocation(&place)) return absl::StrCat(method.file()->name(), ": ");
  return absl::StrCat(method.file()->name(), ":", place.start_line + 1, ":", place.start_column + 1,
                      ": ");
}

}  // namespace grid::protoc
