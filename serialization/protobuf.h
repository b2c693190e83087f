// Messages of Protocol Buffers as payloads, in their binary format:
//
//   #include "disk.pb.h"
//   #include "serialization/protobuf.h"
//
//   constexpr grid::SingleHandler<DiskInfoRequest, DiskInfo> kDiskInfo{grid::HandlerId{9}};
//
// Both ends must include this before they first use such a type in a handler. Only programs that
// include it need libprotobuf. tools/protoc makes whole interfaces from .proto files.
//
// Of DecodeLimits, max_length holds, for the whole message. The library of Protocol Buffers itself
// refuses more than 100 messages inside each other.
#ifndef GRID_SERIALIZATION_PROTOBUF_H_
#define GRID_SERIALIZATION_PROTOBUF_H_

#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>
#include <google/protobuf/descriptor_database.h>
#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <climits>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/str_cat.h"
#include "serialization/buffer.h"
#include "serialization/bytes.h"
#include "serialization/codec.h"

namespace grid {

namespace internal {
template <std::derived_from<google::protobuf::MessageLite> T>
inline constexpr bool kClearResets<T> = true;

// Adds `file` to `files`, behind all that it imports.
inline void AddProtoFile(const google::protobuf::FileDescriptor& file,
                         google::protobuf::FileDescriptorSet& files) {
  for (const google::protobuf::FileDescriptorProto& added : files.file()) {
    if (added.name() == file.name()) return;
  }
  for (int i = 0; i < file.dependency_count(); ++i) {
    if (file.dependency(i) != nullptr) AddProtoFile(*file.dependency(i), files);
  }
  file.CopyTo(files.add_file());
}

// An Any may hold a message of any file that the program has linked.
inline void AddFilesForAny(google::protobuf::FileDescriptorSet& files) {
  using google::protobuf::DescriptorPool;
  const auto defines_any = [](const auto& file) {
    return file.name() == "google/protobuf/any.proto";
  };
  if (std::none_of(files.file().begin(), files.file().end(), defines_any)) return;
  std::vector<std::string> names;
  DescriptorPool::internal_generated_database()->FindAllFileNames(&names);
  for (const std::string& name : names) {
    if (const auto* file = DescriptorPool::generated_pool()->FindFileByName(name))
      AddProtoFile(*file, files);
  }
}
}  // namespace internal

template <std::derived_from<google::protobuf::MessageLite> T>
struct Codec<T> {
  static size_t SizeBound(const T& value) { return value.ByteSizeLong(); }

  // Fails for a message without its required fields, and for one of more than 2 GiB.
  static absl::Status Encode(const T& value, Buffer& out) {
    if (!value.IsInitialized()) return Incomplete(value);
    const size_t before = out.size(), size = value.ByteSizeLong();
    if (size > INT_MAX) {
      return absl::InvalidArgumentError(absl::StrCat(value.GetTypeName(), " of ", size, " bytes"));
    }
    out.Resize(before + size);
    value.SerializeWithCachedSizesToArray(out.data() + before);
    return absl::OkStatus();
  }

  static absl::Status Decode(BytesView bytes, T& value, const DecodeLimits& limits) {
    if (bytes.size() > std::min<size_t>(limits.max_length, INT_MAX)) {
      return absl::InvalidArgumentError(
          absl::StrCat("the message is longer than the limit (", limits.max_length, " bytes)"));
    }
    if (!value.ParsePartialFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return absl::InvalidArgumentError(absl::StrCat("not a ", value.GetTypeName()));
    }
    return value.IsInitialized() ? absl::OkStatus() : Incomplete(value);
  }

  // For the library: the message's full name, and a FileDescriptorSet that defines it. Both stay
  // empty for a message of the lite runtime, which has no descriptor.
  static void DescribeProtobuf(std::string& name, std::vector<uint8_t>& descriptors) {
    if constexpr (std::derived_from<T, google::protobuf::Message>) {
      const google::protobuf::Descriptor* const type = T().GetDescriptor();
      google::protobuf::FileDescriptorSet files;
      internal::AddProtoFile(*type->file(), files);
      internal::AddFilesForAny(files);
      const std::string bytes = files.SerializeAsString();
      descriptors.assign(bytes.begin(), bytes.end());
      name = type->full_name();
    }
  }

 private:
  static absl::Status Incomplete(const T& value) {
    return absl::InvalidArgumentError(
        absl::StrCat(value.GetTypeName(), " without ", value.InitializationErrorString()));
  }
};

}  // namespace grid

#endif  // GRID_SERIALIZATION_PROTOBUF_H_
