#include "tools/protoc/generator.h"

#include <google/protobuf/descriptor.pb.h>

#include <map>
#include <set>
#include <sstream>
#include <string_view>
#include <type_traits>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "tools/protoc/cpp_names.h"
#include "tools/protoc/handler_ids.h"

namespace grid::protoc {
namespace {

using google::protobuf::FileDescriptor;
using google::protobuf::MethodDescriptor;
using google::protobuf::ServiceDescriptor;

// That of a MessageType (grid/actor/message_type.h).
constexpr size_t kMaxMessageTypeBytes = 255;

// What a method's function can't be called: members of the generated classes and of grid::Actor that
// it would hide, macros that programs rely on, and keywords of the preprocessor and of GNU C++.
const std::set<std::string, std::less<>> kTaken = {
    "ActorClient",  "BasicActor",   "BasicService", "ClientTo", "EOF",
    "On",           "OnMailboxEnd", "OnOther",      "OnStart",  "OnStop",
    "ServiceActor", "ServiceBase",  "assert",       "errno",    "stderr",
    "stdin",        "stdout",       "to_",          "defined",  "typeof"};

using Values = std::map<std::string_view, std::string>;

// `text` with the values in place of their names, which are written as $name$.
std::string Fill(std::string_view text, const Values& values) {
  std::string filled;
  for (;;) {
    const size_t begin = text.find('$');
    filled += text.substr(0, begin);
    if (begin == text.npos) return filled;
    const size_t end = text.find('$', begin + 1);
    filled += values.at(text.substr(begin + 1, end - begin - 1));
    text.remove_prefix(end + 1);
  }
}

// The comment of a service or method as lines that begin with `indent`. A backslash at the end of a
// line would make the next one, too, a comment.
template <typename Descriptor>
std::string Comment(const Descriptor& descriptor, const std::string& indent) {
  google::protobuf::SourceLocation place;
  if (!descriptor.GetSourceLocation(&place)) return "";
  std::string text = place.leading_comments.empty() ? place.trailing_comments  //
                                                    : place.leading_comments;
  for (char& c : text) {
    if (c == '\r' || c == '\v' || c == '\f') c = ' ';
  }
  text.erase(text.find_last_not_of(" \t\n") + 1);
  std::string comment;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    line.erase(line.find_last_not_of(" \t\\") + 1);
    const bool spaced = line.empty() || line.front() == ' ';
    comment += indent + (spaced ? "//" : "// ") + line + "\n";
  }
  return comment;
}

struct Method {
  const MethodDescriptor* descriptor;
  std::string function;  // the virtual function, and that of the clients
  Values values = {};    // for Fill

  bool unary() const { return !descriptor->client_streaming() && !descriptor->server_streaming(); }
};

// "CartRpc", unless the package has something else of this name.
std::string ScopeName(const ServiceDescriptor& service) {
  const FileDescriptor& file = *service.file();
  const google::protobuf::DescriptorPool& pool = *file.pool();
  const std::string prefix = file.package().empty() ? "" : absl::StrCat(file.package(), ".");
  std::string name = absl::StrCat(service.name(), "Rpc");
  while (pool.FindFileContainingSymbol(prefix + name) != nullptr) name += "_";
  return name;
}

// An id that is derived from the name carries the name: another method may have the same number.
std::string IdArguments(const MethodDescriptor& method) {
  const std::string id = std::to_string(HandlerIdOf(method));
  return HasGivenId(method) ? id : absl::StrCat(id, ", \"", method.full_name(), "\"");
}

// Methods get their names first. `own` receives those of the template parameters and aliases, which
// must differ from them.
std::vector<Method> MethodsOf(const ServiceDescriptor& service, Values* own) {
  std::vector<Method> methods;
  NameScope names(kTaken);
  for (int i = 0; i < service.method_count(); ++i) {
    const MethodDescriptor* const method = service.method(i);
    methods.push_back({.descriptor = method, .function = names.Take(FunctionName(method->name()))});
  }
  names.Take(ScopeName(service));  // a constant can't have the name of its class
  for (const std::string_view name : {"Base", "Result", "To", "Token"}) {
    (*own)[name] = names.Take(name);
  }
  for (Method& method : methods) {
    const MethodDescriptor& descriptor = *method.descriptor;
    const std::optional<uint64_t> length = MaxLengthOf(descriptor);
    const std::string limits =
        length.has_value() ? absl::StrCat("{.max_length = ", *length, "}") : "";
    method.values = {{"function", method.function},
                     {"constant", names.Take("k" + UpperCamel(descriptor.name()))},
                     {"blocking", names.Take(absl::StrCat(descriptor.name(), "Blocking"))},
                     {"name", std::string(descriptor.full_name())},
                     {"id", IdArguments(descriptor)},
                     {"idempotent", descriptor.options().idempotency_level() !=
                                            google::protobuf::MethodOptions::IDEMPOTENCY_UNKNOWN
                                        ? ".Idempotent()"
                                        : ""},
                     {"limits", limits.empty() ? "" : ", " + limits},
                     {"stream_limits", limits.empty() ? "" : ", {}, " + limits},
                     {"Request", ClassName(*descriptor.input_type())},
                     {"Response", ClassName(*descriptor.output_type())}};
    method.values.insert(own->begin(), own->end());
  }
  return methods;
}

// One text for each kind of method.
struct Texts {
  std::string_view unary, server_streams, client_streams, both_stream;

