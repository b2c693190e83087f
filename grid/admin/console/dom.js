// Builds elements, and updates the page in place. A text is never read as HTML.
"use strict";

const $ = id => document.getElementById(id);
const present = children => children.filter(child => child !== undefined && child !== null && child !== "");

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === false) continue;
    if (name.startsWith("on")) element[name] = value;
    else element.setAttribute(name, value);
  }
  element.append(...present(children));
  return element;
}
const make = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
const draw = (tag, attributes = {}, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

const cells = (tag, list) => list.map(cell => cell?.localName === tag ? cell : make(tag, {}, cell));
const heads = list => make("tr", {}, ...cells("th", list));
const row = (key, list) => make("tr", {"data-key": key}, ...cells("td", list));
const noteRow = text => make("tr", {"data-key": ""}, make("td", {class: "none", colspan: 9}, text));
// A cell for a name, which may be of any length.
const wraps = (...children) => make("td", {class: "wraps"}, ...children);
const soft = text => make("span", {class: "soft"}, text);

// Gives `parent` these children, but keeps the nodes that it has wherever it can, because the focus, the
// selection and the scroll position belong to them. A node is reused for one with its tag and data-key.
function update(parent, ...children) {
  const identity = node => `${node.nodeName} ${node.dataset?.key}`;
  const unused = new Map();
  for (const node of parent.childNodes) {
    if (!unused.has(identity(node))) unused.set(identity(node), []);
    unused.get(identity(node)).push(node);
  }
  const wanted = present(children).map(child => {
    const fresh = child instanceof Node ? child : new Text(child);
    const old = unused.get(identity(fresh))?.shift();
    if (old instanceof Text) updateText(old, fresh.data);
    else if (old) updateElement(old, fresh);
    return old ?? fresh;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  arrange(parent, wanted);
}

function updateElement(old, fresh) {
  for (const name of old.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const {name, value} of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  old.onclick = fresh.onclick;
  old.onkeydown = fresh.onkeydown;
  update(old, ...fresh.childNodes);
}

// Replaces only the part that differs. It inserts before it deletes, so that a selection of the old part
// covers the new one.
function updateText(node, text) {
  const old = node.data, shorter = Math.min(old.length, text.length);
  if (old === text) return;
  let start = 0, end = 0;
  while (start < shorter && old[start] === text[start]) ++start;
  while (start + end < shorter && old.at(-1 - end) === text.at(-1 - end)) ++end;
  node.insertData(start, text.slice(start, text.length - end));
  node.deleteData(text.length - end, old.length - start - end);
}

// A node loses the focus and the selection when it is moved, so move the others around such a node.
function arrange(parent, nodes) {
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node !== next && !isInUse(node)) {
      parent.insertBefore(node, next);
      continue;
    }
    while (node !== next) {
      next = next.nextSibling;
      next.previousSibling.remove();
    }
    next = node.nextSibling;
  }
}

function isInUse(node) {
  if (!node.isConnected) return false;
  const {anchorNode, focusNode} = getSelection();
  return [document.activeElement, anchorNode, focusNode].some(used => node.contains(used));
}
