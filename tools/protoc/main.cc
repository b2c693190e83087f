// protoc-gen-grid: the plug-in of protoc that writes interfaces for handlers and actors.
//
//   protoc --cpp_out=DIR --grid_out=DIR shop/cart.proto      writes shop/cart.grid.h
//
// Options:
//   protoc --grid_out=actors:DIR ...    an error where a service can't be served by actors
//   protoc --grid_out=ids:DIR ...       writes shop/cart.ids.txt instead: the handler ids of all files named
#include <google/protobuf/compiler/code_generator.h>
#include <google/protobuf/compiler/plugin.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream.h>

#include <memory>
#include <string>
#include <vector>

#include "tools/protoc/generator.h"
#include "tools/protoc/handler_ids.h"

namespace {

namespace protobuf = google::protobuf;

class GridGenerator : public protobuf::compiler::CodeGenerator {
 public:
  uint64_t GetSupportedFeatures() const override { return FEATURE_PROTO3_OPTIONAL; }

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

}  // namespace

int main(int argc, char* argv[]) {
  const GridGenerator generator;
  return protobuf::compiler::PluginMain(argc, argv, &generator);
}
