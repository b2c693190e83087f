// The map of the members and their connections.
"use strict";

// The width of a text as the map draws it. `size` is the font size in the style sheet.
const ruler = document.createElement("canvas").getContext("2d");
const NAME_SIZE = 12, NOTE_SIZE = 10.5;
function widthOf(text, size) {
  ruler.font = `${size}px ${getComputedStyle(document.body).fontFamily}`;
  // A canvas does not use tabular figures, which are about as wide as a zero.
  return Math.ceil(ruler.measureText(text.replace(/\d/g, "0")).width * 1.02);
}
// Shortens a name that is wider than `room`. It loses its end, or with `keepEnd` its middle.
function fitted(name, room, keepEnd) {
  let text = name;
  for (let kept = Math.min(name.length - 1, 80); kept > 0 && widthOf(text, NAME_SIZE) > room; --kept) {
    const tail = keepEnd ? Math.min(8, Math.ceil(kept * 2 / 3)) : 0;
    text = name.slice(0, kept - tail) + "…" + name.slice(name.length - tail);
  }
  return text;
}

// Places the members clockwise on a ring. `reach` is the radius of a node with its rim. Returns the map's
// height and a spot {x, y, label} for each name; a label is {text, x, y, anchor}.
//
// The ring consists of rows with one member on each side, and an odd member stands alone at the top.
// Labels point away from the ring and each has its row to itself, so they can't overlap.
function layOut(names, width, reach) {
  const count = names.length, middle = width / 2, gap = 6, line = 20, edge = 4;
  if (count > 60) {  // too many for labels
    return {height: 340, spots: names.map((_, index) => {
      const angle = 2 * Math.PI * index / count;
      return {x: middle + (middle - 20) * Math.sin(angle), y: 170 - 150 * Math.cos(angle)};
    })};
  }
  const odd = count % 2, pairs = (count - odd) / 2, rows = pairs + odd;
  // Up to four members have their labels above and below them, which leaves more room for the links.
  const stacked = count <= 4;
  const pitch = Math.max(2 * reach + gap, line, (stacked ? 170 : 240) / Math.max(1, rows - 1));
  const margin = reach + edge + (stacked || odd ? line : gap);
  const widest = Math.max(0, ...names.map(name => widthOf(name, NAME_SIZE)));
  // Names that begin alike, such as IP addresses, differ at their ends.
  const keepEnd = new Set(names.map(name => name.split(/[.:]/)[0])).size < count;
  const radius = stacked ? width / 4 : Math.max(width / 8, Math.min(190, middle - edge - widest - gap - reach));
  // The distance of a row's members from the middle, as on a circle.
  const bulge = row => Math.sqrt(1 - ((2 * row + 1 - odd) / (rows - odd / 2) - 1) ** 2);
  const spots = names.map((name, index) => {
    const alone = odd && index === 0, row = index < rows ? index : count - index - 1 + odd;
    const right = count === 2 ? index === 1 : index < rows;
    const side = right ? 1 : -1, out = alone ? 0 : stacked ? radius : radius * bulge(row);
    const x = middle + side * out, y = margin + row * pitch;
    if (alone || stacked) {
      const above = row === 0 && rows > 1;
      return {x, y, label: {text: fitted(name, (alone ? width : middle) - 2 * edge, keepEnd), x, y: above ? y - reach - gap : y + reach + 15, anchor: "middle"}};
    }
    const room = middle - edge - out - reach - gap;
    return {x, y, label: {text: fitted(name, room, keepEnd), x: x + side * (reach + gap), y: y + 4, anchor: right ? "start" : "end"}};
  });
  return {height: 2 * margin + Math.max(0, rows - 1) * pitch, spots};
}

// Returns a spot on the link for its round trip that overlaps none of the boxes in `taken`, and adds the
// spot's box to them. Returns null if the link has no room; its tooltip still has the figure.
function spotOnLink(from, to, text, taken) {
  const halfWidth = widthOf(text, NOTE_SIZE) / 2 + 3, halfHeight = 9;
  for (const part of [.5, .35, .65, .25, .75]) {
    const x = from.x + (to.x - from.x) * part, y = from.y + (to.y - from.y) * part;
    if (taken.some(box => Math.abs(box.x - x) < box.halfWidth + halfWidth && Math.abs(box.y - y) < box.halfHeight + halfHeight)) continue;
    taken.push({x, y, halfWidth, halfHeight});
    return {x, y};
  }
  return null;
}

