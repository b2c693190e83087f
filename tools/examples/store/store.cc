// A file store of three classes: each member keeps chunks, each directory is an actor with saved state, and a
// topic announces new files.
//
//   store member FOLDER ADDRESS [MEMBER...]    serves until SIGTERM; the members share FOLDER for the directories
//   store tour MEMBER...                       writes a file, and uses each function
#include "store.h"

#include <iostream>

#include "grid/actor/saved.h"
#include "grid/client.h"
#include "grid/node.h"
#include "grid/serve.h"
#include "memory_chunks.h"

namespace {

using grid::asio::awaitable;

// [store-actor]
class SavedDirectory : public grid::ActorOf<Directory> {
 public:
  explicit SavedDirectory(std::shared_ptr<grid::StateStore> store) : files_(std::move(store)) {}

  awaitable<absl::Status> OnStart(grid::ActorContext& context) override {
    return files_.Load(context);
  }
  awaitable<absl::Status> Create(std::string name, std::vector<Chunk> chunks,
                                 grid::ActorContext& context) override {
    Files next = *files_;
    next[name] = std::move(chunks);
    if (absl::Status saved = co_await files_.Save(std::move(next)); !saved.ok()) co_return saved;
    const auto changes = grid::As<Changes>(context.system().Topic("fs/changes"));
    co_return co_await changes.Created(context.name().text(), name);
  }
  Files List() override { return *files_; }

 private:
  grid::Saved<Files> files_;
};

struct ChangePrinter : grid::ActorOf<Changes> {
  absl::Status Created(const std::string& directory, const std::string& name) override {
    std::cout << "created " << directory << "/" << name << std::endl;
    return absl::OkStatus();
  }
};
// [store-actor]

absl::Status RunMember(const std::string& folder, const std::vector<std::string>& members) {
  // [store-host]
  const auto store = grid::MakeFolderStateStore(folder);
  if (!store.ok()) return store.status();
  grid::Node node({.local = members.front(), .members = members});
  node.Host("fs/dir", [store = *store] { return std::make_unique<SavedDirectory>(store); });
  // [store-host]
  absl::Status status = grid::Serve<Chunks>(node.manager(), std::make_shared<MemoryChunks>());
  if (status.ok()) status = node.Start();
  if (!status.ok()) return status;
  const auto printer =
      node.Subscribe("fs/changes", [] { return std::make_unique<ChangePrinter>(); });
  if (!printer.ok()) return printer.status();
  std::cout << "ready" << std::endl;
  return grid::Serve(node);
}

absl::Status UseChunks(const std::vector<std::string>& members) {
  const grid::Attachment hello(grid::AsBytes("hello "), nullptr);
  // [store-quorum]
  const grid::Client client(members);
  const absl::StatusOr<grid::PeerGroup> group = client.Group();
  if (!group.ok()) return group.status();
  const auto replicas = grid::As<Chunks>(*group);

  absl::Status status = replicas.Put.QuorumBlocking("a-0", hello).status();
  if (!status.ok()) return status;
  auto upload = replicas.Upload.Quorum("a-1");
  if (!upload.ok()) return upload.status();
  for (int i = 0; i < 3 && status.ok(); ++i) status = upload->WriteBlocking(hello);
  if (!status.ok()) return status;
  const auto sizes = upload->FinishBlocking();
  if (!sizes.ok()) return sizes.status();

  const auto data = grid::As<Chunks>(group->Hedged().SkippingErrors()).Get.Blocking("a-0");
  // [store-quorum]
  if (!data.ok()) return data.status();
  std::cout << "read " << data->text() << "and uploaded " << sizes->front().value << "\n";

  const auto first = grid::As<Chunks>(client.manager().Connection(sizes->front().peer));
  auto chunks = first.Scan("a-1");
  if (!chunks.ok()) return chunks.status();
  status = chunks->ResultsBlocking([](const Chunk& chunk) {
    std::cout << "chunk " << chunk.id << " " << chunk.size << "\n";
    return absl::OkStatus();
  });
  auto present = first.Has();
  status.Update(present.status());
  for (const char* const id : {"a-1", "b-0"}) {
    if (status.ok()) status = present->WriteBlocking(id);
  }
  if (!status.ok()) return status;
  present->CloseSend();
  return present->ResultsBlocking([](bool has) {
    std::cout << (has ? "present" : "absent") << "\n";
    return absl::OkStatus();
  });
}

absl::Status UseDirectory(const std::vector<std::string>& members) {
  grid::Node node({.members = members, .client = true});
  if (absl::Status started = node.Start(); !started.ok()) return started;
  // [store-call-actor]
  const auto home = grid::As<Directory>(node.To("fs/dir/home"));
  const absl::Status created = home.Create.Blocking("a", {{"a-0", 6}, {"a-1", 18}});
  const absl::StatusOr<Files> files = home.List.Blocking();
  // [store-call-actor]
  if (!created.ok()) return created;
  if (!files.ok()) return files.status();
  for (const auto& [name, chunks] : *files)
    std::cout << "file " << name << " " << chunks.size() << "\n";
  return absl::OkStatus();
}

absl::Status Run(const std::vector<std::string>& words) {
  if (words.size() >= 3 && words[0] == "member")
    return RunMember(words[1], {words.begin() + 2, words.end()});
  if (words.size() < 2 || words[0] != "tour")
    return absl::InvalidArgumentError(
        "usage: store member FOLDER ADDRESS [MEMBER...] | tour MEMBER...");
  const std::vector<std::string> members(words.begin() + 1, words.end());
  const absl::Status status = UseChunks(members);
  return status.ok() ? UseDirectory(members) : status;
}

}  // namespace

int main(int argc, char** argv) {
  const absl::Status status = Run({argv + 1, argv + argc});
  if (!status.ok()) std::cerr << status << "\n";
  return status.ok() ? 0 : 1;
}
