// The console in a program's own HTTP server.
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/detached.hpp>
#include <boost/asio/thread_pool.hpp>
#include <boost/asio/use_future.hpp>
#include <boost/asio/write.hpp>
#include <future>
#include <mutex>
#include <stdexcept>

#include "grid/admin.h"
#include "grid/node.h"
#include "handlers/single_handler.h"
#include "tests/live/programs/console_fixture.h"

namespace grid::live {
namespace {

using ::testing::IsEmpty;

// A program with its own HTTP server, which has the pages below /admin/.
class MountedConsoleTest : public ::testing::Test {
 protected:
  using Tcp = boost::asio::ip::tcp;
  static constexpr SingleHandler<int, int> kSync{HandlerId{1001}, "disk.sync"};

  // Passes the rest of its request to the actor that is named first. Fails at the end of that chain.
  static constexpr MessageType<std::vector<std::string>, int> kPass{"pass"};
  static constexpr MessageType<int, int> kWrite{"write"};
  struct Teller final : Actor {
    explicit Teller(std::mutex& disk) {
      On(kPass, &Pass);
      On(kWrite, [&disk](int number, ActorContext&) {
        const std::lock_guard lock(disk);
        return number;
      });
    }
    static asio::awaitable<absl::StatusOr<int>> Pass(const std::vector<std::string>& chain,
                                                     ActorContext& context) {
      if (chain.empty()) co_return absl::DataLossError("the end");
      const std::vector<std::string> rest(chain.begin() + 1, chain.end());
      (co_await context.system().To(chain.front()).Call(kPass, rest)).IgnoreError();
      co_return 1;
    }
  };

  void HostTellers(const char* path, Activation activation, bool starts) {
    Kind kind{.path = *Path::Parse(path)};
    kind.activation = std::move(activation);
    kind.factory = [this, starts](const StartArguments&) -> absl::StatusOr<std::unique_ptr<Actor>> {
      if (!starts) throw std::runtime_error("no <b>database</b>");
      return std::make_unique<Teller>(disk_);
    };
    node_.Host(std::move(kind));
  }
  // Calls the first actor until the table of live calls has a failed row with both texts.
  bool TracesFailure(const std::vector<std::string>& chain, const std::string& actor,
                     const std::string& status) {
    browser_.Evaluate("$('errors').checked = true; watch(true)");
    const std::vector<std::string> rest(chain.begin() + 1, chain.end());
    return WaitUntil([&] {
      node_.To(chain.front()).CallBlocking(kPass, rest).IgnoreError();
      return browser_.Evaluate(RowWith("calls", actor) + ".includes('" + status + "')") == true;
    });
  }
  bool OpenAndStop(const std::string& actor) {
    Open();
    const std::string button = "document.querySelector('[aria-label^=\"Stop " + actor + "\"]')";
    if (!Until(button)) return false;
    browser_.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit()");
    if (!Until(button + ".checkVisibility()")) return false;
    browser_.Evaluate("window.confirm = () => true; " + button + ".click()");
    return true;
  }

  void SetUp() override {
    WriteFile(dir_.File("token"), "sesame\n");
    const auto sync = [this](const int& number) {
      const std::lock_guard lock(disk_);
      return number;
    };
    ASSERT_EQ(kSync.Register(node_.manager(), sync), absl::OkStatus());
    HostTellers("bank/teller", Activation::OnCall(), /*starts=*/true);
    HostTellers("bank/ledger", Activation::OnCall(), /*starts=*/false);
    HostTellers("bank/guard", Activation::Count(1), /*starts=*/true);
    admin_ = Admin::Start(node_, {.token_file = dir_.File("token"), .log = log_}).value();
    ASSERT_EQ(node_.Start(), absl::OkStatus());
    boost::asio::co_spawn(server_, AcceptAll(), boost::asio::detached);
  }
  void TearDown() override {
    server_.stop();
    server_.join();
  }
  void Open(const BrowserWindow& window = {}) {
    browser_.Open(absl::StrCat("http://127.0.0.1:", port_, "/admin/"), window);
  }
  bool Until(const std::string& condition) { return browser_.Until(condition, kLimit); }
  absl::Status Sync() {
    return kSync.CallBlocking(node_.manager().Connection(names_.node), 1, {.timeout = 2 * kLimit})
        .status();
  }

