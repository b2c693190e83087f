#include "grid/node.h"

#include <algorithm>
#include <atomic>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/use_future.hpp>
#include <chrono>
#include <cstdlib>
#include <future>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "grid/actor/internal/host/actor_host.h"
#include "grid/actor/internal/supervise/kind_host.h"
#include "grid/actor/internal/system/system_core.h"
#include "grid/actor/internal/topic_filter.h"
#include "grid/base/host_url.h"
#include "grid/discovery/internal/seeds.h"
#include "grid/loop/io_strand.h"
#include "grid/membership/internal/published_view.h"
#include "grid/node/held_names.h"
#include "grid/node/io_thread.h"
#include "grid/node/members/cluster_discovery.h"
#include "grid/node/node_control.h"
#include "grid/node/node_parts.h"
#include "grid/node/options/compared_settings.h"
#include "grid/node/options/directory_choice.h"
#include "grid/node/options/manager_options.h"
#include "grid/node/options/node_files.h"
#include "grid/node/orderly_stop.h"
#include "grid/node/reports/call_trace.h"
#include "grid/node/reports/connection_service.h"
#include "grid/node/reports/member_report.h"
#include "grid/node/reports/offered_handlers.h"
#include "grid/runtime/access/audit_log.h"
#include "grid/runtime/group/peer_set.h"
#include "grid/runtime/io/process_mark.h"
#include "grid/runtime/manager/manager_core.h"
#include "grid/serve.h"
#include "handlers/internal/resources.h"
#include "handlers/internal/standard_error.h"
#include "handlers/internal/user_code.h"

