// The header, and the loop that keeps the page fresh.
"use strict";

let failure = "";  // why the page is stale
let nextRefresh;   // its timer

function say(tone, text) {
  $("verdict").className = tone;
  update($("verdict").lastElementChild, text);
}

function showHeader() {
  document.body.classList.toggle("stale", stale);
  update($("age"), cluster && `${stale ? "stale since" : "as of"} ${clock(collected)}`);
  if (stale) {
    document.title = `(stale) ${cluster ? `${host(cluster.local)} – ` : ""}grid`;
    return say(document.body.classList.contains("refused") ? "warn" : "bad", failure);
  }
  const {members} = cluster, up = members.filter(member => member.state === "up").length;
  const problems = withSeverity("problem").length, warnings = withSeverity("warning").length;
  const [tone, verdict] = problems ? ["bad", counted(problems, "problem")] : warnings ? ["warn", counted(warnings, "warning")]
    : members.length ? ["good", "healthy"] : ["warn", "not ready"];
  say(tone, `${up === members.length ? counted(up, "member") : `${up} of ${members.length} members up`}, ${verdict}`);
  update($("from"), `${cluster.cluster ? `cluster ${cluster.cluster}, ` : ""}seen from ${host(cluster.local)}`);
  document.title = `${problems ? `(${problems}) ` : ""}${host(cluster.local)} – grid`;
}

function show() {
  if (cluster === null) return;
  document.body.classList.toggle("directory", cluster.directory);
  for (const part of [showHeader, showFindings, showCharts, showMap, showMembers, showMetrics, showClients, showHandlers,
    showKinds, showMailboxes, showCalls, showInFlight, showAdministration]) part();
}

function fail(why) {
  [stale, failure] = [true, why];
  showHeader();
}

async function refresh() {
  const headers = pageHeaders();
  const {status, text, error} = await request("cluster.json", 5, {headers});
  try {
    document.body.classList.toggle("refused", status === 403);
    if (status === 403) {
      guarded = true;
      $("operate").hidden = false;
      if (headers.Authorization) lock();
    }
    if (error) {
      fail(error);
    } else {
      accept(JSON.parse(text));
      stale = false;
      if (cluster.directory && !document.hidden && Date.now() >= namesDue) refreshNames();  // without a directory, that is a 404
    }
    show();
  } catch (thrown) {
    // The node may have been replaced by one of another release.
    fail("can't show the node's response; reload the page");
    throw thrown;
  } finally {
    clearTimeout(nextRefresh);
    nextRefresh = setTimeout(refresh, 2000);
  }
}

const themes = ["", "light", "dark"];
function setTheme(theme) {
  if (theme) document.documentElement.dataset.theme = theme; else delete document.documentElement.dataset.theme;
  try { localStorage.setItem("theme", theme); } catch { /* blocked: it lasts as long as the page */ }
}
function savedTheme() {
  try { return localStorage.getItem("theme") ?? ""; } catch { return ""; }
}
$("theme").onclick = () => setTheme(themes[(themes.indexOf(document.documentElement.dataset.theme ?? "") + 1) % 3]);
setTheme(savedTheme());

addEventListener("resize", show);
refresh();
