#include "grid/node/held_names.h"

#include <boost/asio/as_tuple.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <chrono>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"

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

asio::awaitable<void> HoldName(std::weak_ptr<Directory*> directory, asio::io_context& io,
                               WantedName wanted, std::shared_ptr<LogSink> log) {
  const std::string& name = wanted.name.text();
  // Shared with what the token keeps.
  const auto timer = std::make_shared<asio::steady_timer>(io);
  std::string told;
  for (;;) {
    Directory* const from = directory.expired() ? nullptr : *directory.lock();
    if (from == nullptr) co_return;
    absl::StatusOr<Registration> held =
        co_await from->Register(wanted.name, wanted.holding, wanted.attributes);
    if (absl::IsCancelled(held.status())) co_return;  // stopped
    if (held.ok()) {
      log->Log(LogLevel::kInfo,
               absl::StrCat("registered the name ", name, ", epoch ", held->epoch()));
      told.clear();
      timer->expires_at(asio::steady_timer::time_point::max());
      // Its end may have come before the wait begins.
      held->token().OnLost([timer] { timer->expires_at(asio::steady_timer::time_point::min()); });
      co_await timer->async_wait(asio::as_tuple(asio::use_awaitable));
      const absl::Status why = held->token().why();
      if (absl::IsCancelled(why)) co_return;
      log->Log(LogLevel::kWarning,
               absl::StrCat("lost the name ", name, ", registering it again: ", why.message()));
      continue;
    }
    const std::string why(held.status().message());
    if (std::exchange(told, why) != why) {
      log->Log(LogLevel::kWarning,
               absl::StrCat("can't register the name ", name, " yet, will retry: ", why));
    }
    timer->expires_after(kPause);
    co_await timer->async_wait(asio::as_tuple(asio::use_awaitable));
  }
}

}  // namespace grid::internal
