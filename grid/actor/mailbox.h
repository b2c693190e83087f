// Mailbox: a named message queue without an actor. The program reads the messages itself.
//
//   absl::StatusOr<Mailbox> mailbox = co_await system.OpenMailbox(*Name::Parse("shop/orders/in"));
//   for (;;) {
//     absl::StatusOr<Letter> letter = co_await mailbox->Receive();
//     if (!letter.ok()) break;
//     absl::StatusOr<Order> order = letter->Read(kOrder);
//     if (!order.ok()) letter->reply.Refuse(order.status());
//     else letter->Answer(kOrder, Take(*order));
//   }
//
// It has the same bounded queue as an actor (MailboxOptions). When it closes, waiting messages fail
// with "closed, not executed", and the name is released. If the lease is lost, a mailbox with an
// exclusive name closes, and one with a shared name is registered again. Any thread.
#ifndef GRID_GRID_ACTOR_MAILBOX_H_
#define GRID_GRID_ACTOR_MAILBOX_H_

#include <boost/asio/use_awaitable.hpp>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "grid/actor/letter.h"
#include "grid/directory/lease_token.h"
#include "grid/directory/name.h"
#include "handlers/completion.h"

namespace grid {

namespace asio = boost::asio;

namespace internal {
class MailboxEnd;
void StartReceive(const std::shared_ptr<MailboxEnd>& end,
                  Completion<absl::StatusOr<Letter>> completion);
}  // namespace internal

class Mailbox {
 public:
  Mailbox() = default;  // Receive fails with kFailedPrecondition
  explicit Mailbox(std::shared_ptr<internal::MailboxEnd> end) : end_(std::move(end)) {}
  Mailbox(Mailbox&&) noexcept = default;
  Mailbox& operator=(Mailbox&& other) noexcept;
  ~Mailbox();  // Close()

  // Must not be called on a default-constructed or moved-from Mailbox. For a shared name, epoch and
  // lease are those of the first registration, also after a lost lease.
  const Name& name() const;
  uint64_t epoch() const;
  const LeaseToken& lease() const;

  // Completes with the oldest message, skipping those whose senders no longer wait. Fails with
  // kCancelled once the mailbox was closed, with kAborted once the lease of an exclusive name was
  // lost, and with kFailedPrecondition while another Receive is pending. Terminal or partial
  // cancellation completes it with kCancelled and loses no message. The completion runs on its
  // associated executor, otherwise on the system's threads.
  template <typename Token = asio::use_awaitable_t<>>
  auto Receive(Token&& token = Token()) {
    return internal::Initiate<Token, absl::StatusOr<Letter>>(token, &internal::StartReceive, end_);
  }

  // Idempotent.
  void Close();

 private:
  std::shared_ptr<internal::MailboxEnd> end_;
};

}  // namespace grid

#endif  // GRID_GRID_ACTOR_MAILBOX_H_
