#include "grid/node/held_names.h"

#include <chrono>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "grid/base/if_alive.h"
#include "grid/directory/internal/name_holder.h"
#include "grid/loop/io_strand.h"

namespace grid::internal {
namespace {

namespace asio = boost::asio;

constexpr std::chrono::seconds kPause{1};  // before a name is asked for again

}  // namespace

absl::StatusOr<WantedName> ParseWantedName(std::string_view text) {
  const auto wrong = [text](const absl::string_view why) {
    return absl::InvalidArgumentError(
        absl::StrCat("NodeOptions::names ", std::string(text), ": ", why));
  };
  absl::string_view rest(text.data(), text.size());
  const bool shared = absl::ConsumePrefix(&rest, "shared:");
  const std::pair<std::string, std::string> parts = absl::StrSplit(rest, absl::MaxSplits('=', 1));
  absl::StatusOr<Name> name = Name::Parse(parts.first);
  if (!name.ok()) return wrong(name.status().message());
  WantedName wanted{.name = *std::move(name),
                    .holding = shared ? Holding::kShared : Holding::kExclusive};
  if (rest.size() > parts.first.size()) {
    for (const absl::string_view attribute : absl::StrSplit(parts.second, ',')) {
      const size_t colon = attribute.find(':');
      if (colon == absl::string_view::npos) return wrong("attributes are KEY:VALUE,...");
      wanted.attributes.insert_or_assign(std::string(attribute.substr(0, colon)),
                                         std::string(attribute.substr(colon + 1)));
    }
  }
  const absl::Status attributes = CheckAttributes(wanted.attributes);
  if (!attributes.ok()) return wrong(attributes.message());
  return wanted;
}

std::shared_ptr<NameHolder> HoldName(Directory& directory, asio::io_context& io, Clock& clock,
                                     WantedName wanted, std::shared_ptr<LogSink> log) {
  struct State {
    std::shared_ptr<Registration> held;
    std::string logged;  // the last error
    std::shared_ptr<void> until_held;
  };
  const auto state = std::make_shared<State>();
  state->held = std::move(wanted.held);
  state->until_held = std::move(wanted.until_held);
  const std::string name = wanted.name.text();
  const auto attempt = [&directory, wanted = std::move(wanted)](NameHolder::Registered registered) {
    directory.StartRegister(wanted.name, wanted.holding, wanted.attributes,
                            std::chrono::milliseconds(0), std::move(registered));
    return true;
  };
  const auto attempted = [state, name, log](absl::StatusOr<Registration> held) {
    const std::string why(held.status().message());
    const bool repeated = std::exchange(state->logged, why) == why;
    if (held.ok()) {
      log->Log(LogLevel::kInfo,
               absl::StrCat("registered the name ", name, ", epoch ", held->epoch()));
      *state->held = *std::move(held);
      state->until_held = nullptr;
    } else if (!repeated && !absl::IsCancelled(held.status())) {
      log->Log(LogLevel::kWarning,
               absl::StrCat("can't register the name ", name, " yet, will retry: ", why));
    }
  };
  const auto lost = [name, log](const absl::Status& why) {
    if (absl::IsCancelled(why)) return;
    log->Log(LogLevel::kWarning,
             absl::StrCat("lost the name ", name, ", registering it again: ", why.message()));
  };
  auto holder =
      std::make_shared<NameHolder>(io, clock, kPause, NameHolder::Owner{attempt, attempted, lost});
  PostTo(io, IfAlive(holder.get(), &NameHolder::Wake));
  return holder;
}

}  // namespace grid::internal
