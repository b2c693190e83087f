// Browser: one page in a headless Chromium, by the DevTools protocol.
//
//   Browser browser;
//   browser.Open("http://127.0.0.1:9100/", {.width = 390, .dark = true});
//   EXPECT_TRUE(browser.Until("document.querySelectorAll('#peers tr').length > 1", kLimit));
//   EXPECT_THAT(browser.errors(), IsEmpty());
#ifndef GRID_TESTS_LIVE_PROGRAMS_BROWSER_H_
#define GRID_TESTS_LIVE_PROGRAMS_BROWSER_H_

#include <boost/asio/connect.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/beast/core.hpp>
#include <boost/beast/http.hpp>
#include <boost/beast/websocket.hpp>
#include <boost/json.hpp>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "tests/live/outside_program.h"
#include "tests/live/process.h"
#include "tests/temp_dir.h"

namespace grid::live {

struct BrowserWindow {
  int width = 1280, height = 900;
  bool dark = false;
};

// Throws where the browser does not answer.
class Browser {
 public:
  Browser()
      : process_({"setpriv", "--pdeathsig", "KILL", "chromium", "--headless=new", "--no-sandbox",
                  "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
                  "--disable-background-networking", "--remote-debugging-port=0",
                  "--user-data-dir=" + profile_.File("profile"), "about:blank"}) {
    NeedProgram("setpriv");
    NeedProgram("chromium");
    // The port stands in the first line of this file, once it listens.
    const std::string file = profile_.File("profile/DevToolsActivePort");
    std::string port, url;
    for (int i = 0; i < 2400 && url.empty(); ++i) {
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
      if (!std::getline(std::ifstream(file), port)) continue;
      const auto pages = boost::json::parse(Get(port, "/json/list"));
      for (const auto& page : pages.as_array()) {
        if (page.at("type") == "page") url = page.at("webSocketDebuggerUrl").as_string();
      }
    }
    if (url.empty()) throw std::runtime_error("chromium did not start");
    Connect(port);
    socket_.handshake("127.0.0.1:" + port, url.substr(url.find("/devtools")));
    for (const char* domain : {"Page", "Runtime", "Log"}) Ask(absl::StrCat(domain, ".enable"), {});
  }

  void Open(const std::string& url, const BrowserWindow& window = {}) {
    const bool phone = window.width < 600;
    Ask("Emulation.setDeviceMetricsOverride", {{"width", window.width},
                                               {"height", window.height},
                                               {"deviceScaleFactor", phone ? 2 : 1},
                                               {"mobile", phone}});
    const char* const scheme = window.dark ? "dark" : "light";
    Ask("Emulation.setEmulatedMedia",
        {{"features", boost::json::array{{{"name", "prefers-color-scheme"}, {"value", scheme}}}}});
    Ask("Page.navigate", {{"url", url}});
  }

  // The value of an expression in the page.
  boost::json::value Evaluate(const std::string& expression) {
    const boost::json::value answer =
        Ask("Runtime.evaluate",
            {{"expression", expression}, {"returnByValue", true}, {"awaitPromise", true}});
    const boost::json::object& result = answer.at("result").as_object();
    return result.contains("value") ? result.at("value") : boost::json::value();
  }
  // Until `condition` holds in the page.
  bool Until(const std::string& condition, std::chrono::milliseconds limit) {
    const auto end = std::chrono::steady_clock::now() + limit;
    while (Evaluate("!!(" + condition + ")") != true) {
      if (std::chrono::steady_clock::now() > end) return false;
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
    return true;
  }

  // Presses a key in the element that has the focus.
  enum Key { kTab = 9, kEnter = 13, kArrowDown = 40 };
  void Press(Key key) {
    const char* const name = key == kTab ? "Tab" : key == kEnter ? "Enter" : "ArrowDown";
    for (const char* type : {"keyDown", "keyUp"}) {
      Ask("Input.dispatchKeyEvent", {{"type", type},
                                     {"key", name},
                                     {"windowsVirtualKeyCode", static_cast<int>(key)},
                                     {"text", key == kEnter ? "\r" : ""}});
    }
  }
  void TrustAnyCertificate() { Ask("Security.setIgnoreCertificateErrors", {{"ignore", true}}); }
  void Type(const std::string& text) { Ask("Input.insertText", {{"text", text}}); }

  // The whole page, as a PNG.
  void SaveScreenshot(const std::string& file) {
    const boost::json::value shot =
        Ask("Page.captureScreenshot", {{"captureBeyondViewport", true}});
    std::string image;
    absl::Base64Unescape(std::string(shot.at("data").as_string()), &image);
    std::filesystem::create_directories(std::filesystem::path(file).parent_path());
    std::ofstream(file, std::ios::binary) << image;
  }

  // What the page's console says of errors, exceptions among them.
  const std::vector<std::string>& errors() const { return errors_; }

 private:
  using Tcp = boost::asio::ip::tcp;

  void Connect(const std::string& port) {
    socket_.next_layer().connect(Tcp::endpoint(boost::asio::ip::address_v4::loopback(),
                                               static_cast<uint16_t>(std::stoi(port))));
  }
  std::string Get(const std::string& port, const std::string& path) {
    namespace http = boost::beast::http;
    Connect(port);
    http::request<http::empty_body> request(http::verb::get, path, 11);
    request.set(http::field::host, "127.0.0.1:" + port);
    http::write(socket_.next_layer(), request);
    boost::beast::flat_buffer buffer;
    http::response<http::string_body> response;
    http::read(socket_.next_layer(), buffer, response);
    socket_.next_layer().close();
    return response.body();
  }

  boost::json::value Ask(const std::string& method, const boost::json::object& parameters) {
    const int id = ++last_id_;
    socket_.write(boost::asio::buffer(boost::json::serialize(
        boost::json::object{{"id", id}, {"method", method}, {"params", parameters}})));
    for (;;) {
      boost::beast::flat_buffer buffer;
      socket_.read(buffer);
      const boost::json::value message =
          boost::json::parse(boost::beast::buffers_to_string(buffer.data()));
      const boost::json::object& fields = message.as_object();
      if (!fields.contains("id")) {
        Note(fields);
      } else if (fields.at("id") == id) {
        if (fields.contains("result")) return fields.at("result");
        throw std::runtime_error(absl::StrCat(method, ": ", boost::json::serialize(message)));
      }
    }
  }
  void Note(const boost::json::object& event) {
    const boost::json::string& method = event.at("method").as_string();
    const boost::json::value& what = event.at("params");
    const bool bad = method == "Runtime.exceptionThrown" ||
                     (method == "Runtime.consoleAPICalled" && what.at("type") == "error") ||
                     (method == "Log.entryAdded" && what.at("entry").at("level") == "error");
    if (bad) errors_.push_back(boost::json::serialize(what));
  }

  const TempDir profile_;
  Process process_;
  boost::asio::io_context io_;
  boost::beast::websocket::stream<Tcp::socket> socket_{io_};
  int last_id_ = 0;
  std::vector<std::string> errors_;
};

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_PROGRAMS_BROWSER_H_