namespace grid {

namespace asio = boost::asio;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

namespace {

// How long Start waits for names that the members keep, while some of them are not there.
constexpr std::chrono::seconds kWithoutAll{3};
constexpr milliseconds kSettledCheckInterval{5};

milliseconds LeftUntil(steady_clock::time_point end) {
  const auto left = std::chrono::duration_cast<milliseconds>(end - steady_clock::now());
  return std::max(left, milliseconds(0));
}

// Waits for a view that is as `wanted` says; kDeadlineExceeded, without a text, at the `end`.
template <typename Members, typename Wanted>
absl::Status AwaitView(Members& members, steady_clock::time_point end, Wanted wanted) {
  absl::StatusOr<MembershipWatcher> watcher = members.Watch();
  if (!watcher.ok()) return watcher.status();
  for (;;) {
    auto next = watcher->Next(asio::use_future);
    if (next.wait_until(end) != std::future_status::ready) return absl::DeadlineExceededError("");
    const absl::StatusOr<MembershipWatcher::ViewPtr> view = next.get();
    if (!view.ok()) return view.status();
    if (wanted(**view)) return absl::OkStatus();
  }
}

// Waits for a client to learn the cluster's list, so that its first default quorum can be counted.
void AwaitList(const internal::NodeParts& parts) {
  const auto end = steady_clock::now() + std::chrono::seconds(2);
  while (steady_clock::now() < end) {
    const auto listed = parts.discovery().lists().listed;
    if (listed.has_value() && (listed->empty() || !parts.members().View()->listed.empty())) return;
    std::this_thread::sleep_for(kSettledCheckInterval);
  }
}

// Refuses at once what would otherwise fail at each dial.
absl::Status CheckMayDial(const Manager& manager, const NodeOptions& options) {
  const auto core = internal::CoreAccess::Of(manager);
  const auto check = [&](const std::string& host) {
    return core->dial_rule().CheckOwn(core->NameOf(host).value_or(""));
  };
  absl::Status status = check(options.join);
  for (const std::string& member : options.members) status.Update(check(member));
  return internal::InNodeOptions(status);
}

// Warns if this node's name has no TLS, because the DialRule refuses unlisted members with such names.
void WarnOfPlainMembers(const Manager& manager, const NodeOptions& options) {
  const bool learns_members = internal::IsEtcd(options) || !options.join.empty() ||
                              !options.allow_join.empty() || !options.discovery.empty() ||
                              std::ranges::any_of(options.members, internal::IsDiscoverySeed);
  const auto core = internal::CoreAccess::Of(manager);
  if (options.client || !learns_members || manager.local().starts_with("https://") ||
      !core->dial_rule().RequiresTls())
    return;
  core->context().Log(LogLevel::kWarning,
                      "this node's name has no TLS, but its CA or its list makes it dial unlisted "
                      "members only with TLS; set --insecure if they have none");
}

std::unique_ptr<Manager> MakeManager(const NodeOptions& options, absl::Status* wrong) {
  absl::StatusOr<ManagerOptions> made = internal::MakeManagerOptions(options);
  wrong->Update(made.status());
  auto manager = std::make_unique<Manager>(made.ok() ? *std::move(made) : ManagerOptions());
  wrong->Update(CheckMayDial(*manager, options));
  if (!wrong->ok()) return manager;
  if (!options.join.empty()) internal::CoreAccess::Of(*manager)->dial_rule().List(options.join);
  for (const std::string& member : options.members) {
    if (internal::IsDiscoverySeed(member)) continue;
    const absl::Status added = manager->AddPeer(member);
    if (added.ok()) continue;
    wrong->Update(
        {added.code(), absl::StrCat("NodeOptions::members ", member, ": ", added.message())});
  }
  return manager;
}

// Binds a port that is free on all addresses. The socket does not listen, so the node's listener can
// bind the same port, but the system chooses it for no other socket.
absl::Status ReserveOwnPort(asio::ip::tcp::socket& socket, NodeOptions* options) {
  using asio::ip::tcp;
  boost::system::error_code error;
  for (const tcp& protocol : {tcp::v6(), tcp::v4()}) {
    socket.close(error);
    socket.open(protocol, error);
    if (!error && protocol == tcp::v6()) socket.set_option(asio::ip::v6_only(false), error);
    if (!error) socket.bind(tcp::endpoint(protocol, 0), error);
    // Only after the bind, which could otherwise choose a port that another node has reserved.
    if (!error) socket.set_option(tcp::socket::reuse_address(true), error);
    if (!error) internal::SetOwnPort(options, socket.local_endpoint(error).port());
    if (!error) return absl::OkStatus();
  }
  return absl::UnavailableError("NodeOptions::local: can't get a free port: " + error.message());
}

absl::Status CheckWithoutDirectory(const NodeOptions& options) {
  if (options.join.empty() && options.discovery.empty() &&
      std::none_of(options.members.begin(), options.members.end(), internal::IsDiscoverySeed)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      "NodeOptions::directory none: then NodeOptions::members must name each member");
}

bool IsUp(const MembershipView& view, const std::string& name) {
  const Member* const member = view.Find(name);
  return member != nullptr && member->state == MemberState::kUp;
}

// Runs `wait`, and logs `awaited` if that takes ten seconds. The watchdog has ended with the manager.
void WaitInDestructor(LogSink& log, const char* awaited, absl::FunctionRef<void()> wait) {
  std::promise<void> ended;
  const auto warn = [&, end = ended.get_future().share()] {
    // Wait one second at a time, so that a long pause of the process causes no warning.
    for (int i = 0; i < 10; ++i) {
      if (end.wait_for(std::chrono::seconds(1)) == std::future_status::ready) return;
    }
    log.Log(LogLevel::kWarning, absl::StrCat("~Node has waited 10 s for ", awaited));
  };
  std::thread timer;
  internal::CreateThreads([&] {
    timer = internal::NamedThread("grid-monitor", warn);
  }).IgnoreError();
  wait();
  ended.set_value();
  if (timer.joinable()) timer.join();
}

// A result of Node::Group without a directory.
struct ConfiguredGroup {
  void Assign(const NodeOptions& options, std::vector<std::string> members) const {
    const std::shared_ptr<internal::PeerSet> peers = set.lock();
    if (peers == nullptr) return;
    if (!options.client) members.push_back(options.local);
    std::vector<std::string> hosts;
    for (const std::string& name : members) {
      const Member member{.name = NormalName(name)};
      internal::RunCallback(nullptr, [&] {
        if (filter == nullptr || filter(member)) hosts.push_back(member.name);
      });
    }
    std::sort(hosts.begin(), hosts.end());
    peers->Assign(hosts);
  }

