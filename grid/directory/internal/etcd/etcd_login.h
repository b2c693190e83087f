// EtcdLogin: sends the requests of an EtcdGateway with the auth token of its user, and logs in when
// that token is missing or unusable. Belongs to the gateway's thread.
#ifndef GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_LOGIN_H_
#define GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_LOGIN_H_

#include <list>
#include <memory>
#include <set>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "grid/directory/etcd_directory.h"
#include "grid/directory/internal/json_fields.h"
#include "grid/loop/loop_timer.h"

namespace grid::internal {

class EtcdGateway;

class EtcdLogin {
 public:
  using Done = absl::AnyInvocable<void(absl::StatusOr<json::object>)>;

  EtcdLogin(boost::asio::io_context& io, EtcdGateway& gateway);

  // As EtcdGateway::Ask.
  void Ask(std::string target, json::object body, Duration limit, Done done);
  const std::string& token() const { return token_; }  // empty: none

 private:
  // A request that may have to be sent again, with a new token.
  struct Question {
    std::string target;
    json::object body;
    TimePoint deadline;
    Done done;
    bool logged_in = false;  // it has waited for a login
  };
  // A request that needs a token. The timer ends its wait at its deadline.
  struct Waiter {
    std::shared_ptr<Question> question;
    size_t endpoint;
    std::unique_ptr<LoopTimer> timer = nullptr;
  };

  void SendWithToken(const std::shared_ptr<Question>& question);
  void CheckToken();
  void AwaitLogin(const std::shared_ptr<Question>& question);
  void Login(Duration connect_limit);
  // Takes the token from the response to a login, or returns why there is none.
  absl::Status TakeToken(const absl::StatusOr<json::object>& answer);
  void ResumeWaiters(size_t endpoint, const absl::Status& login);

  boost::asio::io_context& io_;
  EtcdGateway& gateway_;
  const EtcdOptions& options_;
  std::string token_;
  bool users_off_ = false;      // etcd has said that authentication is off
  std::set<size_t> in_flight_;  // the endpoints with a login
  const Duration first_limit_;
  Duration limit_ = first_limit_;            // of the next login
  TimePoint next_check_ = TimePoint::min();  // of the token
  std::list<Waiter> waiters_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace grid::internal

#endif  // GRID_GRID_DIRECTORY_INTERNAL_ETCD_ETCD_LOGIN_H_
