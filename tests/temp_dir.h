// TempDir: a folder of the test's own, gone with it.
#ifndef GRID_TESTS_TEMP_DIR_H_
#define GRID_TESTS_TEMP_DIR_H_

#include <stdlib.h>
#include <unistd.h>

#include <filesystem>
#include <stdexcept>
#include <string>
#include <system_error>

namespace grid::test {

class TempDir {
 public:
  // Throws std::runtime_error when there can be none.
  TempDir() : TempDir(std::filesystem::temp_directory_path()) {}
  explicit TempDir(const std::filesystem::path& parent)
      : path_((parent / "grid-test-XXXXXX").string()) {
    if (mkdtemp(path_.data()) == nullptr) throw std::runtime_error("mkdtemp " + path_);
  }
  // Not in a forked child, whose exit() destroys what its parent goes on to use.
  ~TempDir() {
    if (getpid() != owner_) return;
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TempDir(const TempDir&) = delete;
  TempDir& operator=(const TempDir&) = delete;

  std::string File(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
  const pid_t owner_ = getpid();
};

}  // namespace grid::test

#endif  // GRID_TESTS_TEMP_DIR_H_