  std::weak_ptr<internal::PeerSet> set;
  MemberFilter filter;
};

}  // namespace

struct Node::Inside : internal::NodeControl {
  // No thread runs the parts in a forked child, after Check, or after a failure of Open.
  bool HasParts() const { return parts != nullptr && !process.Inherited() && !failed; }
  // The error of `operation` on a node without a running directory.
  absl::Status NoPartsError(const char* operation) const {
    if (process.Inherited()) return InheritedError();
    std::string why = started
                          ? "NodeOptions::directory is none"
                          : "it was called before Start; call Start before Serve, or in a plugin "
                            "use an actor's ActorContext::Subscribe and ActorContext::system";
    if (failed) why = absl::StrCat("the start has failed: ", failure.message());
    return absl::FailedPreconditionError(
        absl::StrCat(operation, " needs a node that runs, with a directory, but ", why));
  }
  // For the accessors, which return a reference and so can't return an error.
  internal::NodeParts& Parts(const char* accessor) {
    if (parts == nullptr || (failed && !warned.exchange(true))) {
      internal::WriteToStandardError(absl::StrCat("grid: ", NoPartsError(accessor).message(),
                                                  "; check Node::HasDirectory first\n"));
    }
    if (parts == nullptr) std::abort();
    return *parts;
  }

