// RegisteredMembers: a Membership without gossip, whose members are those of the directory. This member
// is joining until the directory lists it.
#ifndef GRID_TESTS_DIRECTORY_REGISTERED_MEMBERS_H_
#define GRID_TESTS_DIRECTORY_REGISTERED_MEMBERS_H_

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/membership/internal/directory_member.h"
#include "grid/membership/membership.h"

namespace grid {

class RegisteredMembers final : public Membership {
 public:
  RegisteredMembers(Directory& directory, const internal::DirectoryMemberOptions& options)
      : self_(options.member),
        member_(internal::DirectoryMember::Join(directory, options).value()),
        views_(std::make_shared<internal::PublishedView>(*options.io, 1'000)) {
    asio::co_spawn(*options.io, Follow(board().Watch().value(), options, views_), asio::detached);
  }

  internal::PublishedView& board() const { return member_->board(); }

  const std::string& self() const override { return self_; }
  std::shared_ptr<const MembershipView> View() const override { return views_->View(); }
  absl::StatusOr<MembershipWatcher> Watch() override { return views_->Watch(); }
  MembershipStats Stats() const override { return {}; }
  void StartChange(AttributeChanges changes, Completion<absl::Status> done) override {
    member_->Change(std::move(changes));
    done(absl::OkStatus());
  }
  void StartLeave(Completion<absl::Status> done) override {
    member_->Leave();
    done(absl::OkStatus());
  }
  void StartDeclareDown(std::string, uint64_t, Completion<absl::Status> done) override {
    done(absl::UnimplementedError("only gossip declares members down"));
  }

 private:
  static asio::awaitable<void> Follow(MembershipWatcher listed,
                                      internal::DirectoryMemberOptions own,
                                      std::shared_ptr<internal::PublishedView> views) {
    for (;;) {
      const absl::StatusOr<MembershipWatcher::ViewPtr> view = co_await listed.Next();
      if (!view.ok()) co_return views->End(view.status());
      std::vector<Member> members = (*view)->members;
      if (!own.client && (*view)->Find(own.member) == nullptr) {
        members.insert(
            std::ranges::lower_bound(members, own.member, {}, &Member::name),
            {.name = own.member, .state = MemberState::kJoining, .attributes = own.attributes});
      }
      views->Publish({.members = std::move(members)});
    }
  }

  const std::string self_;
  const std::shared_ptr<internal::DirectoryMember> member_;
  const std::shared_ptr<internal::PublishedView> views_;
};

}  // namespace grid

#endif  // GRID_TESTS_DIRECTORY_REGISTERED_MEMBERS_H_