  boost::asio::awaitable<void> AcceptAll() {
    for (;;) {
      auto socket = std::make_shared<Tcp::socket>(server_);
      co_await acceptor_.async_accept(*socket, boost::asio::use_awaitable);
      boost::asio::co_spawn(server_, Serve(socket), boost::asio::detached);
    }
  }
  boost::asio::awaitable<void> Serve(std::shared_ptr<Tcp::socket> socket) {
    namespace http = boost::beast::http;
    boost::beast::flat_buffer buffer;
    http::request<http::string_body> read;
    co_await http::async_read(*socket, buffer, read, boost::asio::use_awaitable);
    const std::string target(read.target());
    if (!target.starts_with("/admin/")) co_return;
    AdminRequest request;
    request.method = std::string(read.method_string());
    request.target = target.substr(std::string_view("/admin").size());
    request.body = read.body();
    for (const auto& field : read) request.headers.emplace_back(field.name_string(), field.value());
    admin_->Respond(std::move(request), [socket, first = true](const AdminResponse& part) mutable {
      std::string head;
      if (std::exchange(first, false)) {
        head = absl::StrCat("HTTP/1.1 ", part.status, " -\r\nConnection: close\r\n");
        for (const auto& [name, value] : part.headers)
          absl::StrAppend(&head, name, ": ", value, "\r\n");
        head += "\r\n";
      }
      boost::system::error_code error;
      boost::asio::write(*socket, boost::asio::buffer(head + part.body), error);
      return !error;
    });
  }

