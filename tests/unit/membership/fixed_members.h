// FixedMembers: a Membership whose view never changes.
#ifndef GRID_TESTS_UNIT_MEMBERSHIP_FIXED_MEMBERS_H_
#define GRID_TESTS_UNIT_MEMBERSHIP_FIXED_MEMBERS_H_

#include <boost/asio/io_context.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/membership/internal/published_view.h"
#include "grid/membership/membership.h"

namespace grid {

class FixedMembers final : public Membership {
 public:
  // `members` are sorted by name.
  FixedMembers(asio::io_context& io, std::string self, std::vector<Member> members)
      : self_(std::move(self)), board_(std::make_shared<internal::PublishedView>(io, 100)) {
    board_->Publish({.members = std::move(members)});
  }
  ~FixedMembers() override { board_->End(absl::CancelledError("the membership has ended")); }

  const std::string& self() const override { return self_; }
  std::shared_ptr<const MembershipView> View() const override { return board_->View(); }
  absl::StatusOr<MembershipWatcher> Watch() override { return board_->Watch(); }
  MembershipStats Stats() const override { return {}; }
  void StartChange(AttributeChanges, Completion<absl::Status> done) override { done(Fixed()); }
  void StartLeave(Completion<absl::Status> done) override { done(Fixed()); }
  void StartDeclareDown(std::string, uint64_t, Completion<absl::Status> done) override {
    done(Fixed());
  }

 private:
  static absl::Status Fixed() { return absl::UnimplementedError("the members are fixed"); }

  const std::string self_;
  const std::shared_ptr<internal::PublishedView> board_;
};

}  // namespace grid

#endif  // GRID_TESTS_UNIT_MEMBERSHIP_FIXED_MEMBERS_H_
