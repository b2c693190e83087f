// A Simulation that checks for leftover calls and buffers when it is destroyed.
#ifndef GRID_TESTS_SCENARIO_CHECKED_SIMULATION_H_
#define GRID_TESTS_SCENARIO_CHECKED_SIMULATION_H_

#include <utility>

#include "grid/testing/simulation.h"
#include "tests/scenario/leak_checks.h"

namespace grid {

class CheckedSimulation : public testing::Simulation {
 public:
  explicit CheckedSimulation(testing::SimulationOptions options) : Simulation(std::move(options)) {
    SetFinalCheck(ExpectStopFreesEverything);
  }
};

}  // namespace grid

#endif  // GRID_TESTS_SCENARIO_CHECKED_SIMULATION_H_
