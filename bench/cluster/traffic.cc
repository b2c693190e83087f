#include "bench/cluster/traffic.h"

#include <algorithm>
#include <boost/asio/awaitable.hpp>
#include <chrono>
#include <memory>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "bench/cluster/throw_if_error.h"
#include "handlers/single_handler.h"
#include "handlers/stream_handler.h"

namespace grid::bench {
namespace {

constexpr MessageType<Traffic::Message> kTrafficMessage{"soak.message"};
constexpr SingleHandler<Traffic::Message, std::string> kTrafficEcho{HandlerId{1}};
constexpr StreamHandler<Traffic::Message, std::string, NoPayload> kTrafficUpload{HandlerId{2}};
constexpr StreamHandler<uint64_t, NoPayload, std::string> kTrafficDownload{HandlerId{3}};
constexpr size_t kPieceBytes = size_t{256} << 10;

asio::awaitable<void> RunUpload(Connection to, Traffic::Message message, size_t bytes,
                                std::function<void(const absl::Status&)> done) {
  auto stream = kTrafficUpload.Open(to, message);
  absl::Status status = stream.status();
  const std::string piece(std::min(bytes, kPieceBytes), 'u');
  for (size_t sent = 0; sent < bytes && status.ok(); sent += piece.size())
    status = co_await stream->Write(piece);
  if (status.ok()) {
    stream->CloseSend();
    const auto end = co_await stream->Read();
    status = end.status();
  }
  done(status);
}

asio::awaitable<absl::Status> ServeDownload(const uint64_t& bytes,
                                            TypedStream<std::string, NoPayload>& stream,
                                            RequestContext&) {
  const std::string piece(std::min<size_t>(bytes, kPieceBytes), 'd');
  absl::Status status;
  for (size_t sent = 0; sent < bytes && status.ok(); sent += piece.size())
    status = co_await stream.Write(piece);
  co_return status;
}

asio::awaitable<void> RunDownload(Connection from, uint64_t bytes,
                                  std::function<void(const absl::Status&)> done) {
  auto stream = kTrafficDownload.Open(from, bytes);
  absl::Status status = stream.status();
  while (status.ok()) {
    const auto piece = co_await stream->Read();
    status = piece.status();
    if (piece.ok() && !piece->has_value()) break;
  }
  done(status);
}

}  // namespace

class Traffic::Receiver final : public Actor {
 public:
  Receiver(Traffic& traffic, std::string topic) : topic_(std::move(topic)) {
    On(kTrafficMessage, [&traffic](const Message& message, ActorContext& context) {
      traffic.Receive(message, context.name().text());
      return absl::OkStatus();
    });
  }

  asio::awaitable<absl::Status> OnStart(ActorContext& context) override {
    if (topic_.empty()) co_return absl::OkStatus();
    co_return co_await context.Subscribe(topic_);
  }