function showMap() {
  const svg = $("map"), {members} = cluster, width = svg.clientWidth;
  const few = members.length <= 16, radius = few ? 13 : 6, reach = few ? radius + 8 : radius;
  const {height, spots} = layOut(members.map(member => host(member.name)), width, reach);
  svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
  svg.style.height = height + "px";
  const place = new Map(members.map((member, index) => [member.name, spots[index]]));
  const taken = spots.flatMap(({x, y, label}) => {
    const node = {x, y, halfWidth: reach, halfHeight: reach};
    if (!label) return [node];
    const halfWidth = widthOf(label.text, NAME_SIZE) / 2;
    return [node, {x: label.x + {start: halfWidth, middle: 0, end: -halfWidth}[label.anchor], y: label.y - 4, halfWidth, halfHeight: 9}];
  });
  // Diagonals cross in the middle, where a round trip could belong to any of them.
  if (members.length > 3) taken.push({x: width / 2, y: height / 2, halfWidth: 1, halfHeight: 1});
  const links = new Map();  // both ends report each link
  for (const report of cluster.reports) {
    for (const link of report.links) {
      if (!place.has(report.member) || !place.has(link.peer)) continue;
      const key = [report.member, link.peer].sort().join(" ");
      const known = links.get(key);
      if (!known || known.link.state !== "connected") links.set(key, {from: report.member, link});
    }
  }
  const silent = new Set(members.filter(member => states[member.state] === "bad").map(member => member.name));
  const parts = [], notes = [];
  for (const {from, link} of links.values()) {
    // A connection to a frozen member stays open for a while, with its last round trip.
    const connected = link.state === "connected" && !silent.has(link.peer);
    if (!few && connected) continue;  // only what is wrong
    const start = place.get(from), end = place.get(link.peer);
    const rate = (link.bytes_in + link.bytes_out) / (cluster.seconds || 1);
    const tone = !connected ? "--bad" : link.round_trip_us > 50000 ? "--bad" : link.round_trip_us > 5000 ? "--warn" : "--accent";
    parts.push(draw("line", {x1: start.x, y1: start.y, x2: end.x, y2: end.y, stroke: `var(${tone})`, "stroke-width": 1 + Math.min(6, Math.log10(1 + rate / 1e4) * 1.5), "stroke-dasharray": connected ? undefined : "3 5", opacity: .55},
      draw("title", {}, `${host(from)} – ${host(link.peer)}: ${connected ? `round trip ${time(link.round_trip_us)}, ${bytes(rate)}/s` : link.state === "connected" ? "no response" : link.state}`)));
    if (connected && members.length <= 6) {
      const text = time(link.round_trip_us), spot = spotOnLink(start, end, text, taken);
      if (spot) notes.push(draw("text", {x: spot.x, y: spot.y + 3.5, "text-anchor": "middle", "pointer-events": "none"}, text));
    }
  }
  parts.push(...notes);  // after the lines, which would cross them out
  // Those with a problem last: nothing covers them.
  for (const member of [...members].sort((a, b) => urgencyOf(a) - urgencyOf(b))) {
    const {x, y, label} = place.get(member.name), tone = toneOf(member), leads = member.name === cluster.leader;
    const {processor} = loadOf(member), busy = processor ?? 0, around = 2 * Math.PI * (radius + 5);
    parts.push(draw("g", {class: `member ${tone} ${chosen === member.name ? "chosen" : ""}`, tabindex: 0, role: "button", "aria-pressed": chosen === member.name ? "true" : "false", "data-key": member.name,
        onclick: () => choose(member.name), onkeydown: event => { if (event.key === "Enter" || event.key === " ") { event.preventDefault(); choose(member.name); } }},
      draw("title", {}, `${member.name}: ${member.state}${processor === undefined ? "" : `, CPU ${Math.round(busy * 100)} %`}`,
        ...(member.differs_in ?? []).map(setting => `\ndiffers in ${setting}`),
        leads ? "\nleads the directory" : "",
        ...findingsOf(member).map(({text}) => "\n" + text)),
      few ? draw("circle", {cx: x, cy: y, r: reach, fill: "var(--card)"}) : null,
      few ? draw("circle", {cx: x, cy: y, r: radius + 5, fill: "none", stroke: "var(--line)", "stroke-width": 3}) : null,
      few ? draw("circle", {cx: x, cy: y, r: radius + 5, fill: "none", stroke: busy > .9 ? "var(--warn)" : "var(--second)", "stroke-width": 3, "stroke-dasharray": `${around * busy} ${around}`, transform: `rotate(-90 ${x} ${y})`}) : null,
      draw("circle", {class: "core", cx: x, cy: y, r: radius, fill: "var(--tone)"}),
      few && tone !== "good" ? draw("path", {d: `M${x},${y - 6}v7m0,5v.01`, stroke: "var(--card)", "stroke-width": 3, "stroke-linecap": "round"}) : null,  // an exclamation mark
      few && leads ? draw("path", {class: "leader", d: `M${x + 15},${y - 22}l4.7,14.5-12.3-9h15.2l-12.3,9z`}) : null,  // a star
      label ? draw("text", {class: "name", x: label.x, y: label.y, "text-anchor": label.anchor}, label.text) : null));
  }
  update(svg, ...parts);
  update($("leads"), cluster.leader && `★ directory leader ${host(cluster.leader)}`);
  update($("scope"), chosen === null ? "select a member to filter"
    : make("button", {class: "plain", onclick: () => choose(chosen)}, `${host(chosen)} ✕`));
}

function choose(name) {
  const clearedByButton = $("scope").contains(document.activeElement);
  chosen = chosen === name ? null : name;
  show();
  // The button has gone, so move the focus to the member that it has named.
  if (clearedByButton && chosen === null) {
    const nodes = [...$("map").querySelectorAll(".member")];
    (nodes.find(node => node.dataset.key === name) ?? nodes[0])?.focus();
  }
}
