// ConsoleTest: the console of --admin in a browser, and expressions that inspect its page. Screenshots
// are kept in build/<preset>/screenshots.
#ifndef GRID_TESTS_LIVE_PROGRAMS_CONSOLE_FIXTURE_H_
#define GRID_TESTS_LIVE_PROGRAMS_CONSOLE_FIXTURE_H_

#include <memory>
#include <string>

#include "tests/live/programs/browser.h"
#include "tests/live/tools_fixture.h"

namespace grid::live {

// An expression for the page. It lists the labels of the map that are cut off or that overlap a node or
// another label, and is empty if there are none.
inline constexpr char kMapFaults[] = R"js((() => {
  const box = element => element.getBoundingClientRect(), map = box($('map')), faults = [];
  for (const label of document.querySelectorAll('#map text')) {
    const a = box(label), text = label.textContent;
    if (a.left < map.left || a.right > map.right || a.top < map.top || a.bottom > map.bottom ||
        text.includes('\u2026')) faults.push(`${text} is cut off`);
    for (const other of document.querySelectorAll('#map text, #map circle')) {
      const b = box(other);
      if (other !== label && a.left < b.right && b.left < a.right && a.top < b.bottom &&
          b.top < a.bottom) faults.push(`${text} overlaps ${other.textContent || 'a node'}`);
    }
  }
  const names = document.querySelectorAll('#map .name').length;
  if (names !== cluster.members.length) faults.push(`only ${names} members have a label`);
  return faults.join('; ');
})())js";

// Lists the visible texts whose contrast with their background is below 4.5 to 1.
inline constexpr char kFaintTexts[] = R"js((() => {
  const canvas = new OffscreenCanvas(1, 1).getContext('2d', {willReadFrequently: true});
  const luminance = colours => {
    for (canvas.fillStyle of colours) canvas.fillRect(0, 0, 1, 1);
    const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map(part => part / 255)
      .map(part => part <= .04045 ? part / 12.92 : ((part + .055) / 1.055) ** 2.4);
    return .2126 * r + .7152 * g + .0722 * b + .05;
  };
  const grounds = element =>
    element ? [...grounds(element.parentElement), getComputedStyle(element).backgroundColor] : [];
  return [...document.body.querySelectorAll('*')].filter(element => {
    const has_text = [...element.childNodes].some(node => node.data?.trim());
    if (!element.checkVisibility() || !(has_text || element.placeholder)) return false;
    const style = getComputedStyle(element, element.placeholder && '::placeholder');
    const ink = element instanceof SVGElement ? style.fill : style.color;
    const ratio = luminance([...grounds(element), ink]) / luminance(grounds(element));
    return Math.max(ratio, 1 / ratio) < 4.5;
  }).map(element => element.placeholder || element.textContent).join('; ');
})())js";

// Waits until the page has shown two more responses of the node.
inline bool AwaitUpdates(Browser& browser) {
  for (int i = 0; i < 2; ++i) {
    browser.Evaluate("void (window.earlier = cluster)");
    if (!browser.Until("cluster !== earlier", kLimit)) return false;
  }
  return true;
}

// An expression for the visible text of the first row of a table that contains `text`.
inline std::string RowWith(const std::string& table, const std::string& text) {
  return absl::StrCat("([...$('", table, "').rows].map(one => one.innerText).find(one => ",
                      "one.includes('", text, "')) ?? '')");
}

// Two members; the first serves the page.
class ConsoleTest : public ToolsTest {
 protected:
  void SetUp() override {
    ToolsTest::SetUp();
    StartOther();
    ASSERT_NE(other_, nullptr);
    // Before that the page asks for names in vain, and the browser counts that as an error.
    ASSERT_TRUE(WaitUntil([&] { return NamesPage().contains(names_.dialler); }));
  }
  Arguments NodeArguments() override {
    return Cluster(names_.dialler) +
           Arguments{"--local", names_.node, "--admin", AddressOf(names_.other)};
  }
  std::string NamesPage() const {
    return Http(names_.other, "GET", "/names.json",
                "Host: localhost\r\nAuthorization: Bearer s\u00e9same\r\n");
  }
  // The flags by which a member finds the other one.
  virtual Arguments Cluster(const std::string& peer) { return {"--peer", peer}; }
  void StartOther() {
    other_ = StartNode(Cluster(names_.node) + Arguments{"--local", names_.dialler, "--kinds",
                                                        "demo", "--register", "shop/till/1"});
  }
  std::string Url() const { return names_.other + "/console"; }
  bool Until(const std::string& condition) { return browser_.Until(condition, kLimit); }
  bool Shows(const std::string& id, const std::string& text) {
    return Until("$('" + id + "').innerText.includes('" + text + "')");
  }
  bool Says(const std::string& text) {
    return Until("$('said').textContent.includes('" + text + "')");
  }
  void Unlock(const std::string& token) {
    browser_.Evaluate("$('token').value = '" + token + "'; $('unlock').requestSubmit()");
  }
  bool StartActor(const std::string& name) {
    return WaitUntil([&] { return Gridctl({"start", name}).status == 0; });
  }
  // Waits for the actor's button, and presses it by keyboard. The page keeps its question in `asked`.
  bool PressStop(const std::string& actor) {
    const std::string button = "$('names').querySelector('[aria-label=\"Stop " + actor + "\"]')";
    if (!Until(button)) return false;
    browser_.Evaluate("window.confirm = text => window.asked = text; " + button + ".focus()");
    browser_.Press(Browser::kEnter);
    return true;
  }
  void EndOther() {
    other_->Signal(SIGTERM);
    other_->Wait(kLimit);
  }

  std::unique_ptr<Process> other_;
  Browser browser_;
};

// The first member has an admin token, without which its page shows nothing.
class GuardedConsoleTest : public ConsoleTest {
 protected:
  Arguments NodeArguments() override {
    WriteFile(dir_.File("token"), "s\u00e9same\n");
    return ConsoleTest::NodeArguments() + Arguments{"--admin-token-file", dir_.File("token")};
  }
  bool OpenUnlocked() {
    browser_.Open(Url());
    if (!Shows("verdict", "needs the admin token")) return false;
    Unlock("s\u00e9same");
    return Until("$('drain').checkVisibility() && $('target').textContent.includes('" +
                 AddressOf(names_.dialler) + "')");
  }
};

// Matches the browser's errors if these are only the refusals of the page before it was unlocked.
inline auto OnlyRefusedWhileLocked() {
  return ::testing::Each(
      ::testing::AllOf(::testing::HasSubstr("403"), ::testing::HasSubstr("cluster.json")));
}

}  // namespace grid::live

#endif  // GRID_TESTS_LIVE_PROGRAMS_CONSOLE_FIXTURE_H_
