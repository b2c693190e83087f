#include "tools/common/latency_picture.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "grid/admin/report/text_table.h"
#include "grid/base/escape.h"

namespace grid::tools {
namespace {

constexpr double kWidth = 860, kHeight = 460;
constexpr double kLeft = 70, kRight = 50, kTop = 30, kBottom = 50;
// Told apart by those who see few colours too (Okabe and Ito).
constexpr std::array kColours = {"#0072b2", "#d55e00", "#009e73", "#cc79a7",
                                 "#56b4e9", "#e69f00", "#000000", "#999999"};
constexpr double kSteps = 5;  // to 99.999 %
constexpr std::array kStepNames = {"0 %", "p90", "p99", "p99.9", "99.99 %", "99.999 %"};

double Across(double percentile) {
  const double step = std::min(-std::log10(1 - percentile / 100), kSteps);
  return kLeft + step / kSteps * (kWidth - kLeft - kRight);
}

// The vertical axis, over whole powers of ten.
class Scale {
 public:
  explicit Scale(const std::vector<LatencyCurve>& curves) {
    double least = 1e12, most = 0.1;
    for (const LatencyCurve& curve : curves) {
      for (const auto& [percentile, micros] : curve.points) {
        least = std::min(least, micros);
        most = std::max(most, micros);
      }
    }
    first_ = static_cast<int>(std::floor(std::log10(std::max(least, 0.1))));
    last_ = std::max(static_cast<int>(std::ceil(std::log10(most))), first_ + 1);
  }
  int first() const { return first_; }
  int last() const { return last_; }
  double Down(double micros) const {
    const double part = (std::log10(std::max(micros, 0.1)) - first_) / (last_ - first_);
    return kHeight - kBottom - part * (kHeight - kTop - kBottom);
  }

 private:
  int first_ = 0;
  int last_ = 1;
};

std::string Label(double x, double y, const char* anchor, const std::string& text) {
  return absl::StrFormat(
      "<text x=\"%.1f\" y=\"%.1f\" text-anchor=\"%s\">%s</text>\n", x, y, anchor,
      absl::StrReplaceAll(internal::Escaped(text), {{"&", "&amp;"}, {"<", "&lt;"}, {">", "&gt;"}}));
}

std::string Ruler(double x1, double y1, double x2, double y2) {
  return absl::StrFormat("<path d=\"M%.1f %.1fL%.1f %.1f\" stroke=\"#ccc\"/>\n", x1, y1, x2, y2);
}

std::string Axes(const Scale& scale) {
  std::string out;
  for (int power = scale.first(); power <= scale.last(); ++power) {
    const double micros = std::pow(10, power);
    const double y = scale.Down(micros);
    out += Ruler(kLeft, y, kWidth - kRight, y);
    out += Label(kLeft - 8, y + 4, "end",
                 admin::ShortTime(std::chrono::nanoseconds(std::llround(micros * 1000))));
  }
  for (size_t step = 0; step < kStepNames.size(); ++step) {
    const double x = Across(100 * (1 - std::pow(10, -static_cast<double>(step))));
    out += Ruler(x, kTop, x, kHeight - kBottom);
    out += Label(x, kHeight - kBottom + 20, "middle", kStepNames[step]);
  }
  return out + Label((kLeft + kWidth - kRight) / 2, kHeight - 10, "middle", "latency percentile");
}

}  // namespace

std::string LatencyPicture(const std::vector<LatencyCurve>& curves) {
  const Scale scale(curves);
  std::string out = absl::StrFormat(
      "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 %.0f %.0f\" "
      "font-family=\"sans-serif\" font-size=\"13\">\n"
      "<rect width=\"100%%\" height=\"100%%\" fill=\"#fff\"/>\n",
      kWidth, kHeight);
  out += Axes(scale);
  for (size_t i = 0; i < curves.size(); ++i) {
    const char* colour = kColours[i % kColours.size()];
    std::string path;
    for (const auto& [percentile, micros] : curves[i].points) {
      absl::StrAppendFormat(&path, "%s%.1f %.1f", path.empty() ? "M" : "L", Across(percentile),
                            scale.Down(micros));
    }
    absl::StrAppendFormat(
        &out, "<path d=\"%s\" fill=\"none\" stroke=\"%s\" stroke-width=\"2.5\"/>\n", path, colour);
    const double y = kTop + 20 * static_cast<double>(i + 1);
    absl::StrAppendFormat(&out,
                          "<rect x=\"%.0f\" y=\"%.0f\" width=\"14\" height=\"4\" fill=\"%s\"/>\n",
                          kLeft + 12, y - 6, colour);
    out += Label(kLeft + 34, y, "start", curves[i].name);
  }
  return out + "</svg>\n";
}

}  // namespace grid::tools
