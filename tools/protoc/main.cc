// protoc-gen-grid: the plug-in of protoc that writes interfaces for handlers and actors.
//
//   protoc --cpp_out=DIR --grid_out=DIR shop/cart.proto      writes shop/cart.grid.h
//
// Options:
//   protoc --grid_out=actors:DIR ...    an error where a service can't be served by actors
//   protoc --grid_out=ids:DIR ...       writes shop/cart.ids.txt instead: the handler ids of all files named
#include <google/protobuf/compiler/code_generator.h>
#include <google/protobuf/compiler/plugin.h>
#include <google/protobuf/compiler/plugin.pb.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream.h>

#include <iostream>
#include <memory>
#include <string>
#include <vector>

#include "tools/protoc/generator.h"
#include "tools/protoc/handler_ids.h"

#define GRID_PROTOBUF_HAS_EDITIONS (GOOGLE_PROTOBUF_VERSION >= 5027000)

namespace {

namespace protobuf = google::protobuf;

// The generated header uses only the names of messages and services, which mean the same in every edition.
// These are the numbers of plugin.proto and descriptor.proto, since older libraries lack their names.
constexpr uint64_t kSupportsEditions = 2;
constexpr int kFirstEdition = 998;  // proto2
constexpr int kLastEdition = 1001;  // 2024

class GridGenerator : public protobuf::compiler::CodeGenerator {
 public:
  uint64_t GetSupportedFeatures() const override {
    return FEATURE_PROTO3_OPTIONAL | kSupportsEditions;
  }
#if GRID_PROTOBUF_HAS_EDITIONS
  protobuf::Edition GetMinimumEdition() const override { return protobuf::Edition{kFirstEdition}; }
  protobuf::Edition GetMaximumEdition() const override { return protobuf::Edition{kLastEdition}; }
#endif

  bool Generate(const protobuf::FileDescriptor* file, const std::string& parameter,
                protobuf::compiler::GeneratorContext* context, std::string* error) const override {
    return GenerateAll({file}, parameter, context, error);
  }

  bool GenerateAll(const std::vector<const protobuf::FileDescriptor*>& files,
                   const std::string& parameter, protobuf::compiler::GeneratorContext* context,
                   std::string* error) const override {
    if (!parameter.empty() && parameter != "actors" && parameter != "ids") {
      *error = "unknown option: " + parameter + "; the options are: actors, ids";
      return false;
    }
    if (const absl::Status ids = grid::protoc::CheckHandlerIds(files); !ids.ok()) {
      *error = std::string(ids.message());
      return false;
    }
    if (parameter == "ids") {
      Write(grid::protoc::FileStem(*files.at(0)) + ".ids.txt", grid::protoc::ListHandlerIds(files),
            *context);
      return true;
    }
    for (const protobuf::FileDescriptor* file : files) {
      const absl::StatusOr<std::string> header =
          grid::protoc::GenerateHeader(*file, {.actors = parameter == "actors"});
      if (!header.ok()) {
        *error = std::string(header.status().message());
        return false;
      }
      Write(grid::protoc::FileStem(*file) + ".grid.h", *header, *context);
    }
    return true;
  }

 private:
  static void Write(const std::string& name, const std::string& text,
                    protobuf::compiler::GeneratorContext& context) {
    const std::unique_ptr<protobuf::io::ZeroCopyOutputStream> out(context.Open(name));
    protobuf::io::CodedOutputStream(out.get()).WriteString(text);
  }
};

#if !GRID_PROTOBUF_HAS_EDITIONS

// Does the work of PluginMain for a libprotoc that is older than the protoc that runs this program.
int ServeNewerProtoc(const GridGenerator& generator) {
  protobuf::compiler::CodeGeneratorRequest request;
  if (!request.ParseFromIstream(&std::cin)) {
    std::cerr << "protoc-gen-grid: standard input is not a request of protoc\n";
    return 1;
  }
  for (protobuf::FileDescriptorProto& file : *request.mutable_proto_file()) {
    grid::protoc::RewriteAsProto2(&file);
  }
  protobuf::compiler::CodeGeneratorResponse response;
  if (std::string error; !GenerateCode(request, generator, &response, &error)) {
    std::cerr << "protoc-gen-grid: " << error << "\n";
    return 1;
  }
  response.mutable_unknown_fields()->AddVarint(3, kFirstEdition);  // minimum_edition
  response.mutable_unknown_fields()->AddVarint(4, kLastEdition);   // maximum_edition
  return response.SerializeToOstream(&std::cout) && std::cout.flush() ? 0 : 1;
}

#endif

}  // namespace

int main(int argc, char* argv[]) {
  const GridGenerator generator;
#if !GRID_PROTOBUF_HAS_EDITIONS
  if (argc == 1) return ServeNewerProtoc(generator);
#endif
  return protobuf::compiler::PluginMain(argc, argv, &generator);
}