  NodeOptions options;
  ProcessMark process = {};  // that has started it
  bool opened = false;
  std::atomic<bool> started{false};
  std::atomic<bool> stopped{false};
  absl::Status failure = {};  // constant once `failed` is set
  std::atomic<bool> failed{false};
  std::atomic<bool> warned{false};
  std::atomic<bool> awaited_list{false};
  std::optional<asio::ip::tcp::socket> port = {};   // reserved until the node listens
  std::vector<internal::WantedName> names = {};     // to hold once it has started
  std::mutex changes_mutex = {};                    // one change of members or kinds at a time
  std::vector<std::string> members = {};            // of the last SetMembers, or of the options
  std::vector<ConfiguredGroup> groups = {};         // they follow `members`
  std::unique_ptr<internal::NodeParts> parts = {};  // null before Start, and without names
  std::shared_ptr<internal::ProgramReporter> program =
      std::make_shared<internal::ProgramReporter>();
};

Node::Node(NodeOptions options) : inside_(std::make_unique<Inside>()) {
  internal::SetUpLogs(&options.manager);
  internal::ResolveNodeFiles(options);
  inside_->wrong = internal::Tidy(&options);
  if (inside_->wrong.ok() && internal::WantsFreePort(options)) {
    inside_->wrong = ReserveOwnPort(inside_->port.emplace(inside_->thread.io()), &options);
  }
  manager_ = MakeManager(options, &inside_->wrong);
  internal::CoreAccess::Of(*manager_)->SetDrainDelay(options.drain_delay,
                                                     !options.allow_join.empty());
  inside_->members = options.members;
  inside_->options = std::move(options);
}

Node::~Node() {
  if (inside_->process.Inherited()) {
    KeepInherited(std::move(inside_));
    return;
  }
  manager_->Stop();  // first, so that the other members see a failure and no orderly stop
  const internal::ManagerContext& context = internal::CoreAccess::Of(*manager_)->context();
  context.loops->WatchControlThread(nullptr);
  internal::IoThread& thread = inside_->thread;
  if (!thread.started()) {
    thread.Stop();  // so that this thread may destroy the timers of the parts
    return;
  }
  // Actors without threads of their own end during the drain, and may use their system until then.
  const std::shared_ptr<ActorSystem> system =
      inside_->parts != nullptr ? inside_->parts->shared_actors() : nullptr;
  if (system != nullptr) {
    WaitInDestructor(*context.options.log, "an actor's thread; look for a handler that blocks",
                     [&] {
                       system->Kill();
                       internal::SystemCore::Of(*system).entry_gate().Close();
                     });
  }
  WaitInDestructor(*context.options.log, "the control thread; look for a completion that blocks",
                   [&] {
                     std::promise<void> ended;
                     PostTo(thread.io(), [&] {
                       inside_->parts.reset();
                       ended.set_value();
                     });
                     ended.get_future().wait();
                     // The parts have closed their gates. The failure of a pending operation may need several posts.
                     thread.Drain();
                   });
}

void Node::Host(std::string_view path, Activation activation, Kind::Factory factory,
                std::vector<DeclaredMessage> messages) {
  absl::StatusOr<Path> parsed = Path::Parse(path);
  if (!parsed.ok()) return inside_->wrong.Update(parsed.status());
  Host(Kind{.path = *std::move(parsed),
            .factory = std::move(factory),
            .activation = std::move(activation),
            .messages = std::move(messages)});
}

void Node::Host(Kind kind) { inside_->wrong.Update(inside_->kinds.Add(std::move(kind))); }

absl::Status Node::Start() {
  absl::Status status = Open();
  if (status.ok() && inside_->options.start_timeout.count() > 0) status = Join();
  return status.ok() ? KeepRunning() : status;
}

absl::Status Node::Check() {
  absl::Status status = Prepare();
  if (status.ok()) {
    status = internal::InNodeOptions(
        internal::CoreAccess::Of(*manager_)->Check(inside_->options.listen));
  }
  if (status.ok()) WarnOfPlainMembers(*manager_, inside_->options);
  NoteFailedStart(status.ok() ? absl::FailedPreconditionError("Check was called in its place")
                              : status)
      .IgnoreError();
  return status;
}

absl::Status Node::NoteFailedStart(absl::Status why) {
  if (inside_->started || inside_->failed) return why;
  inside_->failure = why;
  inside_->failed = true;
  internal::CoreAccess::Of(*manager_)->NoteFailedStart(why,
                                                       internal::ManagerCore::StartFailure::kFinal);
  return why;
}

bool Node::OnOwnThread() const {
  return IoStrand::Of(inside_->thread.io()).RunningHere() ||
         (HasDirectory() && internal::SystemCore::Of(actors()).RunsHere()) ||
         internal::CoreAccess::Of(*manager_)->OnOwnThread();
}

absl::Status Node::HostAddedKinds() {
  std::lock_guard lock(inside_->changes_mutex);
  if (!inside_->started) {  // Start still needs the kinds and the errors
    if (!inside_->wrong.ok() || inside_->kinds.kinds().empty()) return inside_->wrong;
    return absl::FailedPreconditionError("the node has not started: Start will host these kinds");
  }
  const KindTable added = std::exchange(inside_->kinds, {});
  absl::Status wrong = std::exchange(inside_->wrong, {});
  if (!wrong.ok() || added.kinds().empty()) return wrong;
  if (!HasDirectory() || inside_->stopped || inside_->options.client) {
    return absl::FailedPreconditionError("only a running member with a directory can host actors");
  }
  return inside_->parts->AddKinds(added);
}

absl::Status Node::KeepRunning() {
  std::lock_guard lock(inside_->changes_mutex);
  return inside_->parts != nullptr ? inside_->parts->KeepRunning() : absl::OkStatus();
}

absl::Status Node::Prepare() {
  inside_->options.client |= inside_->is_client;
  const NodeOptions& options = inside_->options;
  if (!inside_->wrong.ok()) return inside_->wrong;
  if (std::exchange(inside_->opened, true)) {
    return absl::FailedPreconditionError("a node can be started only once");
  }
  absl::StatusOr<internal::DirectoryChoice> choice = internal::ChooseDirectory(options);
  if (!choice.ok()) return choice.status();
  internal::WatchNodeFiles(options, *manager_, choice->etcd);
  std::vector<internal::WantedName>& names = inside_->names;
  for (const std::string& text : options.names) {
    absl::StatusOr<internal::WantedName> wanted = internal::ParseWantedName(text);
    if (!wanted.ok()) return wanted.status();
    names.push_back(*std::move(wanted));
  }
  const bool hosts = !names.empty() || !inside_->kinds.kinds().empty() || !options.zone.empty();
  if (hosts && options.client) {
    return absl::InvalidArgumentError(
        "NodeOptions::client: a client has no NodeOptions::names, no NodeOptions::zone and no "
        "actors");
  }
  if (choice->kind != internal::DirectoryChoice::Kind::kNone) {
    absl::StatusOr<std::unique_ptr<internal::NodeParts>> parts;
    // Hold the control thread's strand, because the parts set their timers before that thread starts.
    IoStrand::Of(inside_->thread.io()).RunNow([&] {
      parts =
          internal::NodeParts::Make(*manager_, inside_->thread.io(), options, *std::move(choice),
                                    std::exchange(inside_->kinds, {}),
                                    /*process=*/nullptr, inside_->program, inside_->state_folder);
    });
    if (!parts.ok()) return internal::InNodeOptions(parts.status());
    inside_->parts = *std::move(parts);
    auto& runtime = internal::SystemCore::Of(inside_->parts->actors()).runtime();
    if (runtime.threads_owner == nullptr) runtime.threads_owner = inside_->thread.shared_io();
  } else if (absl::Status unusable = CheckWithoutDirectory(options); !unusable.ok()) {
    return unusable;
  } else if (hosts) {
    return absl::InvalidArgumentError(
        "NodeOptions::directory none: then there are no NodeOptions::names, no NodeOptions::zone "
        "and no actors");
  }
  if (!options.client) {
    absl::Status served = internal::ServeCallTrace(*manager_);
    // Also while the node starts, because other members cache the answers.
    served.Update(internal::ServeOfferedHandlers(*manager_, [this] {
      return inside_->parts != nullptr ? inside_->parts->kinds().kinds() : nullptr;
    }));
    served.Update(internal::ServeConnections(*manager_));
    if (inside_->parts == nullptr) {
      const auto settings = std::make_shared<internal::DirectoryReporter>(
          [this] { return internal::DirectoryReportOf(*this); });
      served.Update(internal::ServeMemberReports(*manager_, {}, settings, inside_->program));
    }
    if (!served.ok()) return served;
  }
  return absl::OkStatus();
}

absl::Status Node::Open() {
  if (absl::Status prepared = Prepare(); !prepared.ok()) return NoteFailedStart(prepared);
  const NodeOptions& options = inside_->options;
  const absl::Status started =
      options.client ? manager_->Start() : manager_->StartListening(options.listen).status();
  inside_->port.reset();
  if (!started.ok()) return NoteFailedStart(internal::InNodeOptions(started));
  inside_->process.Set();
  const auto core = internal::CoreAccess::Of(*manager_);
  absl::Status created;
  if (!inside_->defers_thread) {
    core->context().loops->WatchControlThread(&inside_->thread.io());
    created = core->Watch();
    if (created.ok()) created = internal::CreateThreads([this] { inside_->thread.Start(); });
  }
  if (!created.ok()) {
    manager_->Stop();
    return NoteFailedStart(created);
  }
  inside_->started = true;
  for (internal::WantedName& name : inside_->names) inside_->parts->Hold(std::move(name));
  return absl::OkStatus();
}

absl::Status Node::Join() {
  if (inside_->parts == nullptr) return absl::OkStatus();
  const NodeOptions& options = inside_->options;
  const internal::NodeParts& parts = *inside_->parts;
  const auto end = steady_clock::now() + options.start_timeout;
  const auto is_there = [&](const MembershipView& view) {
    return options.client || IsUp(view, name());
  };
  const auto missing = [&] {
    const bool matters = inside_->parts->needs_majority() && !options.client;
    return matters ? parts.MissingSeeds() : "";
  };
  absl::Status status = AwaitView(members(), end, [&](const MembershipView& view) {
    return options.client || view.Find(name()) != nullptr;
  });
  for (bool last = false; status.ok() && !last;) {
    last = end - steady_clock::now() < kWithoutAll;
    const auto until = last ? end : steady_clock::now() + kWithoutAll;
    status = directory().WaitReady(LeftUntil(until), asio::use_future).get();
    // Until then the other members see this one as joining.
    if (status.ok()) status = AwaitView(inside_->parts->members().registered(), until, is_there);
    if (status.ok()) status = AwaitView(members(), until, is_there);
    // Only a change of the configuration can end such a fault.
    absl::Status fault = parts.discovery().lists().fault;
    if (!fault.ok() && !absl::IsUnavailable(fault)) return fault;
    if (status.ok() || last || !absl::IsDeadlineExceeded(status)) break;
    if (!missing().empty() && options.join.empty()) return absl::OkStatus();
    status = absl::OkStatus();
  }
  // A node is ready after Start, unless a link is broken. It has settled after a few round trips if
  // all members are there, and otherwise once the longest vote is over.
  const auto settled_by = std::min(end, steady_clock::now() + internal::kLongestVote);
  while (status.ok() && !parts.Settled() && steady_clock::now() < settled_by) {
    std::this_thread::sleep_for(kSettledCheckInterval);
  }
  if (!absl::IsDeadlineExceeded(status)) return status;
  std::string why = absl::StrCat(name(), " has not joined within NodeOptions::start_timeout, ",
                                 options.start_timeout.count(), " ms");
  if (!missing().empty()) absl::StrAppend(&why, ", without ", missing());
  if (absl::Status blocked = parts.Blocked(); !blocked.ok()) status = std::move(blocked);
  if (!status.message().empty()) absl::StrAppend(&why, ": ", status.message());
  return absl::DeadlineExceededError(why);
}

absl::Status Node::Stop() {
  if (inside_->process.Inherited()) return InheritedError();
  if (std::lock_guard lock(inside_->changes_mutex); inside_->stopped.exchange(true)) {
    return absl::OkStatus();
  }
  if (OnOwnThread()) {
    inside_->options.manager.log->Log(
        LogLevel::kWarning,
        "Node::Stop was called on one of the node's own threads, and may wait for itself until "
        "drain_timeout; call it from another thread");
  }
  internal::CoreAccess::Of(*manager_)->LeaveBalancer(inside_->options.drain_delay);
  absl::Status status = internal::StopInOrder(
      *manager_, inside_->started ? inside_->parts.get() : nullptr, inside_->options.drain_timeout,
      *RealClock(), [](std::future<absl::Status>& step, Duration limit) {
        return step.wait_for(limit) == std::future_status::ready;
      });
  manager_->Stop();
  return status;
}

absl::Status Node::SetMembers(std::vector<std::string> members, std::vector<std::string> voters) {
  if (inside_->process.Inherited()) return InheritedError();
  if (!inside_->started || inside_->stopped) {
    return absl::FailedPreconditionError("the node is not running");
  }
  NodeOptions options = inside_->options;
  if (!options.join.empty()) {
    return absl::FailedPreconditionError("a node with NodeOptions::join has no list of members");
  }
  options.members = std::move(members);
  options.voters = std::move(voters);
  if (absl::Status invalid = internal::Tidy(&options); !invalid.ok()) return invalid;
  if (absl::Status unsafe = CheckMayDial(*manager_, options); !unsafe.ok()) return unsafe;
  std::lock_guard lock(inside_->changes_mutex);
  absl::Status status = inside_->parts != nullptr ? inside_->parts->discovery().Reconfigure(options)
                                                  : CheckWithoutDirectory(options);
  if (!status.ok()) return status;
  std::set<std::string> removed;
  for (const std::string& member : inside_->members) removed.insert(NormalName(member));
  for (const std::string& member : options.members) {
    // Tidy has checked the name, and the member may be a peer already.
    if (removed.erase(NormalName(member)) == 0 && !internal::IsDiscoverySeed(member)) {
      internal::CoreAccess::Of(*manager_)->dial_rule().List(NormalName(member));
      manager_->AddPeer(member).IgnoreError();
    }
  }
  for (const ConfiguredGroup& group : inside_->groups) group.Assign(options, options.members);
  // With a directory, gossip disconnects a former member once it has gone.
  for (const std::string& member : removed) {
    if (inside_->parts == nullptr) manager_->RemovePeer(member).IgnoreError();
  }
  inside_->members = options.members;
  return absl::OkStatus();
}

Recipients Node::To(std::string_view name, CallPolicy policy) const {
  if (!inside_->HasParts()) return Recipients::Refusing(inside_->NoPartsError("To"));
  return actors().To(name, policy);
}
Recipients Node::To(Selector selector, Routing routing, CallPolicy policy) const {
  if (!inside_->HasParts()) return Recipients::Refusing(inside_->NoPartsError("To"));
  return actors().To(std::move(selector), std::move(routing), policy);
}

Publisher Node::Topic(std::string_view path) const {
  if (!inside_->HasParts()) return Publisher(Recipients::Refusing(inside_->NoPartsError("Topic")));
  return actors().Topic(path);
}

absl::StatusOr<ActorHandle> Node::Subscribe(std::string_view topic, ActorFactory factory) {
  if (const auto name = internal::SubscriberName(topic, uint64_t{0}); !name.ok())
    return name.status();
  if (!HasDirectory()) return inside_->NoPartsError("Subscribe");
  if (OnOwnThread()) {
    return absl::FailedPreconditionError(
        "Subscribe blocks, so the node's own threads can't call it: pass a completion token");
  }
  auto token = asio::use_future;
  return internal::Initiate<decltype(token), absl::StatusOr<ActorHandle>>(
             token, &Node::StartSubscribe, this, topic, std::move(factory), /*blocks=*/true)
      .get();
}

void Node::StartSubscribe(std::string_view topic, ActorFactory factory, bool blocks,
                          Completion<absl::StatusOr<ActorHandle>> completion) {
  if (!HasDirectory()) return completion.Post(inside_->NoPartsError("Subscribe"));
  internal::SystemCore::Of(actors()).StartSubscriber(
      topic, std::move(factory), /*spends_credit=*/blocks, std::move(completion));
}

absl::Status Node::Ready() const {
  if (inside_->process.Inherited()) return InheritedError();
  if (inside_->stopped) return absl::UnavailableError("leaving");
  if (inside_->failed)
    return absl::UnavailableError(
        absl::StrCat("the start has failed: ", inside_->failure.message()));
  if (!inside_->started) return absl::UnavailableError("starting");
  if (absl::Status ready = internal::ReadinessOf(manager_->Stats()); !ready.ok()) return ready;
  return inside_->parts != nullptr ? inside_->parts->Ready() : absl::OkStatus();
}

bool Node::HasDirectory() const { return inside_->started && inside_->HasParts(); }

std::shared_ptr<const KindTable> internal::HostedKindsOf(const Node& node) {
  return node.HasDirectory() ? node.inside_->parts->kinds().kinds() : nullptr;
}

internal::DirectoryReport internal::DirectoryReportOf(const Node& node) {
  if (node.HasDirectory()) return node.inside_->parts->ReportDirectory();
  return {.settings = ComparedSettingsOf(node.inside_->options, *node.manager_),
          .public_texts = PublicTexts()};
}

std::shared_ptr<internal::ProgramReporter> internal::ProgramReporterOf(const Node& node) {
  return node.inside_->program;
}

internal::NodeAdditions& internal::AdditionsOf(Node& node) { return *node.inside_; }

Directory& Node::directory() const { return inside_->Parts("directory()").directory(); }
absl::StatusOr<PeerGroup> Node::Group(MemberFilter filter) const {
  if (inside_->process.Inherited()) return InheritedError();
  const NodeOptions& options = inside_->options;
  if (HasDirectory()) {
    if (options.client) {
      inside_->parts->discovery().FollowList();
      if (!OnOwnThread() && !inside_->awaited_list.exchange(true)) AwaitList(*inside_->parts);
    }
    return MemberGroup(*manager_, members(), std::move(filter));
  }
  if (!options.directory.empty() && options.directory != "none") {
    return absl::FailedPreconditionError("with a directory, Group needs a node that has started");
  }
  if (!inside_->started && !inside_->wrong.ok()) return inside_->wrong;
  if (absl::Status unusable = CheckWithoutDirectory(options); !unusable.ok()) return unusable;
  auto set = std::make_shared<internal::PeerSet>(internal::CoreAccess::Of(*manager_));
  std::lock_guard lock(inside_->changes_mutex);
  std::erase_if(inside_->groups, [](const ConfiguredGroup& group) { return group.set.expired(); });
  inside_->groups.push_back({set, std::move(filter)});
  inside_->groups.back().Assign(options, inside_->members);
  return PeerGroup({.set = std::move(set)});
}

Membership& Node::members() const { return inside_->Parts("members()").members(); }
SharedState& Node::state() const { return inside_->Parts("state()").members().gossip().state(); }
ActorSystem& Node::actors() const { return inside_->Parts("actors()").actors(); }
KindStarter& Node::starter() const { return inside_->Parts("starter()").starter(); }
GossipMembership& Node::gossip() const { return inside_->Parts("gossip()").members().gossip(); }
MemberDrain& Node::drain() const { return inside_->Parts("drain()").drain(); }

NodeStats Node::Stats() const {
  NodeStats stats{.manager = manager_->Stats()};
  if (HasDirectory()) inside_->parts->AddStats(&stats);
  return stats;
}

absl::Status Serve(Node& node) {
  const auto core = internal::CoreAccess::Of(node.manager());
  const auto start = [&] {
    const absl::Status status =
        core->IsRunning() && node.inside_->started ? absl::OkStatus() : node.Open();
    return status.ok() ? node.KeepRunning() : status;
  };
  return core->ServeUntilSignal({.start = start, .stop = [&] { return node.Stop(); }});
}

}  // namespace grid
