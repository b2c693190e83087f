// What actor systems say over grid: round trips, and bytes that are no delivery or no outcome.
#include "grid/actor/internal/send/actor_protocol.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/cord.h"
#include "grid/actor/message_type.h"
#include "handlers/delivery.h"

namespace grid {

// A body that is sent as it is.
struct PlainBody {
  std::string_view text;
};
template <>
struct Codec<PlainBody> {
  static absl::Status Encode(const PlainBody& body, Buffer& out) {
    out.Append(AsBytes(body.text));
    return absl::OkStatus();
  }
  static absl::Status Decode(BytesView, PlainBody&, const DecodeLimits&) {
    return absl::UnimplementedError("");
  }
};

namespace internal {
namespace {

ScratchBuffer Body(std::string_view text) {
  ScratchBuffer body;
  EXPECT_TRUE(body.Encode(PlainBody{text}).ok());
  return body;
}

Target T(const char* name, uint64_t epoch) {
  return {.name = *Name::Parse(name), .member = "http://a:1", .epoch = epoch};
}

absl::StatusOr<Buffer> Encoded(const std::vector<Target>& targets, const EncodedMessage& message) {
  static const std::shared_ptr<BufferPool> pool = BufferPool::Create();
  return EncodeDelivery(targets, message, *pool);
}

TEST(ActorProtocolTest, ADeliveryComesAsItWasSent) {
  const Name from = *Name::Parse("r/k/sender");
  const Publication publication{.publisher = ~uint64_t{0}, .incarnation = 5, .sequence = 6};
  const EncodedMessage message{.type = "counter.add",
                               .body = Body("the body"),
                               .publication = publication,
                               .acknowledge = Acknowledgement::kDelivered,
                               .from = &from,
                               .deduplicate = std::chrono::milliseconds(5000),
                               .call = 77};
  const absl::StatusOr<Buffer> payload =
      Encoded(std::vector{T("r/k/a", 7), T("r/k/b", 9)}, message);
  ASSERT_TRUE(payload.ok()) << payload.status();
  const absl::StatusOr<ArrivedDelivery> arrived = DecodeDelivery(payload->view(), 2);
  ASSERT_TRUE(arrived.ok()) << arrived.status();
  ASSERT_EQ(arrived->header.targets.size(), 2u);
  EXPECT_EQ(arrived->header.targets[0].name, "r/k/a");
  EXPECT_EQ(arrived->header.targets[1].epoch, 9u);
  EXPECT_EQ(arrived->header.call, 77u);
  EXPECT_EQ(arrived->header.deduplicate_ms, 5000u);
  EXPECT_EQ(arrived->header.acknowledge, 1);
  EXPECT_EQ(arrived->from, from);
  EXPECT_EQ(arrived->publication, publication);
  const std::string_view rest = AsText(payload->view().subspan(arrived->type_offset));
  EXPECT_EQ(rest, "counter.addthe body");
  EXPECT_EQ(arrived->header.type_bytes, 11u);
}

// Released nodes write and read these bytes field by field.
TEST(ActorProtocolTest, APlainCallHasTheBytesOfItsFields) {
  const std::string bytes(
      "\0\0\0\x13\x98\x91\x92\xa5r/k/a\xcd\x01\x2c\x01\xc2\x02\0\0\xa0\x90tbody", 28);
  EXPECT_EQ(Encoded({T("r/k/a", 300)}, {.type = "t", .body = Body("body")})->text(), bytes);
  const absl::StatusOr<ArrivedDelivery> arrived = DecodeDelivery(AsBytes(bytes), 1);
  ASSERT_TRUE(arrived.ok()) << arrived.status();
  ASSERT_EQ(arrived->header.targets.size(), 1u);
  EXPECT_EQ(arrived->header.targets[0].name, "r/k/a");
  EXPECT_EQ(arrived->header.targets[0].epoch, 300u);
  EXPECT_EQ(arrived->header.type_bytes, 1u);
  EXPECT_EQ(arrived->header.acknowledge, static_cast<uint8_t>(Acknowledgement::kProcessed));
}

// One message to one target after the other, as when it is retried.
TEST(ActorProtocolTest, ADeliveryEncodedInPlaceHasTheSameBytes_AsLongAsItsHeaderFits) {
  EncodedMessage message{.type = "counter.add", .body = Body("the body")};
  for (const size_t key : {100u, 1u, 40u}) {
    const Target target = T(("r/k/" + std::string(key, 'x')).c_str(), key);
    const std::string in_place(AsText(EncodeDeliveryInPlace(target, message)));
    EXPECT_EQ(in_place, Encoded({target}, message)->text());
  }
  const Target far = T(("r/" + std::string(100, 'k') + "/" + std::string(100, 'x')).c_str(), 1);
  EXPECT_TRUE(IsNil(EncodeDeliveryInPlace(far, message)));
  EncodedMessage nil{.type = "t"};
  EXPECT_TRUE(IsNil(EncodeDeliveryInPlace(T("r/k/a", 1), nil)));
}

TEST(ActorProtocolTest, NilAndEmptyBodiesAreTwoThings) {
  for (const bool nil : {true, false}) {
    const absl::StatusOr<Buffer> payload = Encoded(
        std::vector{T("r/k/a", 1)}, {.type = "t", .body = nil ? ScratchBuffer() : Body("")});
    ASSERT_TRUE(payload.ok());
    const absl::StatusOr<ArrivedDelivery> arrived = DecodeDelivery(payload->view(), 1);
    ASSERT_TRUE(arrived.ok()) << arrived.status();
    EXPECT_EQ(arrived->header.nil_body, nil);
    EXPECT_FALSE(arrived->publication.has_value());
  }
}

TEST(ActorProtocolTest, TypesThatCanNotBeSentAreRefused) {
  const std::string longest(kMaxMessageTypeBytes, 'x');
  EXPECT_TRUE(Encoded(std::vector{T("r/k/a", 1)}, {.type = longest}).ok());
  for (const std::string& type : {std::string(), longest + "x"}) {
    const absl::Status refused = Encoded(std::vector{T("r/k/a", 1)}, {.type = type}).status();
    EXPECT_EQ(refused.code(), absl::StatusCode::kInvalidArgument);
  }
}

// Every field that is wrong is named; nothing is read beyond the end.
TEST(ActorProtocolTest, WhatIsNoDeliveryIsRefused) {
  const absl::StatusOr<Buffer> good =
      Encoded(std::vector{T("r/k/a", 7)}, {.type = "t", .body = Body("b")});
  ASSERT_TRUE(good.ok());
  for (size_t length = 0; length + 2 <= good->size(); ++length) {
    const absl::StatusOr<ArrivedDelivery> cut = DecodeDelivery(good->view().first(length), 1);
    EXPECT_EQ(cut.status().code(), absl::StatusCode::kInvalidArgument) << length;
  }
  for (size_t at = 0; at < good->size(); ++at) {
    Buffer changed = Buffer::CopyOf(good->view());
    for (int value = 0; value < 256; ++value) {
      changed.data()[at] = static_cast<uint8_t>(value);
      const absl::StatusOr<ArrivedDelivery> arrived = DecodeDelivery(changed.view(), 1);
      if (!arrived.ok()) continue;
      EXPECT_LE(arrived->type_offset + arrived->header.type_bytes, changed.size());
    }
  }
  const absl::StatusOr<Buffer> two =
      Encoded(std::vector{T("r/k/a", 7), T("r/k/b", 7)}, {.type = "t"});
  ASSERT_TRUE(two.ok());
  const absl::Status many = DecodeDelivery(two->view(), 1).status();
  EXPECT_NE(std::string(many.message()).find("2 targets, more than 1"), std::string::npos) << many;
}

// Later releases may add fields, and earlier ones have fewer.
TEST(ActorProtocolTest, HeadersOfOtherReleasesAreRead) {
  const std::string target = "\x93\xa5r/k/a\x07\xa4more";
  DeliverHeader header;
  const std::string longer =
      "\x9c\x91" + target +
      "\x01\xc3\x02\x03\x04\xa5r/k/b\x90\x95\x09\x01\x02\xc3\xa1x\xc3\xc3\xa3new";
  ASSERT_TRUE(ReadHeader(AsBytes(longer), 1, header).ok());
  EXPECT_TRUE(header.for_all);
  ASSERT_EQ(header.targets.size(), 1u);
  EXPECT_EQ(header.targets[0].name, "r/k/a");
  EXPECT_EQ(header.targets[0].epoch, 7u);
  EXPECT_TRUE(header.nil_body);
  EXPECT_EQ(header.from, "r/k/b");
  EXPECT_EQ(header.order,
            (DeliveryOrder{.number = 9, .behind = 1, .lane = 2, .behind_large = true}));
  EXPECT_TRUE(header.follows_actors);
  DeliverHeader shorter;
  ASSERT_TRUE(ReadHeader(AsBytes("\x92\x91" + target + "\x05"), 1, shorter).ok());
  EXPECT_EQ(shorter.type_bytes, 5u);
  EXPECT_EQ(shorter.from, "");
  const absl::Status wrong = ReadHeader(AsBytes("\x92\x91" + target + "\xc3"), 1, shorter);
  EXPECT_EQ(wrong.message(), "delivery: type_bytes has the wrong type");
}

// The usual header is read in one step. A further field has the same header read field by field.
TEST(ActorProtocolTest, TheUsualHeaderAndThoseNearIt_MeanTheSameWithAFurtherField) {
  const std::string front = "\x91\x92\xa5r/k/a\x07\x01";
  const std::string usual("\xc2\x02\x00\x00\xa0\x90", 6);
  const auto read = [](const std::string& bytes) {
    DeliverHeader header;
    EXPECT_TRUE(ReadHeader(AsBytes(bytes), 1, header).ok());
    return std::tuple(header.type_bytes, header.nil_body, header.acknowledge, header.call,
                      header.deduplicate_ms, std::string(header.from), header.published);
  };
  std::vector<std::string> ends(5, usual);
  ends[1][0] = '\xc3';
  ends[2][1] = ends[3][2] = ends[4][3] = 1;
  ends.push_back(usual.substr(0, 4) + "\xa5r/k/b\x90");
  ends.push_back(usual.substr(0, 5) + "\x91\x01");
  for (const std::string& end : ends) {
    const std::string fields = front + end;
    const std::string ordered = fields + "\x91\x05";
    EXPECT_EQ(read("\x98" + fields), read("\x9a" + ordered + "\xc2"));
    EXPECT_EQ(read("\x99" + ordered), read("\x9a" + ordered + "\xc2"));
  }
  EXPECT_EQ(read("\x92" + front + usual), read("\x92" + front));
}

TEST(ActorProtocolTest, WhatIsNoPublicationIsRefused) {
  EXPECT_EQ(*PublicationFrom({}), std::nullopt);
  EXPECT_EQ(*PublicationFrom({1, 2, 3}),
            (Publication{.publisher = 1, .incarnation = 2, .sequence = 3}));
  for (const std::vector<uint64_t>& wrong : std::vector<std::vector<uint64_t>>{
           {1}, {1, 2}, {1, 2, 3, 4}, {0, 2, 3}, {1, 0, 3}, {1, 2, 0}}) {
    const absl::Status status = PublicationFrom(wrong).status();
    EXPECT_EQ(status.code(), absl::StatusCode::kInvalidArgument);
    EXPECT_NE(std::string(status.message()).find("published"), std::string::npos) << status;
  }
}

LetterOutcome Through(const LetterOutcome& outcome) {
  Buffer bytes;
  EncodeOutcome(outcome, bytes);
  const LetterOutcome copied = DecodeOutcome(bytes.view());
  LetterOutcome moved = DecodeOutcome(std::move(bytes));
  EXPECT_EQ(moved.status(), copied.status());
  if (moved.ok() && copied.ok()) {
    EXPECT_EQ(moved->text(), copied->text());
    EXPECT_EQ(moved->is_nil(), copied->is_nil());
  }
  return moved;
}

TEST(ActorProtocolTest, AnAnswerComesAsItWasGiven) {
  const LetterOutcome nil = Through(Buffer());
  ASSERT_TRUE(nil.ok());
  EXPECT_TRUE(nil->is_nil());
  const LetterOutcome empty = Through(Buffer::Empty());
  ASSERT_TRUE(empty.ok());
  EXPECT_FALSE(empty->is_nil());
  EXPECT_EQ(empty->size(), 0u);
  const LetterOutcome bytes = Through(Buffer::CopyOf("an answer"));
  ASSERT_TRUE(bytes.ok());
  EXPECT_EQ(bytes->text(), "an answer");
}

TEST(ActorProtocolTest, AnAnswerEncodedInPlaceHasTheSameBytes) {
  for (const std::string_view answer : {"", "an answer"}) {
    Buffer copied;
    EncodeOutcome(Buffer::CopyOf(answer), copied);
    Buffer with_headroom = Buffer::CopyOf("?" + std::string(answer));
    with_headroom.DropFront(kOutcomeHeadroom);
    EXPECT_EQ(EncodeInPlace(std::move(with_headroom)).text(), copied.text());
  }
}

TEST(ActorProtocolTest, AnErrorKeepsItsCodeItsClassAndItsDetails) {
  for (const Delivery delivery :
       {Delivery::kNotSent, Delivery::kRejected, Delivery::kMaybeExecuted, Delivery::kExecuted}) {
    const absl::Status error =
        Through(WithDelivery(absl::PermissionDeniedError("no"), delivery)).status();
    EXPECT_EQ(error.code(), absl::StatusCode::kPermissionDenied);
    EXPECT_EQ(error.message(), "no");
    EXPECT_EQ(DeliveryOf(error), delivery);
    EXPECT_TRUE(IsRemote(error));
  }
  EXPECT_TRUE(IsNoSuchTarget(Through(NoSuchTargetError("r/k/a", 3, 9)).status()));
  absl::Status detailed = absl::InternalError("x");
  detailed.SetPayload("example.org/Detail", absl::Cord("d"));
  EXPECT_EQ(Through(detailed).status().GetPayload("example.org/Detail"), absl::Cord("d"));
}

TEST(ActorProtocolTest, WhatIsNoOutcomeMayHaveRun) {
  for (const std::string& bytes :
       {std::string(), std::string("\x03"), std::string("\x02"),
        std::string("\x02\x94\x00\xa0\x00\x80", 6), std::string("\x02\x94\x05\xa0\x09\x80", 6)}) {
    const absl::Status error = DecodeOutcome(AsBytes(bytes)).status();
    EXPECT_EQ(error.code(), absl::StatusCode::kInvalidArgument) << error;
    EXPECT_EQ(DeliveryOf(error), Delivery::kMaybeExecuted);
  }
}

TEST(ActorProtocolTest, ATraceShowsNoErrorForAStaleLocation) {
  const auto code_of = [](const LetterOutcome& outcome) {
    Buffer bytes;
    EncodeOutcome(outcome, bytes);
    return ErrorCodeIn(bytes.view());
  };
  EXPECT_EQ(code_of(absl::NotFoundError("no such cart")), absl::StatusCode::kNotFound);
  EXPECT_EQ(code_of(NoSuchTargetError("shop/cart/1", 1, 0)), absl::StatusCode::kOk);
  EXPECT_EQ(code_of(ClosedError("shop/cart/1")), absl::StatusCode::kOk);
  EXPECT_EQ(code_of(Buffer()), absl::StatusCode::kOk);
}

TEST(ActorProtocolTest, AnIndexIsFourBytes) {
  Buffer bytes;
  EncodeIndex(0x01020304, bytes);
  EXPECT_EQ(DecodeIndex(bytes.view()), 0x01020304u);
  EXPECT_EQ(DecodeIndex(bytes.view().first(3)), std::nullopt);
}

}  // namespace
}  // namespace internal
}  // namespace grid
