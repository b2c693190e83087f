// What the node has last reported, and the requests to it.
"use strict";

let cluster = null;   // cluster.json, with the absent members
let collected = 0;    // when the node has collected it, by the browser's clock
let stale = false;    // the last request for it has failed
let chosen = null;    // the member that the page is filtered by; null: all
let token = "";       // the admin token, which is stored nowhere
let guarded = false;  // whether reading needs the token too

const inScope = name => chosen === null || chosen === name;
const isUpkeep = handler => handler.purpose !== "";
const total = counts => sum(Object.values(counts ?? {}), count => count);
const reportsInScope = () => cluster.reports.filter(report => !report.error && inScope(report.member));
const someMembers = names => names.length === 1 ? host(names[0]) : counted(names.length, "member");

// Names the members whose figures are missing from the sums. Empty if there are none.
function missingNote() {
  const running = cluster.members.filter(member => member.state !== "down").map(member => member.name);
  const missing = new Set(chosen === null ? [...running, ...cluster.reports.map(report => report.member)] : [chosen]);
  for (const report of reportsInScope()) missing.delete(report.member);
  return missing.size ? `no data from ${someMembers([...missing])}` : "";
}

function accept(response) {
  cluster = response;
  collected = Date.now() - cluster.age_ms;
  cluster.members.push(...cluster.absent.map(name => ({name, state: "absent"})));
}

// Of a member or a handler: those of the last period in which calls have ended.
const durationsOf = of => of.last_duration_us ?? of.duration_us;
const titleOf = of => of.kind ? `${of.kind} ${of.message_type}` : words(of.handler, of.name, of.subroute, of.actor, of.actor && of.message_type);
const ageOf = durations => durations?.age_seconds ? `${since(durations.age_seconds)} ago` : "";
const slowestOf = (list, which) =>
  list.reduce((most, one) => percentileOf(one, which) > percentileOf(most, which) ? one : most, undefined);

// A header is bytes, and the token's file is UTF-8.
const authorization = () => ({Authorization: `Bearer ${String.fromCharCode(...new TextEncoder().encode(token))}`});
// Send the token for reading only if that needs it, because it would replace the login of a server that has
// mounted the pages.
const pageHeaders = () => guarded && token ? authorization() : {};

// Returns {status, text}, or {status, error} with a text for the operator, and `lost` if the node has not
// responded. It never throws.
async function request(url, seconds, options) {
  try {
    const response = await fetch(url, {...options, signal: AbortSignal.timeout(seconds * 1000)});
    const {status, ok, headers} = response, text = (await response.text()).trim();
    // A page of HTML comes from a proxy or a login, and not from the node.
    if (headers.get("Content-Type")?.includes("html")) return {status, lost: true, error: `no response from the node (HTTP status ${status})`};
    return ok ? {status, text} : {status, error: text || `HTTP status ${status}`};
  } catch {
    return {status: 0, lost: true, error: "no response from the node"};
  }
}
