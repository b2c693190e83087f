// The ids of state folders follow the disk. Each test runs in a process of its own, because a process
// keeps only its first folders.
#include "grid/directory/internal/state_folders.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <boost/asio/use_future.hpp>
#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <memory>
#include <string>
#include <thread>

#include "grid/directory/state_store.h"
#include "tests/directory/parsed_name.h"
#include "tests/temp_dir.h"

namespace grid::state_folders_test {
namespace {

namespace fs = std::filesystem;

void Require(bool holds) {
  if (!holds) std::abort();
}

void Await(const std::function<bool()>& holds) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::minutes(1);
  for (; !holds(); std::this_thread::sleep_for(std::chrono::milliseconds(10)))
    Require(std::chrono::steady_clock::now() < end);
}

std::string IdOf(const std::string& folder) { return internal::StateFolders()[folder].id; }

void InOwnProcess(void (*body)(const std::string& folder)) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto run = [body] {
    body(test::TempDir().File("states"));
    std::exit(0);
  };
  EXPECT_EXIT(run(), ::testing::ExitedWithCode(0), "");
}

TEST(StateFoldersTest, TheIdFollowsAnUnmountAndAMount) {
  InOwnProcess([](const std::string& emptied) {
    const std::string gone = emptied + "2";
    const auto first = *MakeFolderStateStore(emptied), second = *MakeFolderStateStore(gone);
    const std::string id = IdOf(emptied);
    fs::rename(emptied, emptied + ".shared");
    fs::create_directory(emptied);
    fs::remove_all(gone);
    Await([&] { return IdOf(emptied) != id && IdOf(gone) == "missing"; });
    Require(IdOf(emptied) == "missing" && fs::is_empty(emptied) && !fs::exists(gone));
    fs::create_directory(emptied + "/r");
    Await([&] { return IdOf(emptied).size() == 16; });
    Require(IdOf(emptied) != id);
    fs::rename(emptied + ".shared/!id", emptied + "/!id");
    Await([&] { return IdOf(emptied) == id; });
  });
}

TEST(StateFoldersTest, ARereadThatHangs_DelaysNoSaveAndNoExit) {
  InOwnProcess([](const std::string& folder) {
    auto store = *MakeFolderStateStore(folder);
    const std::string id = IdOf(folder), pipe = folder + "/!id";
    fs::remove(pipe);
    Require(mkfifo(pipe.c_str(), 0600) == 0);
    // This open succeeds once the reread has the other end, whose read then never returns.
    Await([&] { return IdOf(folder) == id && open(pipe.c_str(), O_WRONLY | O_NONBLOCK) >= 0; });
    Require(store->Save(N("r/k/a"), 1, "7", asio::use_future).get().ok() && IdOf(folder) == id);
    store = nullptr;
  });
}

bool Saves(StateStore& store, const char* name, const char* state) {
  return store.Save(N(name), 1, state, asio::use_future).get().ok();
}

std::string Loaded(StateStore& store, const char* name) {
  const StateStore::Loaded state = store.Load(N(name), 1, asio::use_future).get();
  return state.ok() ? state->value_or("none") : "error";
}

TEST(StateFoldersTest, AStoreFailsWhileItsFolderIsUnmounted_AndWorksAfterANewMount) {
  InOwnProcess([](const std::string& folder) {
    const auto store = *MakeFolderStateStore(folder);
    Require(Saves(*store, "r/k/a", "7"));
    fs::rename(folder, folder + ".shared");
    Require(!Saves(*store, "r/k/a", "8") && !fs::exists(folder));
    fs::create_directory(folder);
    Require(!Saves(*store, "r/k/a", "8") && Loaded(*store, "r/k/a") == "error" &&
            fs::is_empty(folder));
    std::ofstream(folder + "/!id") << "of the mount point";
    Require(!Saves(*store, "r/k/a", "8"));
    fs::rename(folder, folder + ".bare");
    fs::copy(folder + ".shared", folder, fs::copy_options::recursive);  // with other inodes
    Require(Loaded(*store, "r/k/a") == "7" && Saves(*store, "r/k/a", "9"));
  });
}

TEST(StateFoldersTest, AnotherIdAtTheSameInodeIsAnotherFolder) {
  InOwnProcess([](const std::string& folder) {
    const auto store = *MakeFolderStateStore(folder);
    Require(Saves(*store, "r/k/a", "7"));
    const std::string id = IdOf(folder);
    std::ofstream(folder + "/!id") << "of another volume";
    Require(!Saves(*store, "r/k/a", "8"));
    std::ofstream(folder + "/!id") << id;
    Require(Loaded(*store, "r/k/a") == "7");
  });
}