 private:
  const std::string topic_;
};

void Traffic::RegisterHandlers(Manager& manager) {
  ThrowIfError(kTrafficEcho.Register(
      manager, [this](const Message& message, RequestContext&) -> absl::StatusOr<std::string> {
        Receive(message, "");
        return message.filler;
      }));
  ThrowIfError(kTrafficUpload.Register(
      manager,
      [this](const Message& message, TypedStream<NoPayload, std::string>& stream,
             RequestContext&) -> asio::awaitable<absl::Status> {
        for (;;) {
          const auto piece = co_await stream.Read();
          if (!piece.ok()) co_return piece.status();
          if (!piece->has_value()) break;
        }
        Receive(message, "");
        co_return absl::OkStatus();
      }));
  ThrowIfError(kTrafficDownload.Register(manager, ServeDownload));
}

KindTable Traffic::Kinds() {
  KindTable kinds;
  ThrowIfError(kinds.Add(
      {.path = *Path::Parse("app/activated"),
       .factory = [this](const StartArguments&) { return std::make_unique<Receiver>(*this, ""); },
       .activation = Activation::OnCall()}));
  return kinds;
}

void Traffic::Call(const std::string& traffic_class, const Connection& to, size_t bytes) {
  const auto [message, done] = Begin(traffic_class, bytes);
  kTrafficEcho.Call(to, message, {}, [done = done](const absl::StatusOr<std::string>& response) {
    done(response.status());
  });
}

void Traffic::Upload(const std::string& traffic_class, const Connection& to, size_t bytes) {
  const auto [message, done] = Begin(traffic_class, 0);
  cluster_->Spawn(RunUpload(to, message, bytes, done));
}

void Traffic::Download(const std::string& traffic_class, const Connection& from, size_t bytes) {
  cluster_->Spawn(RunDownload(from, bytes, Begin(traffic_class, 0).second));
}

void Traffic::Send(const std::string& traffic_class, const Recipients& to, size_t bytes) {
  auto [message, done] = Begin(traffic_class, bytes);
  to.Send(kTrafficMessage, message, std::move(done));
}

void Traffic::Publish(const std::string& traffic_class, const Publisher& to, size_t bytes) {
  auto [message, done] = Begin(traffic_class, bytes);
  to.Send(kTrafficMessage, message, std::move(done));
}

void Traffic::StartActor(const std::string& traffic_class, ActorSystem& actors,
                         const std::string& name, Holding holding, const std::string& topic) {
  const ActorFactory factory = [this, topic] { return std::make_unique<Receiver>(*this, topic); };
  const ActorOptions options{.holding = holding};
  actors.Start(Name::Parse(name).value(), factory, options,
               [done = Begin(traffic_class, 0).second](const absl::StatusOr<ActorHandle>& actor) {
                 done(absl::IsAlreadyExists(actor.status()) ? absl::OkStatus() : actor.status());
               });
}

void Traffic::Print(std::ostream& out) const {
  const auto field = [](std::string* text, const auto& entry) {
    absl::StrAppend(text, "\"", entry.first, "\": ", entry.second);
  };
  const auto pair = [](std::string* text, const auto& entry) {
    absl::StrAppend(text, "[", entry.first, ",", entry.second, "]");
  };
  const auto traffic_class = [&](std::string* text, const auto& entry) {
    const Tally& tally = entry.second;
    absl::StrAppend(text, "\"", entry.first, "\": {\"begun\": ", tally.begun, ", \"completed\": [",
                    absl::StrJoin(tally.completed, ",", pair), "], \"arrived\": {",
                    absl::StrJoin(tally.arrived, ",", field), "}, \"repeated\": ", tally.repeated,
                    ", \"errors\": {", absl::StrJoin(tally.errors, ", ", field), "}}");
  };
  out << "{" << absl::StrJoin(tallies_, ",\n", traffic_class) << "}";
}

int64_t Traffic::NowMicros() const {
  return cluster_->Now().time_since_epoch() / std::chrono::microseconds(1);
}

std::pair<Traffic::Message, Traffic::Done> Traffic::Begin(const std::string& traffic_class,
                                                          size_t bytes) {
  Tally& tally = tallies_[traffic_class];
  const int64_t began = NowMicros();
  const size_t number = tally.receivers.size();
  tally.receivers.push_back(0);
  return {Message{traffic_class, tally.begun++, began, std::string(bytes, 'x')},
          [this, &tally, began, number](const absl::Status& status) {
            if (status.ok()) {
              tally.completed.emplace_back(NowMicros() - began, tally.receivers[number]);
            } else {
              ++tally.errors[absl::StatusCodeToString(status.code())];
            }
          }};
}

void Traffic::Receive(const Message& message, const std::string& receiver) {
  Tally& tally = tallies_.at(message.traffic_class);
  const int64_t latency = NowMicros() - message.sent_micros;
  if (tally.arrived.emplace(absl::StrCat(message.number, " ", receiver), latency).second) {
    ++tally.receivers.at(static_cast<size_t>(message.number));
  } else {
    ++tally.repeated;
  }
}

}  // namespace grid::bench
