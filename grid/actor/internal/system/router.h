// Router: the MessageCarrier of an ActorSystem. Puts letters for this process into their boxes,
// and sends all others over the manager's connections.
//
// Any thread.
#ifndef GRID_GRID_ACTOR_INTERNAL_SYSTEM_ROUTER_H_
#define GRID_GRID_ACTOR_INTERNAL_SYSTEM_ROUTER_H_

#include <atomic>
#include <memory>
#include <shared_mutex>
#include <string>
#include <vector>

#include "grid/actor/internal/actor_runtime.h"
#include "grid/actor/internal/host/residents.h"
#include "grid/actor/internal/send/message_carrier.h"
#include "grid/manager.h"

namespace grid::internal {

class TopicServer;

class Router final : public MessageCarrier {
 public:
  // `manager` must live until Close.
  Router(Manager& manager, std::shared_ptr<Residents> residents,
         std::shared_ptr<TopicServer> topics, std::shared_ptr<ActorRuntime> runtime);

  // From now on everything fails with kFailedPrecondition, not sent.
  void Close();

  std::shared_ptr<const LocalLetters> letters() const override { return letters_; }
  void Deliver(Destination& to, EncodedMessage& message, Attempt& attempt) override;
  void DeliverMany(const std::string& member, const std::vector<Target>& targets,
                   const EncodedMessage& message,
                   std::vector<std::unique_ptr<OutcomeSink>> sinks) override;
  absl::StatusOr<Stream> OpenTopic(const std::string& member, BytesView open) override;
  ClientInterception InterceptionFor(const std::string& member) override;
  TimePoint LastBulkInputFrom(const std::string& member) const override;
  std::shared_ptr<LetterBox> BoxHere(const Target& target) override;
  void OnTimeout(const Target& target, const EncodedMessage& message, TimePoint begun) override;
  void OnUnhandled(std::string_view actor, const EncodedMessage& message, TimePoint begun,
                   const absl::Status& why) override;
  absl::Status CheckMayBlock() const override;
  void WhenConnected(const std::string& member,
                     absl::AnyInvocable<void(absl::Status)> done) override;

 private:
  using Sinks = std::vector<std::unique_ptr<OutcomeSink>>;

  // Runs the client interceptors for each target, and then SendMany.
  [[gnu::noinline]] void SendIntercepted(Peer& peer, const std::vector<Target>& targets,
                                         const EncodedMessage& message, Sinks sinks);
  void SendMany(Peer& peer, const std::vector<Target>& targets, const EncodedMessage& message,
                const CallMeta& meta, Sinks sinks);
  [[gnu::noinline]] void Forward(const Target& target, const EncodedMessage& message,
                                 Attempt& attempt);
  void DeliverHere(const Target& target, const EncodedMessage& message,
                   std::unique_ptr<OutcomeSink> sink);
  EndedMessage Ended(std::string_view actor, const EncodedMessage& message, TimePoint begun) const;
  // As To; and the Destination keeps the peer.
  absl::StatusOr<std::shared_ptr<Peer>> FindPeer(Destination& to) const;
  // Errors: not sent.
  absl::StatusOr<Connection> To(const std::string& member) const;

  const std::shared_ptr<const LocalLetters> letters_;
  const std::shared_ptr<Residents> residents_;
  const std::shared_ptr<TopicServer> topics_;
  const std::shared_ptr<ActorRuntime> runtime_;  // its threads are used with the lock, until Close
  mutable std::shared_mutex mutex_;
  std::atomic<bool> closed_{false};  // set with the lock
  Manager& manager_;                 // used with the lock, until then
};

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_SYSTEM_ROUTER_H_
