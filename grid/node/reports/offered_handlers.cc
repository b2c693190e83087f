#include "grid/node/reports/offered_handlers.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "grid/runtime/manager/manager_core.h"
#include "handlers/internal/interceptor_chain.h"

namespace grid::internal {
namespace {

constexpr size_t kMostOffered = 10'000;

OfferedHandler OfferOf(const HandlerEntry& entry) {
  const auto named = [](const std::string& type) { return type.empty() ? "bytes" : type; };
  return {.handler = entry.id.value(),
          .subroute = entry.subroute,
          .stream = entry.is_stream(),
          .on_worker = entry.run_on == RunOn::kWorkerPool,
          .request = named(entry.types.request),
          .input = entry.in_capacity > 0 ? named(entry.types.input) : "",
          .response = named(entry.types.response),
          .messagepack = entry.types.messagepack,
          .name = entry.name,
          .one_response = entry.types.one_response};
}

OfferedHandlers OfferAll(const HandlerTable& table, const KindTable* kinds) {
  std::vector<HandlerTable::Shared> all = table.ShareAll();
  std::sort(all.begin(), all.end(), [](const auto& a, const auto& b) {
    return a->id == b->id ? a->subroute < b->subroute : a->id.value() < b->id.value();
  });
  const size_t listed = std::min(all.size(), kMostOffered);
  OfferedHandlers offered{.more = all.size() - listed};
  for (size_t i = 0; i < listed; ++i) offered.handlers.push_back(OfferOf(*all[i]));
  if (kinds == nullptr) return offered;
  for (const auto& [path, kind] : kinds->kinds()) {
    for (const DeclaredMessage& message : kind.messages) {
      if (offered.messages.size() < kMostOffered)
        offered.messages.push_back({path, std::string(message.name())});
    }
  }
  return offered;
}

OfferedHandlers OfferHandler(const HandlerEntry* entry) {
  if (entry == nullptr) return {};
  return {.handlers = {OfferOf(*entry)}, .signature = SignatureOf(*entry)};
}

OfferedHandlers OfferMessage(const KindTable* kinds, const SignatureQuery& query) {
  const absl::StatusOr<Name> actor = Name::Parse(query.actor);
  const Kind* const kind = kinds != nullptr && actor.ok() ? kinds->Find(*actor) : nullptr;
  return {.signature = kind != nullptr ? SignatureOf(*kind, query.message) : std::nullopt};
}

}  // namespace

absl::Status ServeOfferedHandlers(Manager& manager,
                                  std::function<std::shared_ptr<const KindTable>()> kinds) {
  return kOfferedSignature.Register(
      manager,
      [&manager, kinds = std::move(kinds)](const SignatureQuery& query, RequestContext& context) {
        const bool of_handler = query.actor.empty() && query.handler != 0;
        const std::string target =
            of_handler ? absl::StrCat(query.handler, "/", query.subroute) : "";
        const HandlerTable& table = CoreAccess::Of(manager)->context().handlers;
        const auto entry = of_handler ? table.Share(query.handler, query.subroute) : nullptr;
        const auto offer = [&]() -> absl::StatusOr<OfferedHandlers> {
          if (of_handler) return OfferHandler(entry.get());
          const std::shared_ptr<const KindTable> hosted = kinds ? kinds() : nullptr;
          if (query.actor.empty()) return OfferAll(table, hosted.get());
          return OfferMessage(hosted.get(), query);
        };
        return Intercepted(context, CallAction::kStatus, target, offer,
                           entry != nullptr ? entry->id.name() : "");
      });
}

Signature SignatureOf(const HandlerEntry& entry) {
  Signature signature;
  if (entry.types.schemas != nullptr) signature = Signature::Of(*entry.types.schemas);
  if (entry.in_capacity == 0) signature.input = {.format = Schema::Format::kNoPayload};
  return signature;
}

std::optional<Signature> SignatureOf(const Kind& kind, std::string_view message) {
  for (const DeclaredMessage& declared : kind.messages) {
    if (declared.name() == message) return Signature::Of(declared.schemas());
  }
  return std::nullopt;
}

std::vector<const Member*> HostsOfKind(const MembershipView& view, const Name& actor) {
  std::vector<const Member*> hosts;
  for (const Member& member : view.members) {
    if (member.state != MemberState::kDown && !HostedKind(member, actor).empty()) {
      hosts.push_back(&member);
    }
  }
  std::stable_partition(hosts.begin(), hosts.end(),
                        [](const Member* host) { return host->state == MemberState::kUp; });
  return hosts;
}

}  // namespace grid::internal