  std::string For(const Method& method) const {
    const bool client = method.descriptor->client_streaming();
    const bool server = method.descriptor->server_streaming();
    const std::string_view text =
        client ? (server ? both_stream : client_streams) : (server ? server_streams : unary);
    return Fill(text, method.values);
  }
};

constexpr Texts kDefinition = {
    .unary = R"(  static constexpr ::grid::Method<$Request$, $Response$> $constant${
      ::grid::HandlerId{$id$}$idempotent$, "$name$"$limits$};
)",
    .server_streams =
        R"(  static constexpr ::grid::StreamHandler<$Request$, ::grid::NoPayload, $Response$> $constant${
      ::grid::HandlerId{$id$}, "$name$"$stream_limits$};
)",
    .client_streams =
        R"(  static constexpr ::grid::StreamHandler<::grid::NoPayload, $Request$, $Response$> $constant${
      ::grid::HandlerId{$id$}, "$name$"$stream_limits$};
)",
    .both_stream =
        R"(  static constexpr ::grid::StreamHandler<::grid::NoPayload, $Request$, $Response$> $constant${
      ::grid::HandlerId{$id$}, "$name$"$stream_limits$};
)"};

constexpr Texts kServiceFunction = {
    .unary =
        R"(    virtual $Result$ $function$(const $Request$& /*request*/, $Response$& /*response*/,
        ::grid::RequestContext& /*context*/) {
      return ::grid::generated::NotOverridden<$Result$>("$name$");
    }
)",
    .server_streams = R"(    virtual $Result$ $function$(const $Request$& /*request*/,
        ::grid::TypedStream<$Response$, ::grid::NoPayload>& /*responses*/,
        ::grid::RequestContext& /*context*/) {
      return ::grid::generated::NotOverridden<$Result$>("$name$");
    }
)",
    .client_streams =
        R"(    virtual $Result$ $function$(::grid::TypedStream<::grid::NoPayload, $Request$>& /*requests*/,
        $Response$& /*response*/, ::grid::RequestContext& /*context*/) {
      return ::grid::generated::NotOverridden<$Result$>("$name$");
    }
)",
    .both_stream =
        R"(    virtual $Result$ $function$(::grid::TypedStream<$Response$, $Request$>& /*stream*/,
        ::grid::RequestContext& /*context*/) {
      return ::grid::generated::NotOverridden<$Result$>("$name$");
    }
)"};

constexpr std::string_view kAddStream =
    R"(    methods.Add("$name$", $constant$, &$Base$::$function$);
)";
constexpr Texts kRegistration = {.unary = R"(    methods.Add($constant$, &$Base$::$function$);
)",
                                 .server_streams = kAddStream,
                                 .client_streams = kAddStream,
                                 .both_stream = kAddStream};

