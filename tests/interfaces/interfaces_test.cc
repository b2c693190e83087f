// What protoc-gen-grid writes for the files of this folder compiles, and serves and calls.
#include <awkward.grid.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <no-package.grid.h>

#include <memory>
#include <optional>
#include <string>

#include "grid/actor/actor_system.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/peer_group.h"
#include "grid/testing/cluster.h"
#include "handlers/handler_table.h"
#include "tests/directory/local_directory.h"
#include "tests/directory/parsed_name.h"

namespace grid {
namespace {

using awkward::grid::v1::NamesRpc_;
using awkward::grid::v1::StreamsRpc;
using awkward::grid::v1::Text;
using awkward::grid::v1::TypesRpc;
using ::testing::HasSubstr;

Text Of(const std::string& text) {
  Text message;
  message.set_text(text);
  return message;
}

struct Names : NamesRpc_::Service {
  absl::Status delete_(const Text& request, Text& response, RequestContext&) override {
    response.set_text("deleted " + request.text());
    return absl::OkStatus();
  }
  absl::Status OnStart_(const Text&, Text&, RequestContext&) override {
    return absl::AbortedError("not now");
  }
};

struct Types : TypesRpc::CoroutineService {
  asio::awaitable<absl::Status> Nested(const common::types::Page_Token& request,
                                       common::types::Page& response, RequestContext&) override {
    *response.mutable_next() = request;
    co_return absl::OkStatus();
  }
};

struct Streams : StreamsRpc::CoroutineService {
  asio::awaitable<absl::Status> Split(const Text& request, TypedStream<Text, NoPayload>& responses,
                                      RequestContext&) override {
    for (const char letter : request.text()) {
      const absl::Status written = co_await responses.Write(Of(std::string(1, letter)));
      if (!written.ok()) co_return written;
    }
    co_return absl::OkStatus();
  }
  asio::awaitable<absl::Status> Join(TypedStream<NoPayload, Text>& requests, Text& response,
                                     RequestContext&) override {
    co_return co_await requests.Results([&](const Text& text) {
      response.set_text(response.text() + text.text());
      return absl::OkStatus();
    });
  }
};

static_assert(OldRpc::kAsk.id().idempotent());

struct Old : OldRpc::Actor {
  absl::Status Ask(const Required& request, Required& response, ActorContext&) override {
    if (request.name() != "nameless") response = request;
    return absl::OkStatus();
  }
};

struct NamesActor : NamesRpc_::CoroutineActor {
  asio::awaitable<absl::Status> Find(const Text& request, Text& response, ActorContext&) override {
    response = request;
    co_return absl::OkStatus();
  }
};

struct OwnNames : awkward::grid::v1::OwnNamesRpc::Service {
  absl::Status Token(const Text&, Text&, RequestContext&) override { return absl::OkStatus(); }
  absl::Status Result(const Text&, Text&, RequestContext&) override { return absl::OkStatus(); }
};

TEST(GeneratedNames, MethodsNamedAsTheGeneratedCodesOwnWords_Compile) {
  using awkward::grid::v1::OwnNamesRpc;
  HandlerTable table;
  EXPECT_TRUE(OwnNamesRpc::Register(table, std::make_shared<OwnNames>()).ok());
  EXPECT_EQ(table.All().size(), 20u);
  const OwnNamesRpc::Client client{Connection()};
  EXPECT_TRUE(absl::IsFailedPrecondition(client.TokenBlocking(Text()).status()));
  EXPECT_NE(OwnNamesRpc::Actor().Find("awkward.grid.v1.OwnNames.To"), nullptr);
}

TEST(GeneratedNames, OnlyADerivedIdNamesItsMethod) {
  EXPECT_EQ(TypesRpc::kNothing.id().fingerprint(),
            HandlerId(1, "awkward.grid.v1.Types.Nothing").fingerprint());
  EXPECT_NE(StreamsRpc::kEcho.id().fingerprint(), 0u);
  EXPECT_EQ(TypesRpc::kNumbered.id().fingerprint(), 0u) << "it may be renamed";
}

TEST(Definitions, MethodsHaveTheirNames_AndTheirDecodeLimits) {
  EXPECT_EQ(TypesRpc::kNumbered.id().name(), "awkward.grid.v1.Types.Numbered");
  EXPECT_EQ(StreamsRpc::kEcho.id().name(), "awkward.grid.v1.Streams.Echo");
  EXPECT_EQ(TypesRpc::kNothing.limits().max_length, DecodeLimits().max_length);
  EXPECT_EQ(TypesRpc::kNumbered.limits().max_length, 1000u);
  EXPECT_EQ(StreamsRpc::kOne.limits().max_length, 2'000'000u);
  EXPECT_EQ(StreamsRpc::kEcho.limits().max_length, 3'000'000u);
}

// Generated clients also call a group.
static_assert(requires(const StreamsRpc::ClientTo<AnyPeer>& client) {
  client.OneBlocking(Text());
});

// Two nodes; node 0 has actors, too.
class Interfaces : public ::testing::Test {
 protected:
  Interfaces() { EXPECT_TRUE(cluster_.StartAll()); }

  void SetUpNode(int node, Manager& manager) {
    absl::Status status = NamesRpc_::Register(manager, std::make_shared<Names>());
    status.Update(TypesRpc::Register(manager, std::make_shared<Types>()));
    status.Update(StreamsRpc::Register(manager, std::make_shared<Streams>()));
    if (node == 0) {
      auto directory = table_.Join(
          {.io = &cluster_.io(), .member = manager.local(), .clock = cluster_.shared_clock()});
      status.Update(directory.status());
      directory_ = *std::move(directory);
      auto actors = internal::SystemCore::MakeSystem(
          manager, *directory_,
          {.io = &cluster_.io(), .threads = 0, .clock = cluster_.shared_clock(), .log = NullLog()});
      status.Update(actors.status());
      actors_ = *std::move(actors);
    }
    EXPECT_TRUE(status.ok()) << status;
  }

