// Builds and updates elements. Strings only ever become text nodes, so users' text is never parsed as markup.

/**
 * @typedef {Node | string | null | undefined | false} Child
 * @typedef {Child | Child[]} Content
 * @typedef {Record<string, string | number | null | undefined | false>} Attributes
 */

/** @param {Content[]} content */
function nodesOf(content) {
  return content.flat().flatMap((child) => (child ? [child instanceof Node ? child : new Text(child)] : []));
}

/** @template {Element} E @param {E} element @param {Attributes} attributes @param {Content[]} content */
function fill(element, attributes, content) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value != null && value !== false) element.setAttribute(name, String(value));
  }
  element.append(...nodesOf(content));
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag @param {Attributes} attributes @param {Content[]} content
 */
export function h(tag, attributes = {}, ...content) {
  return fill(document.createElement(tag), attributes, content);
}

/** @param {string} tag @param {Attributes} attributes @param {Content[]} content */
export function svg(tag, attributes, ...content) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, content);
}

/** @param {string} id */
export function byId(id) {
  const element = document.getElementById(id);
  if (!element) throw new Error(`index.html has no element ${id}`);
  return element;
}

/** @param {Node} node */
function identity(node) {
  return `${node.nodeName} ${node instanceof HTMLElement ? node.dataset.key : ""}`;
}

/**
 * Gives `parent` this content, but keeps the nodes of equal tag and `data-key`, so that a poll disturbs neither
 * focus, selection nor an open trace. Of event handlers, only `onclick` is carried over.
 * @param {Element} parent @param {Content[]} content
 */
export function patch(parent, ...content) {
  const unused = Map.groupBy(parent.childNodes, identity);
  const children = nodesOf(content).map((node) => {
    const old = unused.get(identity(node))?.shift();
    if (old && old !== node) update(old, node);
    return old ?? node;
  });
  for (const node of [...unused.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const child of children) {
    if (child === next) next = child.nextSibling;
    else parent.insertBefore(child, next);
  }
}

/** @param {Node} old @param {Node} fresh */
function update(old, fresh) {
  if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
  if (!(old instanceof Element && fresh instanceof Element)) return;
  for (const name of old.getAttributeNames()) {
    if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  if (old instanceof HTMLElement && fresh instanceof HTMLElement) old.onclick = fresh.onclick;
  patch(old, [...fresh.childNodes]);
}