TEST(StateFoldersTest, AnIdleStoreKeepsItsFolderWhoseIdIsDeletedAndReplaced) {
  InOwnProcess([](const std::string& folder) {
    const auto store = *MakeFolderStateStore(folder);
    Require(Saves(*store, "r/k/a", "7"));
    const auto opened = fs::file_time_type::clock::now();
    // Wait until the coarse clock of files has passed the opening.
    Await([&] {
      std::ofstream(folder + "/!tick") << "now";
      return fs::last_write_time(folder + "/!tick") > opened;
    });
    fs::remove(folder + "/!id");
    std::ofstream(folder + "/!id") << "of another process";
    Require(Loaded(*store, "r/k/a") == "7");
  });
}

TEST(StateFoldersTest, AnUnusedStoreTakesTheFolderThatIsMountedLate) {
  InOwnProcess([](const std::string& folder) {
    Require(Saves(**MakeFolderStateStore(folder + ".shared"), "r/k/a", "7"));
    const auto store = *MakeFolderStateStore(folder);
    fs::rename(folder, folder + ".bare");
    fs::rename(folder + ".shared", folder);
    Require(Loaded(*store, "r/k/a") == "7");
    fs::rename(folder, folder + ".shared");
    fs::rename(folder + ".bare", folder);
    Require(!Saves(*store, "r/k/a", "8"));
  });
}

TEST(StateFoldersTest, AnUnusedStoreTakesAnEmptyVolume_ButNoBareMountPoint) {
  InOwnProcess([](const std::string& folder) {
    const auto store = *MakeFolderStateStore(folder);
    fs::rename(folder, folder + ".shared");
    fs::create_directory(folder);
    Require(!Saves(*store, "r/k/a", "7"));
    fs::remove(folder);
    const test::TempDir volume("/dev/shm");
    fs::create_directory_symlink(volume.File(""), folder);
    Require(Saves(*store, "r/k/a", "7"));
  });
}

TEST(StateFoldersTest, ARelativeFolderWorksBelowAClosedOne) {
  InOwnProcess([](const std::string& folder) {
    fs::create_directories(folder + "/run");
    fs::permissions(folder + "/run", fs::perms::all);
    fs::current_path(folder + "/run");
    fs::permissions(folder, fs::perms::none);
    const bool root = geteuid() == 0;
    // Root of a user namespace may have no other user, and then nothing is closed to it.
    const bool switched = root && seteuid(65534) == 0;
    const absl::StatusOr<std::shared_ptr<StateStore>> store = MakeFolderStateStore("carts");
    const bool saved = store.ok() && Saves(**store, "r/k/a", "7");
    Require(!switched || seteuid(0) == 0);
    fs::permissions(folder, fs::perms::owner_all);
    Require(saved);
  });
}

TEST(StateFoldersTest, AStoreKeepsItsFolderAfterChdir) {
  InOwnProcess([](const std::string& folder) {
    fs::create_directories(folder + "/run");
    fs::current_path(folder);
    const auto store = *MakeFolderStateStore("carts");
    fs::current_path("run");
    Require(Saves(*store, "r/k/a", "7") && fs::exists(folder + "/carts/r/k/a/!state"));
  });
}

TEST(StateFoldersTest, NamesKeepTheirOwnStatesWhereLetterCaseIsIgnored) {
  InOwnProcess([](const std::string& folder) {
    Require(Saves(**MakeFolderStateStore(folder), "r/k/Alice", "old"));
    // These links give the spellings below one file each, as such a file system does.
    fs::create_symlink("!id", folder + "/!ID");
    fs::create_symlink("k", folder + "/r/K");
    for (const char* other : {"alice", "ALICE"})
      fs::create_symlink("Alice", folder + "/r/k/" + other);
    const auto store = *MakeFolderStateStore(folder);
    for (const char* name : {"r/k/alice", "r/k/ALICE", "r/K/Alice", "r/k/Bob"})
      Require(Loaded(*store, name) == "none" && Saves(*store, name, name));
    const auto restarted = *MakeFolderStateStore(folder);
    for (const char* name : {"r/k/alice", "r/k/ALICE", "r/K/Alice", "r/k/Bob"})
      Require(Loaded(*restarted, name) == name);
    Require(Loaded(*restarted, "r/k/Alice") == "old" && fs::exists(folder + "/r/k/Bob/!state"));
  });
}

TEST(StateFoldersTest, AFolderWithoutHardLinksGetsAnId) {
  InOwnProcess([](const std::string& folder) {
#ifdef SYS_link
    constexpr unsigned kLink = SYS_link;
#else
    constexpr unsigned kLink = SYS_linkat;
#endif
    // This process's own calls of link fail, as on an SMB share.
    std::array<sock_filter, 4> rules = {
        {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(seccomp_data, nr)),
         BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, kLink, 0, 1),
         BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
         BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)}};
    const sock_fprog program{.len = rules.size(), .filter = rules.data()};
    Require(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 &&
            prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0);
    const auto store = *MakeFolderStateStore(folder);
    Require(IdOf(folder).size() == 16 && std::distance(fs::directory_iterator(folder), {}) == 1);
  });
}

}  // namespace
}  // namespace grid::state_folders_test
