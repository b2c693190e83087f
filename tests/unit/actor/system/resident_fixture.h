// A fixture for the parts of SystemCore: an index of residents that need no directory.
#ifndef GRID_TESTS_UNIT_ACTOR_SYSTEM_RESIDENT_FIXTURE_H_
#define GRID_TESTS_UNIT_ACTOR_SYSTEM_RESIDENT_FIXTURE_H_

#include <chrono>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "grid/actor/internal/system/resident_index.h"
#include "tests/unit/actor/actor_kit.h"

namespace grid::internal {

class ResidentFixture : public ActorTest {
 protected:
  // Adds a resident without a box. Epochs count from 1.
  std::shared_ptr<Resident> AddResident(const std::string& name) {
    auto held = std::make_shared<HeldName>(Entry{.name = At(name), .epoch = ++last_epoch_});
    auto resident = std::make_shared<Resident>(runtime_, Registration(std::move(held)),
                                               std::vector<std::string>());
    index_.Add(resident);
    return resident;
  }

  ResidentIndex index_;

 private:
  class HeldName final : public RegistrationBackend {
   public:
    explicit HeldName(Entry held) : entry_(std::move(held)) {}
    Entry entry() const override { return entry_; }
    LeaseToken token() const override { return LeaseToken(); }
    void StartUpdate(Attributes, std::chrono::milliseconds, Completion<absl::Status>) override {}
    void StartRelease(Completion<absl::Status>) override {}

   private:
    const Entry entry_;
  };

  uint64_t last_epoch_ = 0;
};

}  // namespace grid::internal

#endif  // GRID_TESTS_UNIT_ACTOR_SYSTEM_RESIDENT_FIXTURE_H_
