// Builds elements and fetches JSON. Data enters the page only as text, never as HTML.

import { UNKNOWN, clock, percent, readable } from "./format.js";

/** @import { Member } from "./types.d.ts" */
/** @typedef {Node | string} Content */

/** @param {string} selector */
export const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag @param {string} classes @param {Content[]} children
 */
export function element(tag, classes, ...children) {
  const made = document.createElement(tag);
  if (classes) made.className = classes;
  made.append(...children);
  return made;
}

/** @param {string} tag @param {Record<string, string | number>} attributes @param {Content[]} children */
export function shape(tag, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, String(value));
  made.append(...children);
  return made;
}

/**
 * Replaces the content of an element if it differs, so that an update keeps the focus and the
 * selection, and a screen reader does not repeat itself.
 * @param {string} selector @param {Content[]} children
 */
export function fill(selector, ...children) {
  const parent = find(selector);
  const fresh = [...element("div", "", ...children).childNodes];
  const isSame = fresh.length === parent.childNodes.length && fresh.every((it, at) => it.isEqualNode(parent.childNodes[at]));
  if (!isSame) parent.replaceChildren(...fresh);
}

/** @param {Content[]} children */
export const remark = (...children) => element("p", "faint", ...children);

/**
 * A heading, the cell of a row, and classes: `text` aligns left, `wraps` wraps too, `wide` also
 * takes much room, and `minor` is hidden on a telephone.
 * @template Row
 * @typedef {[string, (row: Row) => Content | null | undefined, string?]} Column
 */

/**
 * @template Row
 * @param {Column<Row>[]} columns @param {Row[]} rows @param {(row: Row) => string} [classesOf]
 */
export function table(columns, rows, classesOf = () => "") {
  const head = element("tr", "", ...columns.map(([name, , classes = ""]) => element("th", classes, name)));
  /** @param {Row} row @param {Column<Row>} column */
  const cellOf = (row, [name, cell, classes = ""]) => {
    const made = element("td", classes, cell(row) ?? UNKNOWN);
    // A narrow window may show the heading in the cell.
    made.dataset.heading = name;
    return made;
  };
  const body = rows.map((row) => element("tr", classesOf(row), ...columns.map((column) => cellOf(row, column))));
  return element("table", "", element("thead", "", head), element("tbody", "", ...body));
}

/** @param {number} share @param {string} [mood] */
export function bar(share, mood = "") {
  const filled = element("span", "");
  filled.style.width = `${Math.min(100, share * 100).toFixed(1)}%`;
  return Object.assign(element("span", `bar ${mood}`, filled), { role: "img", title: percent(share) });
}

/** @param {string} tab */
export const isShown = (tab) => !find(`[data-tab=${tab}]`).hidden;

const KEYSPACES = 16;

/** Offers all keyspaces in a list. @param {string} selector */
export function keyspaceChoice(selector) {
  const choice = /** @type {HTMLSelectElement} */ (find(selector));
  for (let keyspace = 0; keyspace < KEYSPACES; keyspace++) choice.add(new Option(`keyspace ${keyspace}`, String(keyspace)));
  return choice;
}

export const STATUS_COLOURS = { alive: "var(--good)", suspect: "var(--warn)", dead: "var(--bad)", left: "var(--bad)" };
const HUES = [215, 28, 165, 275, 50, 190, 320, 95, 245, 130];

/** The colour of a node, the same in all charts and tables. @param {string} node */
export const colourOf = (node) => `hsl(${HUES[(Number(node.replace(/\D/g, "")) - 1) % HUES.length]} 62% 50%)`;

/** @param {string} colour @param {Content[]} children */
export function withSwatch(colour, ...children) {
  const swatch = element("span", "swatch");
  swatch.style.color = colour;
  return element("span", "", swatch, ...children);
}

/** @param {string} node */
export const nodeLabel = (node) => withSwatch(colourOf(node), node);

/** A node that is not alive loses its colour, which could pass for a sign of health. @param {Member} node */
export const memberColour = ({ node_id: name, status }) => status === "alive" ? colourOf(name) : STATUS_COLOURS[status];

/** @param {Member} node */
export const memberLabel = (node) => withSwatch(memberColour(node), node.node_id);

/** Adds a line to the top of a list, which keeps 200. @param {string} selector @param {number} at @param {string} text */
export function log(selector, at, text) {
  const list = find(selector);
  list.prepend(element("li", "", element("time", "", clock(at)), readable(text)));
  list.children[200]?.remove();
}

/** The address of a path of this node. `fetch` refuses the login that the page's own may hold. @param {string} path */
export const urlOf = (path) => new URL(path, location.origin + location.pathname);

/** An error status of the node. */
export class Refusal extends Error {
  /** @param {string} detail @param {number} status @param {string[]} problems The causes of an outage. */
  constructor(detail, status, problems) {
    super(detail);
    this.status = status;
    this.problems = problems;
  }
}

/** By this header, the node tells the connections of the page from clients. */
const OF_PAGE = { "driftless-page": "1" };

/**
 * The response at a path of this node. Throws an error with a message for the user.
 * @param {string} path @param {AbortSignal} [signal]
 */
export async function request(path, signal) {
  const response = await fetch(urlOf(path), { headers: OF_PAGE, signal }).catch(() => Promise.reject(new Error("The node does not answer")));
  if (response.ok) return response;
  // The error of a proxy is no JSON.
  const problem = await response.json().catch(() => ({ detail: `The answer has status ${response.status}` }));
  throw new Refusal(problem.detail, response.status, problem.problems ?? []);
}

/** The JSON of such a response. @param {string} path @returns {Promise<any>} */
export const get = async (path) => (await request(path)).json();

/** @param {unknown} error */
export const failure = (error) => remark(readable(`${error instanceof Error ? error.message : error}`).replace(/\.?$/, "."));