  TempDir dir_;
  Names names_;
  std::mutex disk_;  // kSync takes as long as the test holds this
  const std::shared_ptr<LeveledLog> log_ = std::make_shared<LeveledLog>(NullLog(), LogLevel::kInfo);
  Node node_{NodeOptions{.local = names_.node, .members = {names_.node}, .start_timeout = kLimit}};
  boost::asio::thread_pool server_{1};
  Tcp::acceptor acceptor_{server_, Tcp::endpoint(boost::asio::ip::address_v4::loopback(), 0)};
  const uint16_t port_ = acceptor_.local_endpoint().port();
  std::unique_ptr<Admin> admin_;
  Browser browser_;
};

TEST_F(MountedConsoleTest, ShowsTracesAndChanges) {
  Open();
  ASSERT_TRUE(Until("$('names').innerText.includes('sys')"));
  browser_.Evaluate("$('token').value = 'sesame'; $('unlock').requestSubmit(); $('watch').click()");
  EXPECT_TRUE(WaitUntil([&] {
    return Sync().ok() && browser_.Evaluate("$('calls').innerText.includes('disk.sync')") == true;
  }));
  ASSERT_TRUE(Until("$('level').checkVisibility()"));
  browser_.Evaluate("$('level').value = 'debug'; $('set').click()");
  EXPECT_TRUE(WaitUntil([&] { return log_->level() == LogLevel::kDebug; }));
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

TEST_F(MountedConsoleTest, ShowsAKindThatCannotStart_InFiguresRowsAndProblems) {
  Open();
  ASSERT_TRUE(Until("$('names').innerText.includes('sys')"));
  EXPECT_TRUE(TracesFailure({"bank/ledger/1"}, "bank/ledger/1 pass", "INTERNAL"));
  EXPECT_TRUE(TracesFailure({"bank/ledger/1"}, "start bank/ledger/1", "INTERNAL"));
  EXPECT_TRUE(Until("/kind bank.ledger.*no <b>database/.test($('problems').innerText)"));
  EXPECT_TRUE(Until(RowWith("handlers", "bank/ledger pass") + ".includes('in all')"));
  EXPECT_GT(node_.actors().Stats().start_failed, 0u);
}

TEST_F(MountedConsoleTest, TracesTheFailureOfAnActorThatAnotherOneHasCalled) {
  Open();
  ASSERT_TRUE(Until("$('names').innerText.includes('sys')"));
  EXPECT_TRUE(TracesFailure({"bank/teller/outer", "bank/teller/inner"}, "inner", "DATA_LOSS"));
  EXPECT_EQ(browser_.Evaluate(RowWith("calls", "outer")), "");
}

TEST_F(MountedConsoleTest, SaysThatAKilledActorWaitsForItsHandler) {
  const std::lock_guard hung(disk_);
  ASSERT_TRUE(node_.To("bank/teller/1", {.acknowledge = Acknowledgement::kDelivered})
                  .SendBlocking(kWrite, 1)
                  .ok());
  ASSERT_TRUE(OpenAndStop("bank/teller/1"));
  EXPECT_TRUE(Until("/was killed.*until its running handler returns/.test($('said').innerText)"));
}

TEST_F(MountedConsoleTest, SaysThatASupervisedActorWillReturn) {
  ASSERT_TRUE(OpenAndStop("bank/guard/"));
  EXPECT_TRUE(Until("/stopped; its supervisor will start it again/.test($('said').innerText)"));
}

TEST_F(MountedConsoleTest, NamesASlowHandler_AndKeepsItsLatency_InANarrowWindow) {
  Open({.width = 400});
  const auto cell = [](const std::string& column) {
    return "[...$('handlers').rows].find(one => one.innerText.includes('disk.sync'))?.cells["
           "[...$('handlers').rows[0].cells].findIndex(one => one.textContent === '" +
           column + "')]";
  };
  std::future<absl::Status> call;
  std::unique_lock slow(disk_);
  const auto began = std::chrono::steady_clock::now();
  call = std::async(std::launch::async, [this] { return Sync(); });
  ASSERT_TRUE(Until(cell("in flight") + "?.textContent === '1'"));
  EXPECT_EQ(
      browser_.Evaluate(cell("in flight") + ".checkVisibility() && $('handlers').offsetWidth <= "
                                            "$('handlers').parentNode.offsetWidth"),
      true);
  ASSERT_TRUE(AwaitUpdates(browser_));
  slow.unlock();
  ASSERT_EQ(call.get(), absl::OkStatus());
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;

  // The figure stays in the periods without a call, and that of one call is exact.
  ASSERT_TRUE(Until(R"(/^[\d.]+ s\s+\d+ s ago/.test()" + cell("p99") + "?.innerText)"));
  const double shown =
      browser_.Evaluate("parseFloat(" + cell("p99") + ".innerText)").to_number<double>();
  EXPECT_GE(shown, 2);
  EXPECT_LE(shown, took.count() * 1.05);  // it is rounded
  EXPECT_EQ(browser_.Evaluate(R"(/^[\d.]+ s.*ago/.test($('time').innerText))"), true);
  browser_.SaveScreenshot(ProgramPath("../screenshots/console-slow.png"));
  EXPECT_TRUE(WaitUntil([&] {
    return Sync().ok() && browser_.Evaluate(cell("p99") + "?.innerText[0]") == "\u2248";
  }));
}

TEST_F(MountedConsoleTest, FindsOneNameAmongThousands) {
  constexpr size_t kCarts = 5'000;  // they sort before the fixture's actors
  std::vector<std::future<absl::StatusOr<Registration>>> held;
  for (size_t i = 0; i < kCarts; ++i) {
    held.push_back(node_.directory().Register(*Name::Parse(absl::StrCat("app/Cart/", i, "-eu")),
                                              Holding::kExclusive, {}, kLimit,
                                              boost::asio::use_future));
  }
  for (const auto& one : held) one.wait();
  Open({.width = 400});
  ASSERT_TRUE(Until("/5,00\\d names; the first 2,000 shown/.test($('held').innerText)"));
  EXPECT_EQ(browser_.Evaluate("$('names').innerText.includes('Cart \u2265 2,000')"), true);
  browser_.Evaluate("$('search').focus()");
  browser_.Type("aRT/4711-");
  EXPECT_TRUE(
      Until("$('held').innerText.startsWith('1 of 5,00') && "
            "$('names').innerText.includes('4711-eu')"));
  browser_.Type("<b>&%\u00e9");
  EXPECT_TRUE(Until("$('names').innerText === 'No name matches.'"));
  const std::string matches =
      "fetch('names.json?search=late/1').then(got => got.json()).then(all => all.matches)";
  EXPECT_EQ(browser_.Evaluate(matches), 0);
  const auto late = node_.directory()
                        .Register(*Name::Parse("shop/late/1"), Holding::kExclusive, {}, kLimit,
                                  boost::asio::use_future)
                        .get();
  EXPECT_EQ(browser_.Evaluate(matches), 1);
  EXPECT_THAT(browser_.errors(), IsEmpty());
}

}  // namespace
}  // namespace grid::live
