// The tables of handlers, kinds of actors and mailboxes, summed over the members.
"use strict";

const MOST_ROWS = 100;
const columns = [["handler", "handler"], ["calls", "calls/s"], ["errors", "errors/s"], ["running", "in flight"],
  ["p50", "median", "wide"], ["p99", "p99"], ["waited", "waited", "wide"], ["in", "in/s", "wide"], ["out", "out/s", "wide"]];
const order = {key: "errors", down: true};

function sortBy(key) {
  order.down = order.key === key ? !order.down : key !== "handler";
  order.key = key;
  showHandlers();
}

// The ids that callers have last asked for in vain.
function unknownHandlers() {
  const ids = [...new Set(reportsInScope().flatMap(report => report.unknown_handlers))].sort((a, b) => a - b);
  return ids.slice(0, 10).join(", ") + (ids.length > 10 ? " …" : "");
}

// One row for each handler, and one for each reason for which calls were rejected before any handler.
function mergedHandlers(side) {
  const merged = new Map(), {seconds} = cluster;
  const rowOf = (key, handler, label) => {
    if (!merged.has(key)) merged.set(key, {key, handler, label, calls: 0, errors: 0, total: 0, running: 0, in: 0, out: 0, durations: [], waits: []});
    return merged.get(key);
  };
  for (const report of reportsInScope()) {
    for (const of of report[side]) {
      const toActors = side === "called" && of.purpose === "actors";
      if (isUpkeep(of) && !toActors && !$("upkeep").checked) continue;
      const one = rowOf(titleOf(of), of.handler, of.label);
      one.calls += of.calls / seconds;
      one.errors += total(of.errors) / seconds;
      one.total += total(of.total_errors);
      one.running += of.running;
      // The duration of a stream is the time for which it was open, and no latency.
      if (!of.stream) one.durations.push(durationsOf(of));
      one.waits.push(of.queued_us);
      one.in += (side === "served" ? of.request_bytes : of.response_bytes) / seconds;
      one.out += (side === "served" ? of.response_bytes : of.request_bytes) / seconds;
    }
    for (const [reason, count] of Object.entries(report.total_rejected ?? {})) {
      if (side !== "served" || !count) continue;
      const one = rowOf(`rejected: ${reason}`, 0, reason === "unknown-handler" ? unknownHandlers() : undefined);
      one.errors = one.calls += (report.rejected?.[reason] ?? 0) / seconds;
      one.total += count;
    }
  }
  const most = (list, which) => percentileOf(slowestOf(list, which), which);
  return [...merged.values()].map(one =>
    ({...one, p50: most(one.durations, "p50"), p99: most(one.durations, "p99"), waited: most(one.waits, "p99")}));
}

function latencyCell(list, which, look, ...more) {
  const slowest = slowestOf(list, which);
  return make("td", {class: look}, latency(slowest, which), make("small", {class: "soft age"}, ageOf(slowest)), ...more);
}

function showHandlers() {
  const list = mergedHandlers($("side").value).sort((a, b) =>
    (order.down ? -1 : 1) * (a[order.key] - b[order.key]) || b.total - a.total || b.p99 - a.p99 || b.calls - a.calls || a.handler - b.handler);
  const slowest = list.reduce((most, one) => Math.max(most, one.p99), 1), missing = missingNote();
  const direction = order.down ? "descending" : "ascending";
  update($("silent"), clauses(missing, list.length > MOST_ROWS && `${MOST_ROWS} of ${exact(list.length)} shown`));
  update($("handlers"),
    heads(columns.map(([key, name, look]) => make("th", {class: look, "aria-sort": order.key === key && direction},
      make("button", {"data-key": key, onclick: () => sortBy(key)}, name)))),
    ...list.slice(0, MOST_ROWS).map(one => row(one.key, [
      wraps(one.key, one.label && soft(` ${one.label}`)),
      number(one.calls),
      make("td", {class: one.errors > 0 && "bad tone"}, number(one.errors),
        make("small", {class: "soft age", title: "since the members' start"}, one.total ? `${number(one.total)} in all` : "")),
      number(one.running),
      latencyCell(one.durations, "p50", "wide"),
      latencyCell(one.durations, "p99", "bar", make("i", {style: `width:${(one.p99 / slowest * 56).toFixed(0)}px`})),
      latencyCell(one.waits, "p99", "wide"),
      make("td", {class: "wide"}, bytes(one.in)),
      make("td", {class: "wide"}, bytes(one.out))])),
    list.length ? null : noteRow(missing ? "No data." : "No calls yet."));
}

function showKinds() {
  const kinds = new Map(), missing = missingNote();
  for (const report of reportsInScope()) {
    for (const {path, actors, waiting} of report.kinds) {
      const kind = kinds.get(path) ?? {path, actors: 0, waiting: 0, members: 0};
      kind.actors += actors;
      kind.waiting += waiting;
      kind.members += actors > 0;
      kinds.set(path, kind);
    }
  }
  const list = [...kinds.values()].sort((a, b) => b.waiting - a.waiting || b.actors - a.actors || (a.path < b.path ? -1 : 1));
  update($("uncounted"), clauses(missing, list.length >= MOST_ROWS && "only the largest kinds of each member"));
  if (!list.length) return update($("kinds"), noteRow(missing ? "No data." : "No actors."));
  update($("kinds"), heads(["kind", "actors", "on members", "queued messages"]), ...list.slice(0, MOST_ROWS).map(kind =>
    row(kind.path, [wraps(kind.path), number(kind.actors), kind.members, number(kind.waiting)])));
}

function showMailboxes() {
  const fullest = reportsInScope()
    .flatMap(report => Object.entries(report.waiting_by_name).map(([name, waiting]) => ({name, member: report.member, waiting})))
    .sort((a, b) => b.waiting - a.waiting).slice(0, 20);
  $("mailboxes").hidden = !fullest.length;
  update($("mailboxes"), heads(["fullest mailboxes", "messages", "member"]), ...fullest.map(({name, member, waiting}) =>
    row(`${name} ${member}`, [wraps(name), number(waiting), wraps(host(member))])));
}

$("side").onchange = $("upkeep").onchange = () => show();
