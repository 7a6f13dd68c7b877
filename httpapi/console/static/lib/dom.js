// Builds and updates elements. Strings always become text, so stored data can't become markup.

import { reveal } from "./reveal.js";

const LEFT_OUT = [undefined, null, false, ""];

const handlers = new WeakMap(); // element -> names of its on… properties
const usedUp = new WeakSet(); // the nodes from which render has updated older ones

/**
 * Returns an element: h("a", { class: "mono", href, onclick }, "text", child, [more]).
 * Attributes are optional, and `style` is an object. Null, undefined and false are left out.
 */
export function h(tag, ...content) {
  return fill(document.createElement(tag), content);
}

/** Is h for SVG. */
export function svg(tag, ...content) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), content);
}

/**
 * Gives `parent` these children, but changes only what differs, so that focus, selection and
 * scrolling survive. Give rows a `data-key`. Old elements are kept in place of the new ones, so
 * handlers must use event.currentTarget, and elements that you keep belong outside of `parent`.
 * It takes the new elements apart, so build them again for each call.
 */
export function render(parent, ...children) {
  const unused = Map.groupBy(parent.childNodes, identity);
  const pairs = nodesOf(children).map((next) => [unused.get(identity(next))?.shift(), next]);
  for (const node of [...unused.values()].flat()) {
    // Otherwise a user of the keyboard would have to begin at the top again.
    if (node.contains(document.activeElement)) regionOf(parent)?.focus({ preventScroll: true });
    node.remove();
  }
  let position = parent.firstChild;
  for (const [old, next] of pairs) {
    if (old && old !== next) update(old, next);
    // Moving an element takes its focus away, so the others move around it.
    if (old === position || old?.contains(document.activeElement)) position = old.nextSibling;
    else parent.insertBefore(old ?? next, position);
  }
}

/** Returns the part of the page that takes the focus if an element in it disappears. */
export function regionOf(element) {
  return element?.closest("[tabindex='-1']");
}

function identity(node) {
  return `${node.nodeName} ${node.dataset?.key ?? ""}`;
}

function update(old, next) {
  takeHandlers(old, next);
  if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  // Most polls change little, and the browser compares much faster than we do. See BenchmarkPages.
  if (old.isEqualNode(next)) {
    const [kept, built] = [old.querySelectorAll("*"), next.querySelectorAll("*")];
    for (let i = 0; i < kept.length; i++) takeHandlers(kept[i], built[i]);
    return;
  }
  for (const name of old.getAttributeNames()) {
    if (!next.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) === value) continue;
    if (name === "style") old.style.cssText = value; // the policy forbids setting the attribute
    else old.setAttribute(name, value);
  }
  render(old, [...next.childNodes]);
}

function takeHandlers(old, next) {
  if (usedUp.has(next)) reportError(new Error(`This was drawn twice: ${next.textContent}`));
  usedUp.add(next);
  if (!handlers.has(old) && !handlers.has(next)) return;
  for (const name of handlerNames(old, next)) old[name] = next[name];
  handlers.set(old, handlers.get(next));
}

function handlerNames(...elements) {
  return elements.flatMap((element) => handlers.get(element) ?? []);
}

function fill(element, content) {
  const attributes = content[0]?.constructor === Object ? content.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (value === undefined || value === null) continue;
    if (name.startsWith("on")) {
      element[name] = value;
      handlers.set(element, [...handlerNames(element), name]);
    } else if (name === "style") {
      for (const entry of Object.entries(value)) element.style.setProperty(...entry);
    } else if (typeof value === "boolean" && !name.startsWith("aria-")) {
      element.toggleAttribute(name, value);
    } else {
      element.setAttribute(name, value);
    }
  }
  for (const part of partsOf(content)) element.append(part);
  return element;
}

function nodesOf(children) {
  return partsOf(children).map((part) => (part instanceof Node ? part : new Text(part)));
}

// Returns a flat list of nodes and strings.
function partsOf(children, parts = []) {
  for (const child of children) {
    if (Array.isArray(child)) partsOf(child, parts);
    else if (child instanceof Node) parts.push(child);
    else if (!LEFT_OUT.includes(child)) parts.push(reveal(String(child)));
  }
  return parts;
}
