// ReplyTo: a ReplyToken whose answer goes to a function.
#ifndef GRID_GRID_ACTOR_INTERNAL_HOST_REPLY_TO_H_
#define GRID_GRID_ACTOR_INTERNAL_HOST_REPLY_TO_H_

#include <memory>
#include <utility>

#include "grid/actor/letter.h"
#include "handlers/recycling_new.h"

namespace grid::internal {

// Calls `function(LetterOutcome)` as OutcomeSink::Complete says.
template <typename Function>
ReplyToken ReplyTo(Function function) {
  struct Sink final : OutcomeSink, RecyclingNew<Sink> {
    explicit Sink(Function its) : function(std::move(its)) {}
    void Complete(LetterOutcome outcome) override { function(std::move(outcome)); }
    Function function;
  };
  return ReplyToken(std::make_unique<Sink>(std::move(function)));
}

// Makes `reply` show its outcome to `observe(const LetterOutcome&)` before the sender gets it.
template <typename Function>
void ObserveOutcome(ReplyToken& reply, Function observe) {
  struct Sink final : OutcomeSink, RecyclingNew<Sink> {
    Sink(ReplyToken token, Function first) : next(std::move(token)), function(std::move(first)) {}
    void Complete(LetterOutcome outcome) override {
      function(outcome);
      next.Answer(std::move(outcome));
    }
    bool ClaimFailure() override { return !next || next.ClaimFailure(); }

    ReplyToken next;
    Function function;
  };
  reply = ReplyToken(std::make_unique<Sink>(std::move(reply), std::move(observe)));
}

}  // namespace grid::internal

#endif  // GRID_GRID_ACTOR_INTERNAL_HOST_REPLY_TO_H_
