// CallingMember: a member in this process, with a directory and an actor system, and where it has
// kinds with processes for isolated actors.
#ifndef GRID_TESTS_LIVE_ACTORS_CALLING_MEMBER_H_
#define GRID_TESTS_LIVE_ACTORS_CALLING_MEMBER_H_

#include <gtest/gtest.h>

#include <boost/asio/post.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "grid/actor/actor_system.h"
#include "grid/actor/internal/isolated/process_runner.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/isolated_processes.h"
#include "grid/manager.h"
#include "tests/directory/hosted_by_hand.h"
#include "tests/live/embedding_kit.h"
#include "tests/live/ending_thread.h"

namespace grid::live {

inline constexpr char kToken[] = "secret";

class CallingMember {
 public:
  // `hosts`: all members; the first one serves the directory. With `kinds` it hosts actors, also in
  // processes of their own, which run `program`.
  CallingMember(const std::vector<std::string>& hosts, size_t number,
                std::optional<KindTable> kinds = std::nullopt, const std::string& program = "") {
    manager_.emplace(NodeOptions(hosts[number], kToken));
    for (const std::string& host : hosts) {
      if (host == hosts[number]) continue;
      EXPECT_TRUE(manager_->AddPeer(host).ok());
    }
    DirectoryOptions directory;
    directory.io = &thread_.io();
    directory.log = NullLog();
    auto names = MakeHostedDirectory(*manager_, hosts, std::move(directory));
    EXPECT_TRUE(names.ok()) << names.status();
    names_ = *std::move(names);
    auto actors = internal::SystemCore::MakeSystem(
        *manager_, *names_.directory, {.io = &thread_.io(), .threads = 1, .log = NullLog()});
    EXPECT_TRUE(actors.ok()) << actors.status();
    actors_ = *std::move(actors);
    if (kinds.has_value()) {
      processes_.emplace(internal::IsolatedProcessesOptions{
          .io = &thread_.io(), .program = program, .log = NullLog()});
      kinds_.emplace(
          *std::move(kinds), internal::SystemCore::Of(*actors_),
          KindHostOptions{.io = &thread_.io(), .isolate = processes_->isolate(), .log = NullLog()});
    }
    EXPECT_TRUE(manager_->Start().ok());
    EXPECT_TRUE(manager_->Listen(hosts[number].substr(7)).ok());
    EXPECT_TRUE(names_.directory->WaitReady(std::chrono::seconds(20), asio::use_future).get().ok());
  }
  // As if it had died. On the thread that hears the processes: what ends does not wait for it.
  ~CallingMember() {
    manager_->Stop();
    std::promise<void> ended;
    asio::post(thread_.io(), [&] {
      kinds_.reset();
      actors_.reset();
      processes_.reset();
      names_ = {};
      ended.set_value();
    });
    ended.get_future().wait();
    // What they have posted, and what that posts.
    thread_.RunOut();
  }

  ActorSystem& actors() { return *actors_; }
  Manager& manager() { return *manager_; }
  const internal::IsolatedProcesses& processes() const { return *processes_; }

  internal::StartAnswer Start(StartArguments arguments) {
    std::promise<internal::StartAnswer> started;
    kinds_->Start(std::move(arguments),
                  Completion<internal::StartAnswer>(
                      [&](internal::StartAnswer answer) { started.set_value(std::move(answer)); }));
    return started.get_future().get();
  }
  internal::StopAnswer Stop(const std::string& name, StopMode mode = StopMode::kAfterQueue) {
    std::promise<internal::StopAnswer> stopped;
    kinds_->Stop({.name = name, .mode = static_cast<uint8_t>(mode)},
                 Completion<internal::StopAnswer>(
                     [&](internal::StopAnswer answer) { stopped.set_value(std::move(answer)); }));
    return stopped.get_future().get();
  }

 private:
  EndingThread thread_;
  std::optional<Manager> manager_;
  HostedDirectory names_;
  std::unique_ptr<ActorSystem> actors_;
  std::optional<internal::IsolatedProcesses> processes_;
  std::optional<KindHost> kinds_;
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_ACTORS_CALLING_MEMBER_H_
