// The three figures at the top, with their last ten minutes.
"use strict";

const PERIODS = 60;
let pointed = null;  // {svg, back}: the chart under the pointer, and the number of periods before the newest

// `series`: [{values, colour, area}], the newest last, with null for a gap. `partial` marks the periods in
// which some members are missing. They are drawn apart, so that no line suggests a dip or a spike.
function plot(svg, series, partial, format) {
  const width = svg.clientWidth, height = svg.clientHeight, bottom = height - 15, top = 14;
  const most = Math.max(0, ...series.flatMap(one => one.values.map(value => value ?? 0)));
  const x = index => (width * (index + PERIODS - partial.length) / (PERIODS - 1)).toFixed(1);
  const y = value => (bottom - (bottom - top) * (most > 0 ? value / most : 0)).toFixed(1);
  const lines = [];
  let dashed = false;
  for (const {values, colour, area} of series) {
    for (let start = 0, end; start < values.length; start = end) {
      end = start + 1;
      if (values[start] === null) continue;
      while (end < values.length && values[end] !== null && partial[end] === partial[start]) ++end;
      // The last step makes a single point visible.
      const d = `M${values.slice(start, end).map((value, i) => `${x(start + i)},${y(value)}`).join("L")}h.01`;
      if (area && !partial[start]) lines.push(draw("path", {d: `${d}V${bottom}H${x(start)}Z`, fill: colour, opacity: .16}));
      lines.push(draw("path", {d, class: partial[start] ? "line partial" : "line", stroke: colour}));
      dashed ||= partial[start];
    }
  }
  const at = pointedIn(svg, partial);
  update(svg,
    draw("line", {class: "rule", x1: 0, x2: width, y1: bottom, y2: bottom}),
    draw("line", {class: "rule", x1: 0, x2: width, y1: top, y2: top, "stroke-dasharray": "2 4"}),
    draw("text", {x: 0, y: top - 4}, most > 0 ? format(most) : ""),
    draw("text", {x: 0, y: height - 3}, stale ? "" : "10 min ago"),
    draw("text", {x: width / 2, y: height - 3, "text-anchor": "middle"}, dashed ? "dotted: incomplete" : ""),
    draw("text", {x: width, y: height - 3, "text-anchor": "end"}, stale ? clock(collected) : "now"),
    ...lines,
    at === null ? null : draw("line", {class: "at", x1: x(at), x2: x(at), y1: top, y2: bottom}));
}

// The index of the period under the pointer, or null.
const pointedIn = (svg, periods) => pointed?.svg === svg && pointed.back < periods.length ? periods.length - 1 - pointed.back : null;

function periodNote(index, partial) {
  const back = (partial.length - 1 - index) * cluster.history.seconds;
  return clauses(back ? `${since(back)} earlier` : "last period", partial[index] && "incomplete");
}

// `caveat` says what the figure lacks.
function figure(id, text, note, caveat) {
  update($(id), text, make("small", {}, note));
  update($(id).nextElementSibling, caveat);
}

function showRate(id, svg, values, partial, colour, current) {
  const atLeast = (value, lacks) => lacks && value !== null ? `≥\u00a0${number(value)}` : number(value);
  plot(svg, [{values, colour, area: true}], partial, number);
  const at = pointedIn(svg, partial);
  if (at === null) figure(id, atLeast(current.value, current.caveat), current.note, current.caveat);
  else figure(id, atLeast(values[at], partial[at]), periodNote(at, partial), "");
}

function showCharts() {
  const {history, seconds} = cluster, reports = reportsInScope(), missing = missingNote();
  const members = Object.entries(history.members).filter(([name]) => inScope(name)).map(([, work]) => work);
  const partial = history.complete.map(complete => chosen === null && !complete);
  const over = (of, merge) => partial.map((_, index) => {
    const values = members.map(work => work[of][index]).filter(value => value !== null);
    return values.length ? merge(values) : null;
  });
  const add = values => sum(values, value => value), most = values => Math.max(...values) || null;

  const handlers = reports.flatMap(report => report.served).filter(handler => !isUpkeep(handler));
  const rejected = sum(reports, report => total(report.rejected));
  const rate = of => reports.length ? (sum(handlers, of) + rejected) / seconds : null;
  showRate("rate", $("rates"), over("calls", add), partial, "var(--accent)", {
    value: rate(handler => handler.calls), caveat: missing,
    note: reports.length ? `${number(sum(handlers, handler => handler.running))} in flight` : ""});
  showRate("failed", $("failures"), over("errors", add), partial, "var(--bad)", {
    value: rate(handler => total(handler.errors)), note: rejected ? `${number(rejected / seconds)} rejected` : "",
    caveat: missing});

  const p99 = over("p99_us", most), p50 = over("median_us", most), at = pointedIn($("times"), partial);
  plot($("times"), [{values: p99, colour: "var(--second)", area: true}, {values: p50, colour: "var(--accent)"}], partial, estimate);
  const slowest = slowestOf(reports.map(durationsOf), "p99");
  if (at === null) figure("time", latency(slowest, "p99"), slowest && clauses(`p50 ${latency(slowest, "p50")}`, ageOf(slowest)), missing);
  else figure("time", estimate(p99[at]), clauses(`p50 ${estimate(p50[at])}`, periodNote(at, partial)), "");
}

for (const svg of document.querySelectorAll(".plot")) {
  const point = where => {
    pointed = where;
    if (cluster) showCharts();
  };
  svg.onpointermove = event => {
    const part = (svg.getBoundingClientRect().right - event.clientX) / svg.clientWidth;
    point({svg, back: Math.max(0, Math.round(part * (PERIODS - 1)))});
  };
  svg.onpointerleave = () => point(null);
}
