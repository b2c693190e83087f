// The directory's names as a tree, and their search.
"use strict";

let names = null;        // names.json, with its `search` and its time `at`
let namesError = "";     // of the last request
let namesDue = 0;        // the earliest time of the next refresh; Infinity during a request
let opened = new Map();  // whether each branch that is shown is open, by its path
const kindsAt = new Map();  // the kinds that each member has last reported

const searchText = () => $("search").value.trim();

// Sends one request at a time, and another if the search has changed meanwhile.
async function refreshNames({reuse = false} = {}) {
  if (namesDue === Infinity) return;
  namesDue = Infinity;
  const search = searchText(), began = Date.now();
  const {text, error} = await request(`names.json?search=${encodeURIComponent(search)}&reuse=${Number(reuse)}`, 10, {headers: pageHeaders()});
  const found = error ? null : JSON.parse(text);
  // Pause after a slow failure or a long list, because the leader reads all names for each request.
  namesDue = Date.now() + (error || found.stale ? Math.min(10000, 3 * (Date.now() - began)) : found.total / 2);
  if (search !== searchText()) return refreshNames({reuse: true});
  if (names?.search !== search) {
    names = null;
    opened.clear();
  }
  namesError = error ?? "";
  if (found) names = {...found, search, at: Date.now() - found.age_ms};
  showNames();
}

// The directory does not say which names are actors. A member reports its 100 largest kinds, which include
// the mailboxes of subscriptions.
function isActor({name, member, attributes}) {
  if (name.startsWith("sys/") || ["grid-follows-actor", "grid-single-use-name", "grid-pattern"].some(key => key in attributes)) return false;
  const kinds = kindsAt.get(member) ?? new Set();
  return kinds.size >= 100 || kinds.has(name.slice(0, name.lastIndexOf("/")));
}

function treeOf(entries) {
  const branch = () => ({children: new Map(), leaves: [], count: 0}), root = branch();
  for (const entry of entries) {
    let part = root;
    for (const segment of entry.name.split("/").slice(0, -1)) {
      if (!part.children.has(segment)) part.children.set(segment, branch());
      part = part.children.get(segment);
      ++part.count;
    }
    part.leaves.push(entry);
  }
  return root;
}

function namesSummary() {
  const {matches, total: all, search, at, rebuilding, names: {length}} = names;
  return clauses(
    search ? `${exact(matches)} of ${counted(all, "name")}` : counted(all, "name"),
    length < matches && `the first ${exact(length)} shown, search for the others`,
    rebuilding && "incomplete while members re-register",
    names.stale ? "last known, because the directory is unreachable" : `as of ${clock(at)}`);
}

function showNames() {
  update($("unnamed"), namesError);
  update($("held"), names && namesSummary());
  if (!names?.names.length) {
    return showTree(names && make("div", {class: "none"}, names.search ? "No name matches." : "No names are registered."));
  }
  for (const {member, error, kinds} of cluster.reports) {
    if (!error || kinds.length) kindsAt.set(member, new Set(kinds.map(kind => kind.path)));
  }
  const before = opened;
  // The list is sorted, so only the branches of its last name can have lost names to the limit.
  const cutAt = names.names.length < names.matches ? names.names.at(-1).name : "";
  opened = new Map();
  const leaf = entry => make("div", {class: "leaf", "data-key": `${entry.name} ${entry.epoch}`, title: `${entry.holding}, epoch ${entry.epoch}`},
    entry.name.split("/").at(-1), soft(` ${host(entry.member)}`),
    isStopping(entry) || entry.attributes.draining ? make("span", {class: "chip", "data-key": "state"}, isStopping(entry) ? "stopping" : "draining") : null,
    isActor(entry) ? make("button", {class: "changes plain danger", "aria-label": `Stop ${entry.name}`, onclick: () => stopActor(entry)}, "stop") : null);
  const contents = (part, path) => [...[...part.children].map(([segment, below]) => {
    const own = `${path}${segment}/`, few = below.children.size + below.leaves.length < 20;
    const open = before.get(own) ?? (names.search !== "" || (own !== "sys/" && few));
    const toggle = event => {
      event.preventDefault();
      opened.set(own, !open);
      showNames();
    };
    opened.set(own, open);
    return make("details", {"data-key": own, open},
      make("summary", {onclick: toggle}, segment, soft(` ${cutAt.startsWith(own) ? "≥ " : ""}${exact(below.count)}`)),
      ...(open ? contents(below, own) : []));
  }), ...part.leaves.map(leaf)];
  showTree(...contents(treeOf(names.names), ""));
}

// Moves the focus to the next row if its own goes, so that the keyboard does not start again at the top.
function showTree(...children) {
  const stops = () => [...$("names").querySelectorAll("summary, button")].filter(stop => stop.checkVisibility());
  const before = stops(), focused = document.activeElement, at = before.indexOf(focused);
  update($("names"), ...children);
  if (at < 0 || focused.isConnected) return;
  const stays = stop => stop.isConnected;
  (before.slice(at).find(stays) ?? before.findLast(stays) ?? $("search")).focus();
}

$("search").oninput = () => refreshNames({reuse: true});
