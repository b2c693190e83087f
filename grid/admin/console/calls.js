// Single calls: those that end while the operator watches, and those in flight.
"use strict";

// --- Live calls ---

let source = null;  // aborts the watch; null while there is none
let seen = [], numbered = 0, missed = 0, unwatched = "";
let redraw = null, redrawPause = 0;  // the timer of showCallsSoon, and its time in ms

// Lets a status such as DEADLINE_EXCEEDED break only between its words.
const breakable = status => status.split(/(?<=_)/).flatMap(part => [part, make("wbr")]);

function showCalls() {
  const wanted = $("text").value.trim().toLowerCase();
  const matches = call => words(call.member, call.peer, titleOf(call), call.status).toLowerCase().includes(wanted);
  const calls = seen.filter(call => matches(call) && inScope(call.member));
  update($("missed"), clauses(missed && `${number(missed)} more`, unwatched));
  if (!calls.length) {
    return update($("calls"), noteRow(seen.length ? `The filter hides ${seen.length === 1 ? "the only call" : `all ${exact(seen.length)} calls`}.`
      : source ? "Waiting for a call to complete …" : "Press Watch to trace calls. Tracing has no cost while it is off."));
  }
  const titles = [["ended", "left"], ["handler", "left"], ["member and peer", "left wide"], ["duration"], ["waited", "wide"],
    ["request", "wide"], ["response", "wide"], ["status", "left"]];
  const cell = (look, ...children) => make("td", {class: look}, ...children);
  update($("calls"), heads(titles.map(([name, look]) => make("th", {class: look}, name))), ...calls.slice(0, 100).map(call => row(call.key, [
    cell("left soft", clock(call.ended_ms)),
    cell("left wraps", titleOf(call)),
    cell("left wide wraps", host(call.member), soft(call.served ? " ← " : " → "), host(call.peer)),
    time(call.took_us),
    cell("wide soft", time(call.queued_us)),
    cell("wide soft", bytes(call.request_bytes)),
    cell("wide soft", bytes(call.response_bytes)),
    cell(call.status === "OK" ? "left status" : "left status bad tone", ...breakable(call.status))])));
}

// Draws in at most a fifth of the time, because a slow browser would fall behind the events.
function showCallsSoon() {
  redraw ??= setTimeout(() => {
    const began = performance.now();
    redraw = null;
    showCalls();
    $("calls").getBoundingClientRect();  // includes the layout
    redrawPause = Math.max(250, 4 * (performance.now() - began));
  }, redrawPause);
}

// Reads the events with fetch, because an EventSource can't send the admin token.
async function readCalls(url, signal) {
  const response = await fetch(url, {headers: pageHeaders(), signal});
  unwatched = response.ok ? "" : "can't trace calls on this node";
  if (!response.ok) return watch(false);
  showCalls();
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", part; !(part = await reader.read()).done;) {
    const events = (rest + part.value).split("\n\n");
    rest = events.pop();
    for (const event of events.filter(text => text.startsWith("data: "))) {
      const {calls, missed: more, unwatched: problems} = JSON.parse(event.slice("data: ".length));
      if (problems) unwatched = clauses(problems[0], problems.length > 1 && `${counted(problems.length - 1, "more member")} not watched`);
      seen = [...calls.map(call => ({...call, key: ++numbered})).reverse(), ...seen].slice(0, 1000);
      missed += more;
      showCallsSoon();
    }
  }
}

async function followCalls(url, signal) {
  while (!signal.aborted) {
    await readCalls(url, signal).catch(() => { /* try again, because the node may be restarting */ });
    if (signal.aborted) return;
    unwatched = "interrupted: no response from the node";
    showCalls();
    await new Promise(resume => setTimeout(resume, 3000));
  }
}

function watch(on) {
  source?.abort();
  source = on ? new AbortController() : null;
  if (on) {
    [seen, missed, unwatched] = [[], 0, ""];
    const handler = Number($("handler").value) || 0;
    followCalls(`calls?errors=${$("errors").checked ? 1 : 0}&slower_us=${$("slower").value}&handler=${handler}`, source.signal);
  }
  update($("watch"), source ? "Stop" : "Watch");
  showCalls();
}

$("watch").onclick = () => watch(source === null);
for (const id of ["errors", "slower", "handler"]) $(id).onchange = () => { if (source) watch(true); };
$("text").oninput = showCalls;

// --- Calls in flight ---

let inFlight = null;  // in-flight.json with its time `at`, or {error}; null while the page is locked

function inFlightRow(call) {
  const span = ms => ms < 1000 ? `${ms} ms` : since(Math.floor(ms / 1000));
  const left = call.time_left_ms;
  return row(words(call.member, call.peer, titleOf(call)), [
    wraps(host(call.member)),
    wraps(words(call.handler, call.name || call.label, call.stream && "(stream)")),
    wraps(call.subroute || "–"),
    make("td", {class: "wraps wide"}, `${call.served ? "from" : "to"} ${host(call.peer)}`),
    span(call.age_ms),
    make("td", {class: "wide"}, left === null ? "none" : left < 0 ? `${span(-left)} ago` : `in ${span(left)}`),
    make("td", {class: call.stuck ? "status bad tone" : "status"}, [call.state, call.stuck && "stuck", call.ended && "call ended"].filter(Boolean).join(", "))]);
}

function showInFlight() {
  const note = text => update($("inflight"), noteRow(text)), wide = title => make("th", {class: "wide"}, title);
  if (!inFlight?.calls) {
    update($("listed"));
    return note(inFlight ? `Can't list the calls: ${inFlight.error}.` : tokenHint("The list"));
  }
  const {problems, at} = inFlight, all = inFlight.calls.filter(call => inScope(call.member)), calls = all.slice(0, 200);
  const more = inFlight.more + all.length - calls.length;
  update($("listed"), clauses(`as of ${clock(at)}`, more && `${number(more)} more`, ...problems));
  if (!calls.length) return note(problems.length ? "No calls on the members that have reported." : "No calls to show.");
  update($("inflight"), heads(["member", "handler", "subroute or actor", wide("peer"), "age", wide("deadline"), "state"]), ...calls.map(inFlightRow));
}

// Runs only on request, because every member visits all its calls. Returns the error, if any.
async function refreshInFlight() {
  const {status, text, error} = await request("in-flight.json?all=1", 10, {headers: authorization()});
  if (status === 403) lock();
  if (token) inFlight = error ? {error} : {...JSON.parse(text), at: Date.now()};
  show();
  return error;
}

$("list").onclick = refreshInFlight;
