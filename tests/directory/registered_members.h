// RegisteredMembers: a Membership without gossip, whose members are those of the directory.
#ifndef GRID_TESTS_DIRECTORY_REGISTERED_MEMBERS_H_
#define GRID_TESTS_DIRECTORY_REGISTERED_MEMBERS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "grid/membership/internal/directory_member.h"
#include "grid/membership/membership.h"

namespace grid {

class RegisteredMembers final : public Membership {
 public:
  RegisteredMembers(Directory& directory, const internal::DirectoryMemberOptions& options)
      : self_(options.member),
        member_(internal::DirectoryMember::Join(directory, options).value()) {}

  internal::PublishedView& board() const { return member_->board(); }

  const std::string& self() const override { return self_; }
  std::shared_ptr<const MembershipView> View() const override { return board().View(); }
  absl::StatusOr<MembershipWatcher> Watch() override { return board().Watch(); }
  MembershipStats Stats() const override { return member_->Stats(); }
  void StartChange(AttributeChanges changes, Completion<absl::Status> done) override {
    member_->Change(std::move(changes), std::move(done));
  }
  void StartLeave(Completion<absl::Status> done) override { member_->Leave(std::move(done)); }
  void StartDeclareDown(std::string name, uint64_t incarnation,
                        Completion<absl::Status> done) override {
    member_->DeclareDown({std::move(name), incarnation}, std::move(done));
  }

 private:
  const std::string self_;
  const std::shared_ptr<internal::DirectoryMember> member_;
};

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_REGISTERED_MEMBERS_H_
