// Dialer: connects to one host: dials, exchanges Connect and hands the connection to the Peer.
// Retries after a failure; the Peer calls Begin when the connection is lost.
//
// The end that the protocol's rule does not name makes reverse dials, where the peer knows them. It
// begins a little later, so that the usual dial succeeds first if it can.
//
// The pauses between attempts grow. A host without a listener is about to restart, and a dial costs it
// nothing. While the program's calls need such a host, extra attempts keep the pace of the first pause.
// They do not move the regular attempts, by which retries count.
//
// The same pauses apply beside a draining server. Calls that do not wait fail until an attempt reaches
// its successor, so a longer pause would be a longer outage.
//
// Owned by its Peer. Every function must be called on the home loop of the Peer.
#ifndef GRID_GRID_RUNTIME_MANAGER_DIALER_H_
#define GRID_GRID_RUNTIME_MANAGER_DIALER_H_

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "grid/loop/loop_timer.h"
#include "grid/runtime/io/io_loop.h"
#include "grid/runtime/manager/introduction.h"
#include "grid/transport/network.h"
#include "serialization/buffer.h"
#include "serialization/control_payloads.h"

namespace grid::internal {

class ManagerContext;
class ManagerCore;
class Peer;

// What the dialers of one manager know about each other.
struct MeshState {
  std::atomic<int> dialers{0};
  std::atomic<int> unreachable{0};  // dialers whose last attempt has reached no node
  std::atomic<int> first_dials{0};  // in flight, without reverse dials
  std::atomic<TimePoint> last_connected{TimePoint::min()};  // to a member
};

class Dialer {
 public:
  // kRenew: the Peer has a connection, and a second, short one proves new credentials for it. No
  // call moves, so none can fail or overtake another.
  enum class Purpose { kConnect, kRenew };

  Dialer(ManagerCore& core, Peer& peer, IoLoop& loop, Purpose purpose = Purpose::kConnect);
  ~Dialer();  // cancels the attempt under way, without a report

  // Plans the first attempt for a new connection. `worked`: the last connection was a good one.
  // Otherwise the pause since the start of the last attempt must pass first.
  void Begin(bool worked);
  // Drops the dial in flight and the pause, and dials at once if there is no connection.
  void Restart();
  // A call of the program has found no connection.
  void OnDemand();

 private:
  class Exchange;

  // This dialer's part, 0 or 1, of a count in MeshState.
  struct Share {
    ~Share() { Set(false); }
    void Set(bool counts) { total += int{counts} - int{std::exchange(counted, counts)}; }
    std::atomic<int>& total;
    bool counted = false;
  };

  // What we state in Connect.
  const std::string& OwnName() const;
  Extensions Offered(const Transport& transport) const;
  bool reverse() const;
  DialerIntroduction Introduce();
  std::string Address() const;
  void Plan();
  void Attempt();
  Duration HandshakeTimeout() const;
  bool IsJoinerInDemand() const;
  bool LeavesDialToPeer(TimePoint now) const;
  void OnDialled(uint64_t attempt, DialResult result);
  void Failed(const absl::Status& why);

  ManagerCore& core_;
  ManagerContext& context_;
  Peer& peer_;
  IoLoop& loop_;
  const Purpose purpose_;
  LoopTimer timer_;
  TimePoint not_before_;  // when the next regular attempt may start
  Duration first_pause_{0};
  bool no_listener_ = false;  // at the last attempt
  bool extra_ = false;        // the last attempt
  bool beside_ = false;       // the last attempt has begun beside a link to a draining server
  const TimePoint created_;
  TimePoint started_;  // the last attempt
  unsigned slow_ = 0;  // attempts in a row that have timed out in their handshake
  Share unreachable_, first_dial_;
  uint64_t attempt_ = 0;  // a late result of an earlier one is dropped
  unsigned in_vain_ = 0;  // attempts since a connection that has worked
  // The process that has refused us as a duplicate. The next attempt shares its link, or states `only`.
  std::optional<InstanceId> duplicate_at_;
  std::optional<TimePoint> expected_by_;     // when the peer should have dialed
  std::shared_ptr<DialCanceller> dialling_;  // while Network::Dial is under way
  std::unique_ptr<Exchange> exchange_;
  std::shared_ptr<Dialer*> alive_;  // pending callbacks hold it weakly
};

}  // namespace grid::internal

#endif  // GRID_GRID_RUNTIME_MANAGER_DIALER_H_
