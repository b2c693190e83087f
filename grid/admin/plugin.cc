#include "grid/plugin.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <exception>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <utility>

#include "absl/algorithm/container.h"
#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "grid/actor/internal/isolated/isolated_main.h"
#include "grid/actor/internal/isolated/isolated_pipe.h"
#include "grid/actor/internal/supervise/hosted_kinds.h"
#include "grid/actor/isolated_processes.h"
#include "grid/admin/plugin_trial.h"
#include "grid/base/internal/diverted_handlers.h"
#include "grid/node/node_control.h"
#include "grid/node/node_parts.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/handler_table.h"
#include "handlers/internal/user_code.h"

namespace grid {
namespace {

namespace fs = std::filesystem;

constexpr size_t kMaxPluginBytes = size_t{1} << 30;

absl::Status NotLoadable(const fs::path& path, const std::string& why) {
  return absl::InvalidArgumentError(absl::StrCat(path.string(), ": ", why));
}

// Sorted, and without hidden entries, such as the copies that editors and rsync make.
absl::StatusOr<std::vector<fs::path>> EntriesOf(const fs::path& folder) {
  std::vector<fs::path> entries;
  std::error_code error;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    if (!entry->path().filename().string().starts_with('.')) entries.push_back(entry->path());
  }
  if (error) return NotLoadable(folder, error.message());
  std::sort(entries.begin(), entries.end());
  return entries;
}

bool HasRange(std::string_view bytes, size_t offset, size_t size) {
  return offset <= bytes.size() && size <= bytes.size() - offset;
}

// The segments of an ELF file, or nullopt if one ends behind its bytes. dlopen would map it all the
// same, and the process would die of SIGBUS. dlopen reports other damage to the headers by itself.
std::optional<std::vector<ElfW(Phdr)>> ElfSegments(std::string_view bytes) {
  ElfW(Ehdr) header;
  ElfW(Phdr) segment;
  std::vector<ElfW(Phdr)> segments;
  if (!bytes.starts_with(ELFMAG)) return segments;
  if (!HasRange(bytes, 0, sizeof(header))) return std::nullopt;
  std::memcpy(&header, bytes.data(), sizeof(header));
  if (header.e_phentsize != sizeof(segment)) return segments;
  if (!HasRange(bytes, header.e_phoff, header.e_phnum * sizeof(segment))) return std::nullopt;
  for (size_t i = 0; i < header.e_phnum; ++i) {
    std::memcpy(&segment, &bytes[header.e_phoff + i * sizeof(segment)], sizeof(segment));
    if (!HasRange(bytes, segment.p_offset, segment.p_filesz)) return std::nullopt;
    segments.push_back(segment);
  }
  return segments;
}

// Whether the file needs a library that this process has not loaded.
bool NeedsNewLibrary(std::string_view bytes, const std::vector<ElfW(Phdr)>& segments) {
  size_t string_table = 0;
  std::vector<size_t> names;
  for (const auto& segment : segments) {
    if (segment.p_type != PT_DYNAMIC) continue;
    ElfW(Dyn) entry;
    for (size_t at = 0; at + sizeof(entry) <= segment.p_filesz; at += sizeof(entry)) {
      std::memcpy(&entry, &bytes[segment.p_offset + at], sizeof(entry));
      if (entry.d_tag == DT_STRTAB) string_table = entry.d_un.d_ptr;
      if (entry.d_tag == DT_NEEDED) names.push_back(entry.d_un.d_val);
    }
  }
  for (const auto& segment : segments) {
    for (const size_t name : names) {
      const size_t at = string_table + name - segment.p_vaddr;
      if (segment.p_type != PT_LOAD || at >= segment.p_filesz) continue;
      const std::string text(bytes.substr(segment.p_offset + at, PATH_MAX));
      void* const library = dlopen(text.c_str(), RTLD_LAZY | RTLD_NOLOAD);
      if (library == nullptr) return true;
      dlclose(library);
    }
  }
  return false;
}

bool EveryUserCanWrite(const fs::path& path) {
  std::error_code ignored;
  if ((fs::status(path, ignored).permissions() & fs::perms::others_write) == fs::perms::none) {
    return false;
  }
  struct statvfs volume = {};
  return statvfs(path.c_str(), &volume) != 0 || (volume.f_flag & ST_RDONLY) == 0;
}

// Releases are not compatible as binaries, and dlopen already runs constructors. So the release is read
// from the bytes of the file.
absl::Status CheckPluginBytes(const fs::path& path, std::string_view bytes) {
  if (!ElfSegments(bytes).has_value()) return NotLoadable(path, "is truncated; copy it again");
  constexpr std::string_view kMark = "grid plugin for release ";
  const size_t mark = bytes.find(kMark);
  if (mark == std::string::npos) {
    return NotLoadable(
        path, "is not a plugin: it has no GRID_PLUGIN; keep other libraries in another folder");
  }
  const std::string_view behind = bytes.substr(mark + kMark.size(), 32);
  const std::string release(behind.substr(0, behind.find('\0')));
  if (release == GRID_VERSION) return absl::OkStatus();
  return NotLoadable(path, absl::StrCat("was built for release ", release,
                                        ", but this is release " GRID_VERSION "; build it again"));
}

// A trial runs static constructors a second time, so plugins that can't register messages skip it.
absl::Status CheckPluginMessages(const fs::path& path, std::string_view bytes) {
  constexpr std::string_view kMangledNamespace = "6google8protobuf";
  const auto segments = ElfSegments(bytes);
  const bool may_register = bytes.contains(kMangledNamespace) ||
                            (segments.has_value() && NeedsNewLibrary(bytes, *segments));
  const auto conflict = may_register ? internal::FindProtobufConflict(path) : std::nullopt;
  if (!conflict.has_value()) return absl::OkStatus();
  return NotLoadable(
      path, absl::StrCat("repeats Protobuf definitions that this process already has (", *conflict,
                         "); remove this file, or remove the plugin that it replaces and restart. "
                         "Plugins can share messages through a shared library"));
}

absl::Status CheckPlugin(const fs::path& path, bool may_run_code) {
  std::error_code error;
  const fs::file_status status = fs::status(path, error);
  if (error) return NotLoadable(path, error.message());
  if (!fs::is_regular_file(status)) return NotLoadable(path, "is not a regular file");
  const fs::path realm = path.parent_path();
  for (const fs::path& part : {path, realm, realm.parent_path()}) {
    if (EveryUserCanWrite(part)) {
      return NotLoadable(part, "every user can write to it; run chmod o-w on it");
    }
  }
  const size_t size = fs::file_size(path, error);
  if (error) return NotLoadable(path, error.message());
  if (size > kMaxPluginBytes) {
    return NotLoadable(path, absl::StrCat("has more than ", kMaxPluginBytes, " bytes"));
  }
  if (size == 0) return CheckPluginBytes(path, "");
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  void* const bytes = file < 0 ? MAP_FAILED : mmap(nullptr, size, PROT_READ, MAP_PRIVATE, file, 0);
  const int cause = errno;
  if (file >= 0) close(file);
  if (bytes == MAP_FAILED) return NotLoadable(path, std::generic_category().message(cause));
  const absl::Cleanup unmap = [&] { munmap(bytes, size); };
  const std::string_view content(static_cast<const char*>(bytes), size);
  const absl::Status usable = CheckPluginBytes(path, content);
  return usable.ok() && may_run_code ? CheckPluginMessages(path, content) : usable;
}

absl::Status InPlugin(const std::string& path, const absl::Status& status) {
  return {status.code(), absl::StrCat(path, ": ", status.message())};
}

bool IsAtItsPath(const internal::PluginFile& file) {
  struct stat opened = {}, named = {};
  return fstat(file.descriptor, &opened) == 0 && stat(file.path.c_str(), &named) == 0 &&
         opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

// Like dlopen, this keeps the first file of each path until the process ends.
absl::StatusOr<const internal::PluginFile*> OpenPlugin(const std::string& path) {
  static std::mutex mutex;
  static auto* const files = new std::map<std::string, internal::PluginFile>;
  const std::lock_guard lock(mutex);
  const bool is_new = !files->contains(path);
  if (absl::Status usable = CheckPlugin(path, /*may_run_code=*/is_new); !usable.ok()) return usable;
  if (is_new) {
    const int opened = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (opened < 0) return NotLoadable(path, std::generic_category().message(errno));
    const absl::Cleanup close_opened = [opened] { close(opened); };
    // The start of an isolated actor's process overwrites the lower numbers.
    const int descriptor = fcntl(opened, F_DUPFD_CLOEXEC, internal::kIsolatedPluginFd + 1);
    if (descriptor < 0) return NotLoadable(path, std::generic_category().message(errno));
    void* const library = dlopen(path.c_str(), RTLD_NOW | RTLD_LOCAL);
    if (library == nullptr) {
      close(descriptor);
      return absl::InvalidArgumentError(dlerror());  // which names the file
    }
    files->emplace(path, internal::PluginFile{path, descriptor, library});
  }
  return &std::as_const(*files).at(path);
}

absl::Status CallPlugin(const internal::PluginFile& file, Node& node) {
  const std::string realm = fs::path(file.path).parent_path().filename();
  void* const entry = dlsym(file.library, "grid_plugin_load");
  if (entry == nullptr) return absl::InvalidArgumentError("is not a plugin: it has no GRID_PLUGIN");
  absl::Status status;
  try {
    reinterpret_cast<void (*)(Node&, const std::string&, absl::Status&)>(entry)(node, realm,
                                                                                status);
  } catch (...) {
    status = absl::InternalError(internal::ExceptionText(std::current_exception()));
  }
  status.Update(internal::AdditionsOf(node).wrong);
  return status;
}

// Whether a plugin with `kinds` is a later version of one with `others`. Nothing: they share no path.
std::optional<bool> Replaces(const KindTable& kinds, const KindTable& others) {
  for (const auto& [path, kind] : kinds.kinds()) {
    if (const Kind* const other = others.Find(kind.path)) return kind.version > other->version;
  }
  return std::nullopt;
}

// Runs plugins and collects their kinds and handlers, which reach the node only with Commit. Those of
// a plugin that fails are discarded.
class PluginLoader final : public Registrar {
 public:
  explicit PluginLoader(Node& node)
      : node_(node),
        core_(*internal::CoreAccess::Of(node.manager())),
        table_(core_.context().handlers),
        added_(internal::AdditionsOf(node)),
        kinds_(added_.kinds),
        owners_(added_.plugin_handlers) {}

  absl::Status Run(const internal::PluginFile& file) {
    path_ = file.path;
    own_handlers_.clear();
    KindTable earlier_kinds = std::exchange(added_.kinds, {});
    const absl::Status earlier_error = std::exchange(added_.wrong, {});
    const internal::DivertedHandlers outer = internal::diverted_handlers;
    internal::diverted_handlers = {.from = &table_, .to = this};
    absl::Status status = CallPlugin(file, node_);
    internal::diverted_handlers = outer;
    added_.wrong = earlier_error;
    const auto own =
        std::make_shared<const KindTable>(std::exchange(added_.kinds, std::move(earlier_kinds)));
    KindTable all = kinds_;
    for (const auto& [path, kind] : own->kinds()) {
      Kind marked = kind;
      marked.plugin = std::make_shared<const internal::PluginFile>(file);
      status.Update(all.Add(std::move(marked)));
    }
    if (const auto hosted = internal::HostedKindsOf(node_)) {
      status.Update(internal::ExtendedKinds(*hosted, all).status());
    }
    for (const auto& [key, add] : own_handlers_) {
      const auto owner = owners_.find(key);
      if (owner == owners_.end() || Replaces(*own, *owner->second).has_value()) continue;
      status.Update(absl::AlreadyExistsError(
          absl::StrCat("handler ", key.first, " is registered already by another plugin")));
    }
    if (!status.ok()) return InPlugin(path_, status);
    kinds_ = std::move(all);
    for (auto& [key, add] : own_handlers_) {
      std::shared_ptr<const KindTable>& owner = owners_[key];
      if (owner != nullptr && !Replaces(*own, *owner).value_or(false)) continue;
      owner = own;
      handlers_[key] = std::move(add);
    }
    return absl::OkStatus();
  }

  absl::Status Commit() {
    for (const auto& [key, add] : handlers_) {
      // A predecessor's handler that is served already has to stay.
      absl::Status status = added_.plugin_handlers.contains(key) ? absl::OkStatus() : add();
      if (!status.ok()) return status;
      added_.plugin_handlers[key] = owners_[key];
      table_.Pin(key.first, key.second);  // a later version relies on it
    }
    added_.kinds = std::move(kinds_);
    return absl::OkStatus();
  }

 private:
  using Key = internal::NodeAdditions::HandlerKey;

  absl::Status RegisterSingle(SingleSpec spec, SingleFunction function) override {
    return Collect(std::move(spec), function);
  }
  absl::Status RegisterSingle(SingleSpec spec, SingleCoroutine function) override {
    return Collect(std::move(spec), function);
  }
  absl::Status RegisterSingle(SingleSpec spec, SingleStarter function) override {
    return Collect(std::move(spec), function);
  }
  absl::Status RegisterStream(StreamSpec spec, StreamFunction function) override {
    return Collect(std::move(spec), function);
  }
  absl::Status RegisterStream(StreamSpec spec, StreamCoroutine function) override {
    return Collect(std::move(spec), function);
  }
  absl::Status RegisterStream(StreamSpec spec, StreamStarter function) override {
    return Collect(std::move(spec), function);
  }

  absl::Status RegisterAll(absl::FunctionRef<absl::Status(Registrar&)> add) override {
    const std::unique_ptr<HandlerTable> trial = EmptyTable();
    if (absl::Status status = add(*trial); !status.ok()) return status;
    for (const HandlerEntry* const entry : trial->All()) {
      if (IsTaken(Key(entry->id.value(), entry->subroute))) return TakenError(entry->id);
    }
    return add(*this);
  }

  std::unique_ptr<HandlerTable> EmptyTable() const {
    auto table = std::make_unique<HandlerTable>();
    if (const auto& codec = core_.context().codec; codec.ok())
      table->set_dictionaries((*codec)->dictionaries());
    return table;
  }

  static absl::Status TakenError(HandlerId id) {
    return absl::AlreadyExistsError(
        absl::StrCat("handler ", id.value(),
                     " is registered already; a plugin's new version must host its kinds before "
                     "it repeats handlers"));
  }

  bool IsTaken(const Key& key) const {
    if (own_handlers_.contains(key)) return true;
    const auto owner = owners_.find(key);
    if (owner == owners_.end()) return table_.Share(key.first, key.second) != nullptr;
    return !Replaces(added_.kinds, *owner->second).has_value() && !MayPrecede(*owner->second);
  }

  // A start may load a plugin after its successor, and that plugin may register its handlers before
  // its kinds. Run checks such handlers once the kinds are known.
  bool MayPrecede(const KindTable& others) const {
    const std::string realm = fs::path(path_).parent_path().filename();
    return !core_.IsRunning() && absl::c_any_of(others.kinds(), [&](const auto& entry) {
      return entry.second.version > 0 && entry.first.starts_with(realm + "/");
    });
  }

  template <typename Spec, typename Function>
  static absl::Status AddTo(HandlerTable& table, const Spec& spec, const Function& function) {
    if constexpr (std::is_same_v<Spec, SingleSpec>) {
      return table.RegisterSingle(spec, function);
    } else {
      return table.RegisterStream(spec, function);
    }
  }

  template <typename Spec, typename Function>
  absl::Status Collect(Spec spec, const Function& function) {
    std::vector<std::string> subroutes = spec.subroutes;
    if (subroutes.empty() || !spec.subroute.empty()) subroutes.push_back(spec.subroute);
    for (const std::string& subroute : subroutes) {
      if (IsTaken(Key(spec.id.value(), subroute))) return TakenError(spec.id);
    }
    // A plugin without versions may call its handlers while it is loaded into a running node. The others
    // get the errors of a registration from an empty table.
    const bool at_once =
        core_.IsRunning() && absl::c_all_of(added_.kinds.kinds(), [](const auto& entry) {
          return entry.second.version == 0;
        });
    if (absl::Status added = AddTo(at_once ? table_ : *EmptyTable(), spec, function); !added.ok())
      return added;
    spec.subroutes.clear();
    // The id only refers to its name.
    const std::string name(spec.id.name());
    for (const std::string& subroute : subroutes) {
      spec.subroute = subroute;
      own_handlers_[Key(spec.id.value(), subroute)] = [table = &table_, path = path_, name, spec,
                                                       at_once, function]() mutable {
        spec.id = spec.id.Named(name);
        return at_once ? absl::OkStatus() : InPlugin(path, AddTo(*table, spec, function));
      };
    }
    return absl::OkStatus();
  }

  Node& node_;
  internal::ManagerCore& core_;
  HandlerTable& table_;
  internal::NodeAdditions& added_;
  KindTable kinds_;
  internal::NodeAdditions::HandlerOwners owners_;
  std::map<Key, std::function<absl::Status()>> handlers_;
  // Of the plugin that is running.
  std::map<Key, std::function<absl::Status()>> own_handlers_;
  std::string path_;
};

absl::StatusOr<std::vector<std::string>> FindPlugins(const std::string& folder) {
  const absl::StatusOr<std::vector<fs::path>> realms = EntriesOf(folder);
  if (!realms.ok()) return realms.status();
  std::vector<std::string> found;
  for (const fs::path& subfolder : *realms) {
    if (std::error_code ignored; !fs::is_directory(subfolder, ignored)) {
      if (subfolder.extension() != ".so") continue;
      return NotLoadable(subfolder, "move it into a subfolder that is named after its realm");
    }
    const absl::StatusOr<std::vector<fs::path>> files = EntriesOf(subfolder);
    if (!files.ok()) return files.status();
    const std::string realm = subfolder.filename();
    for (const fs::path& path : *files) {
      if (path.extension() != ".so") continue;
      if (const absl::Status valid = Name::Parse(realm + "/kind/name").status(); !valid.ok()) {
        return NotLoadable(subfolder,
                           absl::StrCat("is not the name of a realm: ", valid.message()));
      }
      found.push_back(path);
    }
  }
  return found;
}

}  // namespace

absl::StatusOr<std::vector<std::string>> LoadPlugins(Node& node, const std::string& folder) {
  absl::StatusOr<std::vector<std::string>> found = FindPlugins(folder);
  if (!found.ok()) return found;
  PluginLoader loader(node);
  absl::Status status;
  for (auto path = found->begin(); status.ok() && path != found->end(); ++path) {
    const absl::StatusOr<const internal::PluginFile*> file = OpenPlugin(*path);
    status = file.ok() ? loader.Run(**file) : file.status();
  }
  // A host may go on with the plugins before the one that has failed.
  status.Update(loader.Commit());
  if (!status.ok()) return status;
  return found;
}

absl::Status LoadNewPlugins(Node& node, const std::string& folder,
                            std::vector<std::string>* loaded) {
  const absl::StatusOr<std::vector<std::string>> found = FindPlugins(folder);
  if (!found.ok()) return found.status();
  for (const std::string& path : *found) {
    if (std::ranges::contains(*loaded, path)) continue;
    const absl::StatusOr<const internal::PluginFile*> file = OpenPlugin(path);
    if (!file.ok()) return file.status();
    if (!IsAtItsPath(**file)) {
      return NotLoadable(path,
                         "an earlier file of this name can't be unloaded; use a new file name");
    }
    PluginLoader loader(node);
    absl::Status status = loader.Run(**file);
    if (status.ok()) status = loader.Commit();
    if (status.ok()) status = InPlugin(path, node.HostAddedKinds());
    if (!status.ok()) return status;
    loaded->push_back(path);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> CheckPlugins(const std::string& folder) {
  absl::StatusOr<std::vector<std::string>> found = FindPlugins(folder);
  if (!found.ok()) return found;
  for (const std::string& path : *found) {
    if (absl::Status usable = CheckPlugin(path, /*may_run_code=*/false); !usable.ok())
      return usable;
  }
  return found;
}

std::optional<int> RunIsolatedPluginActor(int argc, char** argv,
                                          const IsolatedClientFunction& client) {
  if (argc < 5 || !IsolatedActorName(argc, argv).has_value()) return std::nullopt;
  internal::PrepareIsolatedProcess();
  internal::PluginFile file{.path = argv[4], .descriptor = internal::kIsolatedPluginFd};
  // The path lets the plugin find libraries by $ORIGIN, but the file may have been replaced or removed.
  const std::string source =
      IsAtItsPath(file) ? file.path : absl::StrCat("/proc/self/fd/", file.descriptor);
  file.library = dlopen(source.c_str(), RTLD_NOW | RTLD_LOCAL);
  absl::Status status =
      file.library != nullptr ? absl::OkStatus() : absl::InvalidArgumentError(dlerror());
  Node node(NodeOptions{.client = true});
  if (status.ok()) status = CallPlugin(file, node);
  if (status.ok()) return RunIsolatedActor(argc, argv, internal::AdditionsOf(node).kinds, client);
  // The host logs this.
  std::fprintf(stderr, "%s\n", InPlugin(file.path, status).ToString().c_str());
  return EXIT_FAILURE;
}

}  // namespace grid
