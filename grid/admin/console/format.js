// Numbers and times as text.
"use strict";

function number(value) {
  if (value === null || value === undefined) return "–";
  if (value === 0) return "0";
  if (value < 0.1) return "< 0.1";
  if (value < 9.95) return String(Math.round(value * 10) / 10);
  for (const [unit, size] of [["G", 1e9], ["M", 1e6], ["k", 1e4]]) {
    if (value >= size) return Number((value / (unit === "k" ? 1e3 : size)).toPrecision(3)) + " " + unit;
  }
  return Math.round(value).toLocaleString("en");
}
function time(us) {
  if (!us) return "–";
  for (const [unit, size] of [["s", 1e6], ["ms", 1e3]]) {
    if (us >= size) return (us / size).toFixed(us < 9.95 * size ? 1 : 0) + " " + unit;
  }
  return us.toFixed(us < 9.95 ? 1 : 0) + " µs";
}
const bytes = value => value ? number(value).replace(/ ?([kMG]?)$/, " $1B") : "–";
function since(seconds) {
  if (seconds === undefined) return "–";
  for (const [unit, size] of [["d", 86400], ["h", 3600], ["min", 60]]) {
    if (seconds >= size) return Math.floor(seconds / size) + " " + unit;
  }
  return seconds + " s";
}
const host = name => name.replace(/^https?:\/\//, "");
const sum = (list, of) => list.reduce((total, item) => total + of(item), 0);
const clock = ms => new Date(ms).toLocaleTimeString("en-GB");
const exact = count => count.toLocaleString("en");
const counted = (count, noun) => `${exact(count)} ${noun}${count === 1 ? "" : "s"}`;
const words = (...list) => list.filter(Boolean).join(" ");
const clauses = (...list) => list.filter(Boolean).join("; ");
// A percentile is estimated from a histogram, and may be above the slowest call.
const estimate = us => us ? `≈\u00a0${time(us)}` : "–";
// `durations`: as in a report, or missing. The duration of a single call is known exactly.
const percentileOf = (durations, which) => durations?.count === 1 ? durations.mean : durations?.[which] ?? 0;
const latency = (durations, which) => (durations?.count === 1 ? time : estimate)(percentileOf(durations, which));
