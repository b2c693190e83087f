// Arbitrary requests of two members and a client to the handlers of a hosted directory. An
// exclusive name never has two holders, and the table stays within its limit.
#include <boost/asio/io_context.hpp>
#include <chrono>
#include <memory>
#include <set>
#include <variant>

#include "fuzz/typed_input.h"
#include "grid/directory/internal/hosted_protocol.h"
#include "grid/directory/internal/server/directory_server.h"
#include "grid/testing/virtual_clock.h"
#include "handlers/handler_table.h"

namespace grid::internal {
namespace {

using fuzz::Require;

constexpr size_t kMaxEntries = 8;
constexpr uint16_t kHandlers[] = {224, 225, 226, 227, 228, 230, 237};

void CheckTable(DirectoryBackend& table, asio::io_context& io) {
  bool checked = false;
  table.Resolve(Selector::Under(Path::Root()), std::chrono::seconds(1),
                [&](const absl::StatusOr<std::vector<Entry>>& entries) {
                  Require(entries.ok() && entries->size() <= kMaxEntries, "too many names");
                  std::multiset<Name> names;
                  for (const Entry& entry : *entries) names.insert(entry.name);
                  for (const Entry& entry : *entries) {
                    Require(entry.holding == Holding::kShared || names.count(entry.name) == 1,
                            "an exclusive name has two holders");
                  }
                  checked = true;
                });
  io.restart();
  io.poll();
  Require(checked, "the table does not respond");
}

void FuzzDirectory(fuzz::Input input) {
  asio::io_context io;
  const auto clock = std::make_shared<testing::VirtualClock>();
  HandlerTable handlers;
  auto server = DirectoryServer::Serve(
      handlers,
      {.io = &io, .limits = {.max_entries = kMaxEntries}, .clock = clock, .log = NullLog()});
  Require(server.ok(), "the server does not start");
  std::unique_ptr<DirectoryBackend> table = (*server)->Backend(io, "http://a:1");
  const Caller callers[] = {{"http://b:1"}, {"http://c:1"}, {"client", true}};
  while (!input.empty()) {
    const fuzz::Step step = fuzz::Step::From(input);
    if (step.code % 8 == 7) {
      clock->Advance(std::chrono::seconds(step.code / 8));
      continue;
    }
    const HandlerEntry& entry = *handlers.Find(kHandlers[step.code % 8], nullptr);
    RequestContext context(callers[step.code / 8 % 3], entry.id, "", RequestContext::kNoDeadline);
    const absl::StatusOr<Buffer> response =
        std::get<SingleFunction>(entry.function)(step.payload, context);
    Outcome outcome;
    Require(!response.ok() || Decode(response->view(), outcome).ok(), "a response is unreadable");
    CheckTable(*table, io);
  }
  table.reset();
  server->reset();
  io.restart();
  io.poll();
}

}  // namespace
}  // namespace grid::internal

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  grid::internal::FuzzDirectory({data, size});
  return 0;
}
