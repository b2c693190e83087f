#include "grid/plugin.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <exception>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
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

// Whether a segment of this ELF file ends behind its bytes. dlopen would map it all the same, and
// the process would die of SIGBUS. dlopen reports other damage to the headers by itself.
bool IsTruncated(std::string_view bytes) {
  const auto has = [&](size_t offset, size_t size) {
    return offset <= bytes.size() && size <= bytes.size() - offset;
  };
  ElfW(Ehdr) header;
  ElfW(Phdr) segment;
  if (!bytes.starts_with(ELFMAG)) return false;
  if (!has(0, sizeof(header))) return true;
  std::memcpy(&header, bytes.data(), sizeof(header));
  if (header.e_phentsize != sizeof(segment)) return false;
  if (!has(header.e_phoff, header.e_phnum * sizeof(segment))) return true;
  for (size_t i = 0; i < header.e_phnum; ++i) {
    std::memcpy(&segment, &bytes[header.e_phoff + i * sizeof(segment)], sizeof(segment));
    if (!has(segment.p_offset, segment.p_filesz)) return true;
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
  if (IsTruncated(bytes)) return NotLoadable(path, "is truncated; copy it again");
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

absl::Status CheckPlugin(const fs::path& path) {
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
  return CheckPluginBytes(path, {static_cast<const char*>(bytes), size});
}

absl::Status LoadPlugin(Node& node, const fs::path& path) {
  const std::string realm = path.parent_path().filename();
  if (absl::Status usable = CheckPlugin(path); !usable.ok()) return usable;
  void* const library = dlopen(path.c_str(), RTLD_NOW | RTLD_LOCAL);
  void* const entry = library != nullptr ? dlsym(library, "grid_plugin_load") : nullptr;
  if (entry == nullptr) return absl::InvalidArgumentError(dlerror());  // which names the file
  absl::Status status;
  try {
    reinterpret_cast<void (*)(Node&, const std::string&, absl::Status&)>(entry)(node, realm,
                                                                                status);
  } catch (...) {
    status = absl::InternalError(internal::ExceptionText(std::current_exception()));
  }
  return {status.code(), absl::StrCat(path.string(), ": ", status.message())};
}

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
  for (const std::string& path : *found) {
    if (absl::Status status = LoadPlugin(node, path); !status.ok()) return status;
  }
  return found;
}

absl::Status LoadNewPlugins(Node& node, const std::string& folder,
                            std::vector<std::string>* loaded) {
  const absl::StatusOr<std::vector<std::string>> found = FindPlugins(folder);
  if (!found.ok()) return found.status();
  for (const std::string& path : *found) {
    if (std::find(loaded->begin(), loaded->end(), path) != loaded->end()) continue;
    const absl::Status status = LoadPlugin(node, path);
    // Also after an error, so that its kinds are not taken for those of the next plugin.
    const absl::Status hosted = node.HostAddedKinds();
    if (!status.ok()) return status;
    if (!hosted.ok()) return {hosted.code(), absl::StrCat(path, ": ", hosted.message())};
    loaded->push_back(path);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> CheckPlugins(const std::string& folder) {
  absl::StatusOr<std::vector<std::string>> found = FindPlugins(folder);
  if (!found.ok()) return found;
  for (const std::string& path : *found) {
    if (absl::Status usable = CheckPlugin(path); !usable.ok()) return usable;
  }
  return found;
}

}  // namespace grid
