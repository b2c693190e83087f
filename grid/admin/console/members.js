// The findings, and the tables of members, program metrics and clients.
"use strict";

const states = {up: "good", joining: "warn", leaving: "warn", suspect: "bad", down: "bad", absent: "bad"};
const findingsOf = ({name}) => cluster.findings.filter(finding => finding.members.includes(name));
const withSeverity = severity => cluster.findings.filter(finding => finding.severity === severity);

function toneOf(member) {
  const findings = findingsOf(member), faulty = findings.some(finding => finding.severity === "problem");
  if (member.differs_in && faulty) return "bad";
  if (member.state === "down" && !faulty) return "warn";  // it has left in good order
  if (member.state !== "up") return states[member.state] ?? "warn";
  return faulty ? "bad" : findings.length ? "warn" : "good";
}
const urgencyOf = member => ["good", "warn", "bad"].indexOf(toneOf(member));

// Empty for a member that does not respond, because its last figures may be of any age.
function loadOf(member) {
  const load = {};
  if (states[member.state] === "bad") return load;
  for (const part of (member.values?.load ?? "").split(", ")) {
    const at = part.indexOf("=");
    if (at > 0) load[part.slice(0, at)] = Number(part.slice(at + 1));
  }
  return load;
}

function showFindings() {
  for (const severity of ["problem", "warning"]) {
    const section = $(`${severity}s`), findings = withSeverity(severity);
    section.hidden = !findings.length;
    // A line stays the same one while its counts and times change.
    update(section.firstElementChild, ...findings.map(({text, members}) =>
      make("li", {"data-key": members + text.replace(/\d+/g, "")}, text)));
  }
}

function showMembers() {
  // Members report their load only where there is a directory.
  update($("load"), cluster.directory ? "Load" : "State");
  const share = value => value === undefined ? "–" : Math.round(value * 100) + " %";
  const toned = (tone, text) => make("span", {class: tone}, make("span", {class: "tone"}, text));
  const shown = [
    ["state", member => toned(states[member.state] ?? "warn", member.state)],
    ["ready", ({ready}) => ready === undefined ? "–" : ready ? "yes" : toned("bad", "no")],
    ["log level", member => member.log_level ?? "–"],
    ["program", member => [member.program, member.program_version].filter(Boolean).join(" ") || "–", "wide"],
    ["uptime", member => since(member.up_seconds), "wide"],
    ["CPU", member => share(loadOf(member).processor)],
    ["memory", member => share(loadOf(member).memory), "wide"],
    ["traffic/s", member => bytes(loadOf(member).bytes), "wide"],
    ["actors", member => number(loadOf(member).actors)],
  ].filter(([, cell]) => cluster.members.some(member => cell(member) !== "–"));
  const rows = [...cluster.members].sort((a, b) => urgencyOf(b) - urgencyOf(a)).map(member => row(member.name, [
    make("td", {class: "wraps", title: member.name}, make("span", {class: toneOf(member)}, make("span", {class: "dot"})), host(member.name),
      member.name === cluster.leader ? make("span", {class: "chip", title: "the directory's leader"}, "leader") : null),
    ...shown.map(([, cell, look]) => make("td", {class: look}, cell(member)))]));
  update($("members"), heads(["member", ...shown.map(([name, , look]) => make("th", {class: look}, name))]), ...rows);
}

function showMetrics() {
  const members = cluster.members.filter(member => inScope(member.name));
  const all = members.flatMap(({name, metrics}) => Object.entries(metrics ?? {}).map(([series, value]) => [series, host(name), value])).sort();
  const shown = all.slice(0, 500), more = all.length - shown.length + sum(members, member => member.more_metrics ?? 0);
  $("metrics").closest("section").hidden = !all.length;
  update($("omitted"), more ? `${number(more)} more in /metrics` : "");
  update($("metrics"), heads(["metric", "member", "value"]),
    ...shown.map(([series, member, value]) => row(`${series} ${member}`, [wraps(series), wraps(member), value])));
}

// Callers choose these texts, so a text may be of any length and must never be read as HTML.
function showClients() {
  const {clients, more_clients: more} = cluster;
  update($("connected"), `${exact(clients.length + more)} connected to ${host(cluster.local)}${more ? `, the first ${clients.length} shown` : ""}`);
  if (!clients.length) return update($("clients"), noteRow("No clients are connected."));
  update($("clients"), heads(["client", "address", "role", "subject"]),
    ...clients.map(({name, address, role, subject}) => row(name, [wraps(name), address, role, wraps(subject || "–")])));
}
