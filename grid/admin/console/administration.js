// The admin token, and the changes that it allows. Each happens only at a button.
"use strict";

const MOST_ACTIONS = 5;

let targetsShown = false;
let notice = {};
let actions = [], actionCount = 0;  // the latest first
let stopping = [];  // the entries of the actors whose stop is in flight
let gone = null;  // the chosen member, while the page says that it has gone

const tokenHint = what => `${what} needs ${cluster.operable ? "the admin token; enter it under Administration" : "an admin token, and this node has no --admin-token-file"}.`;

// Shows the notice, and the result of each recent action on its own line.
function showSaid() {
  const lines = [notice, ...actions].filter(line => line.text);
  $("said").className = lines[0]?.tone ?? "";
  update($("said"), ...lines.map(({key, tone, text}) => make("div", {class: tone, "data-key": key}, text)));
}

function tell(tone, text) {
  gone = null;
  notice = {key: "notice", tone, text};
  showSaid();
}

// Shows the member's response.
async function operate(member, what, argument = "") {
  const action = {key: ++actionCount, tone: "soft", text: `${host(member)}: ${words(what, argument)} …`, running: true};
  actions = [action, ...actions].filter(({running}, index) => running || index < MOST_ACTIONS);
  tell("", "");
  // The node waits up to 60 s for another member.
  const {status, text, error, lost} = await request("operate", 70, {method: "POST", headers: authorization(), body: JSON.stringify({member, what, argument})});
  const from = lost ? `${host(cluster.local)}, which serves this page` : host(member);
  Object.assign(action, {tone: error ? "bad tone" : "good tone", text: `${from}: ${error ?? text}`, running: false});
  showSaid();
  if (status === 403) lock();
}

function lock() {
  token = "";
  inFlight = null;
  document.body.classList.remove("unlocked");
  if (guarded) watch(false);
  show();
}

const isStopping = ({name, epoch}) => stopping.some(entry => entry.name === name && entry.epoch === epoch);

async function stopActor(entry) {
  const {member, name} = entry, asked = {...entry};
  if (!confirm(`Stop ${name} at ${host(member)}? It has 30 s for its queued messages. Then it is killed, and the rest are dropped.`)) return;
  stopping.push(asked);
  showNames();
  await operate(member, "stop", name);
  stopping = stopping.filter(other => other !== asked);
  refreshNames();
}

// The first choice is this node. If the chosen member goes, the choice is cleared, and never replaced.
function showAdministration() {
  const members = cluster.members.filter(({state}) => state !== "absent" && state !== "down");
  const wanted = targetsShown ? $("target").value : cluster.local, target = members.find(({name}) => name === wanted);
  targetsShown ||= members.length > 0;
  update($("target"), make("option", {value: ""}, "choose a member …"),
    ...members.map(({name}) => make("option", {value: name, "data-key": name}, host(name))));
  if ($("target").value !== (target?.name ?? "")) $("target").value = target?.name ?? "";
  if (wanted && !target && token) {
    tell("warn tone", `${host(wanted)} has gone, so no member is chosen`);
    gone = wanted;
  }
  if (gone && (target || members.some(({name}) => name === gone))) tell("", "");
  update($("logs"), target && `log level: ${target.log_level ?? "unknown"}`);
  update($("hint"), tokenHint("Stopping an actor"));
  $("operate").hidden = !cluster.operable && !guarded;
}

// Runs `change` for the member that is shown.
const forTarget = change => () => $("target").value ? change($("target").value) : tell("bad tone", "choose a member first");

$("unlock").onsubmit = async event => {
  event.preventDefault();
  token = $("token").value.trim();
  $("token").value = "";
  tell("soft", "sending …");
  const error = await refreshInFlight();  // which checks the token
  tell("bad tone", error);
  if (error) return lock();
  const focused = $("unlock").contains(document.activeElement);
  document.body.classList.add("unlocked");
  if (focused) $("target").focus();
  if (guarded) refresh();
};
$("lock").onclick = () => {
  lock();
  $("token").focus();
};
$("target").onchange = () => show();
$("set").onclick = forTarget(member =>
  $("level").value ? operate(member, "log-level", $("level").value) : tell("bad tone", "choose a level first"));
$("drain").onclick = forTarget(member =>
  confirm(`Drain ${host(member)}? No actor starts there until it is restarted.`) && operate(member, "drain"));