constexpr std::string_view kOpen =
    R"(    ::absl::StatusOr<::grid::TypedStream<$Request$, $Response$>> $function$(
        ::grid::OpenOptions options = {}) const {
      return $constant$.Open(to_, options);
    }
)";
constexpr Texts kClientFunction = {
    .unary = R"(    template <typename $Token$ = ::boost::asio::use_awaitable_t<>>
    auto $function$(const $Request$& request, ::grid::RequestOptions options = {},
        $Token$&& token = $Token$()) const {
      return $constant$.Call(to_, request, options, ::std::forward<$Token$>(token));
    }
    ::absl::StatusOr<$Response$> $blocking$(const $Request$& request,
        const ::grid::RequestOptions& options = {}) const {
      return $constant$.CallBlocking(to_, request, options);
    }
)",
    .server_streams =
        R"(    ::absl::StatusOr<::grid::TypedStream<::grid::NoPayload, $Response$>> $function$(
        const $Request$& request, ::grid::OpenOptions options = {}) const {
      return $constant$.Open(to_, request, options);
    }
)",
    .client_streams = kOpen,
    .both_stream = kOpen};

constexpr std::string_view kActorFunction =
    R"(    virtual $Result$ $function$(const $Request$& /*request*/, $Response$& /*response*/,
        ::grid::ActorContext& /*context*/) {
      return ::grid::generated::NotOverridden<$Result$>("$name$");
    }
)";

constexpr std::string_view kActorClientFunction =
    R"(    template <typename $Token$ = ::boost::asio::use_awaitable_t<>>
    auto $function$(const $Request$& request, $Token$&& token = $Token$()) const {
      return to_.Call($constant$, request, ::std::forward<$Token$>(token));
    }
)";

template <typename Text>
std::string ForEach(const std::vector<Method>& methods, const Text& text) {
  std::string all;
  for (const Method& method : methods) {
    if constexpr (std::is_same_v<Text, Texts>) {
      all += text.For(method);
    } else {
      all += Fill(text, method.values);
    }
  }
  return all;
}

// Why the service can't be served by an actor; OK if it can.
absl::Status CheckActor(const std::vector<Method>& methods) {
  for (const Method& method : methods) {
    const std::string name(method.descriptor->full_name());
    if (!method.unary()) {
      return absl::InvalidArgumentError(absl::StrCat(
          PlaceOf(*method.descriptor), name, " is a streaming method, which actors can't serve: ",
          "move it to another service, or leave out the option actors and serve it by handlers"));
    }
    if (name.size() > kMaxMessageTypeBytes) {
      return absl::InvalidArgumentError(
          absl::StrCat(PlaceOf(*method.descriptor), name, " has ", name.size(),
                       " bytes: for actors, names of methods have at most ", kMaxMessageTypeBytes));
    }
  }
  return absl::OkStatus();
}

// `text`, in which the names of the methods are no macros. Any header may define one: `major`,
// `linux`, `EINVAL`.
std::string WithoutMacros(const std::vector<Method>& methods, const std::string& text) {
  return ForEach(methods,
                 std::string_view("#pragma push_macro(\"$function$\")\n#undef $function$\n")) +
         text + ForEach(methods, std::string_view("#pragma pop_macro(\"$function$\")\n"));
}

