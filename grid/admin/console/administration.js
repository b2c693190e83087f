// The admin token, and the changes that it allows. Each happens only at a button.
"use strict";

let targetsShown = false;
let gone = null;  // the chosen member, while the page says that it has gone

const tokenHint = what => `${what} needs ${cluster.operable ? "the admin token; enter it under Administration" : "an admin token, and this node has no --admin-token-file"}.`;

function tell(tone, text) {
  gone = null;
  $("said").className = tone;
  update($("said"), text);
}

// Shows the member's response.
async function operate(member, what, argument = "") {
  tell("soft", "sending …");
  // The node waits up to 60 s for another member.
  const {status, text, error, lost} = await request("operate", 70, {method: "POST", headers: authorization(), body: JSON.stringify({member, what, argument})});
  const from = lost ? `${host(cluster.local)}, which serves this page` : host(member);
  tell(error ? "bad tone" : "good tone", `${from}: ${error ?? text}`);
  if (status === 403) lock();
}

function lock() {
  token = "";
  inFlight = null;
  document.body.classList.remove("unlocked");
  if (guarded) watch(false);
  show();
}

async function stopActor({member, name}) {
  if (!confirm(`Stop ${name} at ${host(member)}? It has 30 s for its queued messages. Then it is killed, and the rest are dropped.`)) return;
  await operate(member, "stop", name);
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
