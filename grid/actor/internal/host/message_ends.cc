#include "grid/actor/internal/host/message_ends.h"

#include <algorithm>
#include <string>

#include "handlers/internal/reserved_ids.h"

namespace grid::internal {

EndedMessage EndedMessage::Of(std::string_view actor, const Letter& letter) {
  const Sender& sender = *letter.sender;
  return {.actor = actor,
          .type = letter.type(),
          .sender = sender.process,
          .meta = sender.meta != nullptr ? sender.meta->view() : CallMeta(),
          .begun = letter.arrived,
          .bytes = letter.body().size(),
          .published = sender.publication.has_value()};
}

// Reports one message when its ReplyToken releases it. Without a response, the message has succeeded.
class MessageEnds::TracedAnswer final : public AnswerObserver {
 public:
  // `answers` keeps `ends` alive.
  TracedAnswer(MessageEnds& ends, std::shared_ptr<AnswerObserver> answers, EndedCall row)
      : ends_(ends), answers_(std::move(answers)), row_(std::move(row)) {}
  ~TracedAnswer() override {
    row_.took += ends_.clock_.Now() - begun_;
    if (ends_here_) ends_.watch_->Report(row_);
  }

  void OnAnswer(LetterOutcome& outcome, bool heard) override {
    answers_->OnAnswer(outcome, heard);
    row_.code = outcome.status().code();
    row_.response_bytes = outcome.ok() ? outcome->size() : 0;
  }
  void OnNoReply() override { answers_->OnNoReply(); }
  void OnUnencodable(const absl::Status& error) override { answers_->OnUnencodable(error); }
  void OnEndsElsewhere() override { ends_here_ = false; }

 private:
  MessageEnds& ends_;
  const std::shared_ptr<AnswerObserver> answers_;
  const TimePoint begun_ = ends_.clock_.Now();
  EndedCall row_;
  bool ends_here_ = true;
};

void MessageEnds::Trace(std::string_view actor, Letter& letter,
                        std::shared_ptr<AnswerObserver> answers, LetterCounters& counters) {
  const EndedMessage message = EndedMessage::Of(actor, letter);
  EndedCall row = RowOf(message, absl::StatusCode::kOk);
  row.queued = row.took;
  if (row.span == 0) row.span = watch_->NewSpan(row.trace);
  if (row.span != message.meta.span) {
    // Make the span the parent of the handler's nested calls.
    CallMeta meta = message.meta;
    meta.span = row.span;
    Sender sender = *letter.sender;
    sender.meta = std::make_shared<const KeptCallMeta>(meta);
    letter.sender = std::make_shared<const Sender>(std::move(sender));
  }
  letter.reply.Observe(std::make_shared<TracedAnswer>(*this, std::move(answers), std::move(row)),
                       &counters, /*traced=*/true);
}

void MessageEnds::OnTimeout(const EndedMessage& message) {
  const absl::Status why = absl::DeadlineExceededError("");
  counters_.Count(message.actor, message.type,
                  [&](LetterCounters& counters) { counters.Answered(why); });
  if (watch_->active()) watch_->Report(RowOf(message, why.code()));
}

void MessageEnds::OnUnhandled(const EndedMessage& message, const absl::Status& why) {
  counters_.Count(message.actor, message.type, [&](LetterCounters& counters) {
    counters.Add(message.bytes);
    counters.Answered(why);
  });
  if (watch_->active()) watch_->Report(RowOf(message, why.code()));
}

void MessageEnds::OnFailedStart(const EndedMessage& start, const absl::Status& why) {
  if (!watch_->active()) return;
  EndedCall row = RowOf(start, why.code());
  row.handler = reserved::kStartActor.value();
  row.name = "start";
  watch_->Report(row);
}

EndedCall MessageEnds::RowOf(const EndedMessage& message, absl::StatusCode code) const {
  const Duration took = message.begun == TimePoint() ? Duration(0) : clock_.Now() - message.begun;
  return {.served = true,
          .peer = message.sender.host,
          .handler = (message.published ? reserved::kTopicStream : reserved::kDeliver).value(),
          .code = code,
          .took = std::max(took, Duration(0)),
          .request_bytes = message.bytes,
          .trace = message.meta.trace,
          .address = message.sender.address,
          .span = message.meta.span,
          .actor = std::string(message.actor.substr(0, Path::kMaxBytes)),
          .message_type = std::string(message.type)};
}

}  // namespace grid::internal