absl::StatusOr<std::string> GenerateService(const ServiceDescriptor& service,
                                            const GeneratorOptions& options) {
  Values own;
  const std::vector<Method> methods = MethodsOf(service, &own);
  const absl::Status actor = CheckActor(methods);
  if (options.actors && !actor.ok()) return actor;

  std::string text = Comment(service, "");
  if (text.empty()) text = absl::StrCat("// The service ", service.full_name(), ".\n");
  text += "struct " + ScopeName(service) + " {\n  // Definitions that both ends share.\n\n";
  for (const Method& method : methods) {
    text += Comment(*method.descriptor, "  ") + kDefinition.For(method);
  }

  text += Fill(R"(
  // Handlers of a server: override them, and Register the object.
  template <typename $Result$>
  class BasicService {
   public:
    using ServiceBase = BasicService;
    virtual ~BasicService() = default;
)",
               own);
  text += ForEach(methods, kServiceFunction);
  text += Fill(R"(  };
  // Its functions run on worker threads, several at a time, and may block.
  using Service = BasicService<::absl::Status>;
  // Its functions are coroutines on the I/O thread.
  using CoroutineService = BasicService<::boost::asio::awaitable<::absl::Status>>;

  // Serves all methods with `service`, which lives as long as the registrar. The error is the first
  // one, with the name of its method; the other methods are registered then.
  template <typename Server>
  static ::absl::Status Register(::grid::Registrar& registrar, ::std::shared_ptr<Server> service,
      ::grid::RegisterOptions options = {}) {
    using $Base$ = typename Server::ServiceBase;
    ::grid::generated::Registration<$Base$> methods(registrar, ::std::move(service),
        ::std::move(options));
)",
               own);
  text += ForEach(methods, kRegistration);
  text += Fill(R"(    return methods.status();
  }

  // Calls the handlers over a Connection, a Subroute or an AnyPeer. Must live until a call
  // is awaited.
  template <typename $To$>
  class ClientTo {
   public:
    explicit ClientTo($To$ to) : to_(::std::move(to)) {}
)",
               own);
  text += ForEach(methods, kClientFunction);
  text += Fill(R"(
   private:
    $To$ to_;
  };
  using Client = ClientTo<::grid::Connection>;
)",
               own);

  if (actor.ok()) {
    text += Fill(R"(
  // An actor: override its functions.
  template <typename $Result$>
  class BasicActor : public ::grid::generated::ServiceActor {
   public:
    BasicActor() {
)",
                 own);
    text += ForEach(
        methods,
        std::string_view(
            R"(      ::grid::generated::ServiceActor::Serve($constant$, &BasicActor::$function$);
)"));
    text += "    }\n";
    text += ForEach(methods, kActorFunction);
    text += R"(  };
  // Its functions must not block.
  using Actor = BasicActor<::absl::Status>;
  // Its functions are coroutines.
  using CoroutineActor = BasicActor<::boost::asio::awaitable<::absl::Status>>;
  // For grid::Kind::messages, or the last argument of grid::Node::Host.
  static ::std::vector<::grid::DeclaredMessage> Messages() {
    return {
)";
    text += ForEach(methods, std::string_view("        $constant$,\n"));
    text += R"(    };
  }

  // Calls such actors. Each call completes with a grid::Answer.
  class ActorClient {
   public:
    explicit ActorClient(::grid::Recipients to) : to_(::std::move(to)) {}
)";
    text += ForEach(methods, kActorClientFunction);
    text += R"(
   private:
    ::grid::Recipients to_;
  };
)";
  }
  text += "};\n";
  return WithoutMacros(methods, text);
}

// The name of `file` as a part of a macro's.
std::string MacroName(const FileDescriptor& file) {
  std::string name;
  for (const char c : file.name()) {
    if (absl::ascii_isalnum(static_cast<unsigned char>(c))) {
      name += c;
    } else {
      name += absl::StrFormat("_%02x", static_cast<unsigned char>(c));
    }
  }
  return name;
}

void RemoveFields(google::protobuf::DescriptorProto* message) {
  message->clear_field();
  message->clear_oneof_decl();
  message->clear_options();  // a map entry without fields would be invalid
  for (auto& extension : *message->mutable_extension()) extension.clear_proto3_optional();
  for (auto& nested : *message->mutable_nested_type()) RemoveFields(&nested);
}

}  // namespace

void RewriteAsProto2(google::protobuf::FileDescriptorProto* file) {
  file->clear_syntax();
  for (auto& extension : *file->mutable_extension()) extension.clear_proto3_optional();
  // What editions change is in the fields.
  for (auto& message : *file->mutable_message_type()) RemoveFields(&message);
}

std::string FileStem(const FileDescriptor& file) {
  return std::string(absl::StripSuffix(file.name(), ".proto"));
}

absl::StatusOr<std::string> GenerateHeader(const FileDescriptor& file,
                                           const GeneratorOptions& options) {
  std::string text = Fill(R"(// Written by protoc-gen-grid from $file$. Do not edit.
#ifndef GRID_GENERATED_$macro$
#define GRID_GENERATED_$macro$

#include <memory>
#include <utility>
#include <optional>
#include <cstdint>

$include$ "$stem$.pb.h"
$include$ "grid/service.h"
$include$ "serialization/protobuf.h"
)",
                          {{"file", std::string(file.name())},
                           {"macro", MacroName(file)},
                           {"include", "#include"},
                           {"stem", FileStem(file)}});
  const std::string scope = Namespace(file);
  if (!scope.empty()) text += "\nnamespace " + scope + " {\n";
  for (int i = 0; i < file.service_count(); ++i) {
    absl::StatusOr<std::string> service = GenerateService(*file.service(i), options);
    if (!service.ok()) return service.status();
    text += "\n" + *service;
  }
  if (!scope.empty()) text += "\n}  // namespace " + scope + "\n";
  return text + "\n#endif\n";
}

}  // namespace grid::protoc
