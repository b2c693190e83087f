// bench_nats_topics_sends: one connection publishes to a subject, others subscribe to it, through a
// nats-server that this program starts. The protocol is text:
//
//   PUB news 128\r\n...\r\n          and each subscriber gets          MSG news 1 128\r\n...\r\n
//
// With --acknowledge each subscriber responds to each message, as in grid, and the publisher counts that.
#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "absl/strings/str_cat.h"
#include "bench/common/topics.h"

extern char** environ;

namespace grid::bench {
namespace {

class NatsTopics final : public TopicSystem {
 public:
  ~NatsTopics() override {
    stopping_ = true;
    if (reader_.joinable()) reader_.join();
    for (const pollfd& subscriber : sockets_) close(subscriber.fd);
    if (publisher_ >= 0) close(publisher_);
    if (server_ > 0) {
      kill(server_, SIGTERM);
      waitpid(server_, nullptr, 0);
    }
  }
  const char* name() const override { return "nats_topics"; }
  void AddFlags(CLI::App& app) override {
    TopicSystem::AddFlags(app);
    app.add_flag("--acknowledge", acknowledge_, "subscribers acknowledge each message");
  }

  absl::Status Start() override {
    std::vector<std::string> words = {"nats-server",         "-a", "127.0.0.1", "-p",
                                      std::to_string(port_), "-l", "/dev/null"};
    std::vector<char*> argv;
    for (std::string& word : words) argv.push_back(word.data());
    argv.push_back(nullptr);
    if (posix_spawnp(&server_, argv[0], nullptr, nullptr, argv.data(), environ) != 0) {
      server_ = -1;
      return absl::UnavailableError("nats-server can't be started: is it installed?");
    }
    subjects_ = Names("news");
    const std::vector<std::string> ids = Names("1");
    message_bytes_ =
        absl::StrCat("MSG ", subjects_[0], " ", ids[0], ReplyTo(), kBytes, "\r\n").size() + kBytes +
        2;
    std::string subscribe;
    for (size_t i = 0; i < topics_; ++i)
      absl::StrAppend(&subscribe, "SUB ", subjects_[i], " ", ids[i], "\r\n");
    // A further connection receives the acknowledgements.
    for (size_t i = 0; i < subscribers_ + acknowledge_; ++i) {
      const int fd = Connect(i < subscribers_ ? subscribe : "SUB ack 1\r\n");
      if (fd < 0) return absl::UnavailableError("nats-server does not answer");
      sockets_.push_back({.fd = fd, .events = POLLIN, .revents = 0});
    }
    publisher_ = Connect("");
    if (publisher_ < 0) return absl::UnavailableError("nats-server does not answer");
    unread_.resize(sockets_.size());
    reader_ = std::thread([this] { Read(); });
    return WarmUpTopics();
  }

 private:
  static constexpr std::string_view kAcknowledgement = "MSG ack 1 0\r\n\r\n";

  const char* ReplyTo() const { return acknowledge_ ? " ack " : " "; }
  // A connection that has said `what`, and had an answer behind it; -1: none.
  int Connect(const std::string& what) const {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(port_));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    for (int attempt = 0; attempt < 200; ++attempt) {
      const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
      if (connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof(address)) == 0) {
        const int on = 1;
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
        Write(fd, absl::StrCat("CONNECT {\"verbose\":false}\r\n", what, "PING\r\n"));
        std::string heard;
        char bytes[4096];
        while (heard.find("PONG\r\n") == std::string::npos) {
          const ssize_t got = read(fd, bytes, sizeof(bytes));
          if (got <= 0) return -1;
          heard.append(bytes, static_cast<size_t>(got));
        }
        return fd;
      }
      close(fd);
      std::this_thread::sleep_for(std::chrono::milliseconds(25));
    }
    return -1;
  }
  static void Write(int fd, std::string_view text) {
    while (!text.empty()) {
      const ssize_t written = write(fd, text.data(), text.size());
      if (written <= 0) return;
      text.remove_prefix(static_cast<size_t>(written));
    }
  }

  void Publish(size_t topic, const std::string& message) override {
    absl::StrAppend(&out_, "PUB ", subjects_[topic], ReplyTo(), kBytes, "\r\n", message, "\r\n");
  }
  void Flush() override {
    Write(publisher_, out_);
    out_.clear();
  }

  void Read() {
    std::vector<char> bytes(size_t{256} << 10);
    while (!stopping_) {
      if (poll(sockets_.data(), sockets_.size(), 100) <= 0) continue;
      for (size_t i = 0; i < sockets_.size(); ++i) {
        if ((sockets_[i].revents & POLLIN) == 0) continue;
        const ssize_t got = read(sockets_[i].fd, bytes.data(), bytes.size());
        if (got <= 0) return;
        unread_[i].append(bytes.data(), static_cast<size_t>(got));
        const bool subscriber = i < subscribers_;
        const uint64_t heard =
            Take(unread_[i], sockets_[i].fd, subscriber ? message_bytes_ : kAcknowledgement.size());
        if (acknowledge_ && subscriber) {
          std::string responses;
          for (uint64_t k = 0; k < heard; ++k) responses += "PUB ack 0\r\n\r\n";
          Write(sockets_[i].fd, responses);
        } else if (heard > 0) {
          heard_.Add(heard);
        }
      }
    }
  }
  // Removes what is whole, and answers pings. Returns the number of messages.
  static uint64_t Take(std::string& text, int fd, size_t message_bytes) {
    uint64_t messages = 0;
    size_t at = 0;
    while (at < text.size()) {
      const bool is_message = text[at] == 'M';
      const size_t end = is_message ? at + message_bytes : text.find("\r\n", at) + 2;
      if (end > text.size() || end < at + 2) break;
      if (!is_message && text.compare(at, 4, "PING") == 0) Write(fd, "PONG\r\n");
      messages += is_message;
      at = end;
    }
    text.erase(0, at);
    return messages;
  }

  bool acknowledge_ = false;
  pid_t server_ = -1;
  int publisher_ = -1;
  std::vector<std::string> subjects_;
  size_t message_bytes_ = 0;  // as a subscriber gets it
  std::string out_;
  std::vector<pollfd> sockets_;
  std::vector<std::string> unread_;
  std::atomic<bool> stopping_{false};
  std::thread reader_;
};

}  // namespace
}  // namespace grid::bench

int main(int argc, char** argv) {
  grid::bench::NatsTopics topics;
  return grid::bench::MainOfSends(topics, argc, argv);
}