  template <typename Coroutine>
  void Run(const Coroutine& coroutine) {
    EXPECT_TRUE(cluster_.Run(coroutine()));
  }

  testing::Cluster cluster_{
      {.setup = [this](int node, Manager& manager) { SetUpNode(node, manager); }}};
  LocalDirectory table_{{.io = &cluster_.io(), .clock = cluster_.shared_clock()}};
  std::unique_ptr<Directory> directory_;
  std::unique_ptr<ActorSystem> actors_;
};

TEST_F(Interfaces, HandlersAnswer) {
  Run([this]() -> asio::awaitable<void> {
    const NamesRpc_::Client names(cluster_.Peer(0, 1));
    const absl::StatusOr<Text> deleted = co_await names.delete_(Of("a"));
    EXPECT_EQ(deleted->text(), "deleted a");
    const absl::StatusOr<Text> started = co_await names.OnStart_(Of("a"));
    EXPECT_EQ(started.status().message(), "not now");
    const absl::StatusOr<Text> missing = co_await names.Find(Of("a"));
    EXPECT_EQ(missing.status().message(), "awkward.grid.v1.Names.Find is not implemented");
    EXPECT_EQ(missing.status().code(), absl::StatusCode::kUnimplemented);
  });
}

TEST_F(Interfaces, CoroutinesAnswer) {
  Run([this]() -> asio::awaitable<void> {
    const TypesRpc::Client types(cluster_.Peer(0, 1));
    common::types::Page_Token token;
    token.set_text("next");
    const absl::StatusOr<common::types::Page> page = co_await types.Nested(token);
    EXPECT_EQ(page->next().text(), "next");
    const absl::StatusOr<google::protobuf::Empty> missing = co_await types.Nothing({});
    EXPECT_EQ(missing.status().code(), absl::StatusCode::kUnimplemented);
  });
}

TEST_F(Interfaces, StreamsGoEitherWay) {
  Run([this]() -> asio::awaitable<void> {
    const StreamsRpc::Client streams(cluster_.Peer(0, 1));
    auto split = streams.Split(Of("abc"));
    std::string letters;
    absl::Status ended = co_await split->Results([&](const Text& letter) {
      letters += letter.text() + ",";
      return absl::OkStatus();
    });
    EXPECT_TRUE(ended.ok()) << ended;
    EXPECT_EQ(letters, "a,b,c,");

    auto join = streams.Join();
    for (const char* text : {"one ", "text"}) {
      const absl::Status written = co_await join->Write(Of(text));
      EXPECT_TRUE(written.ok()) << written;
    }
    join->CloseSend();
    const absl::StatusOr<std::optional<Text>> joined = co_await join->Read();
    EXPECT_EQ((*joined)->text(), "one text");

    auto echo = streams.Echo();
    const absl::StatusOr<std::optional<Text>> missing = co_await echo->Read();
    EXPECT_EQ(missing.status().code(), absl::StatusCode::kUnimplemented);
  });
}

TEST_F(Interfaces, ActorsAnswer) {
  Run([this]() -> asio::awaitable<void> {
    const auto make_old = [] { return std::make_unique<Old>(); };
    const auto make_names = [] { return std::make_unique<NamesActor>(); };
    const auto old_started = co_await actors_->Start(N("test/old/1"), make_old);
    EXPECT_TRUE(old_started.ok()) << old_started.status();
    const auto names_started = co_await actors_->Start(N("test/names/1"), make_names);
    EXPECT_TRUE(names_started.ok()) << names_started.status();

    const NamesRpc_::ActorClient names(actors_->To("test/names/1"));
    const absl::StatusOr<Answer<Text>> found = co_await names.Find(Of("a"));
    EXPECT_EQ(found->value.text(), "a");
    const absl::StatusOr<Answer<Text>> missing = co_await names.delete_(Of("a"));
    EXPECT_EQ(missing.status().code(), absl::StatusCode::kUnimplemented);

    const OldRpc::ActorClient old(actors_->To("test/old/1"));
    Required request;
    const absl::StatusOr<Answer<Required>> nothing = co_await old.Ask(request);
    EXPECT_THAT(std::string(nothing.status().message()), HasSubstr("Required without name"));
    request.set_name("nameless");
    const absl::StatusOr<Answer<Required>> nameless = co_await old.Ask(request);
    EXPECT_THAT(std::string(nameless.status().message()), HasSubstr("Required without name"));
    request.set_name("a");
    const absl::StatusOr<Answer<Required>> named = co_await old.Ask(request);
    EXPECT_EQ(named->value.name(), "a");
  });
}

TEST_F(Interfaces, RegistrationNamesTheMethodWhoseIdIsTaken) {
  HandlerTable table;
  ASSERT_TRUE(StreamsRpc::Register(table, std::make_shared<Streams>()).ok());
  const absl::Status again = StreamsRpc::Register(table, std::make_shared<Streams>());
  EXPECT_EQ(again.code(), absl::StatusCode::kAlreadyExists);
  EXPECT_THAT(std::string(again.message()),
              ::testing::StartsWith("awkward.grid.v1.Streams.One: handler "));
}

}  // namespace
}  // namespace grid
