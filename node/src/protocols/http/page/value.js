// One key of any size: its length and its first page.

import { element, failure, fill, find, get, remark, table } from "./dom.js";
import { bytes, encoded, readable, readableLines, several, span } from "./format.js";

/** @import { Column } from "./dom.js" */
/** @import { Bytes, Preview, Word } from "./types.d.ts" */

/** The rows of the first page, and the most that the node sends. */
const ROWS = 100;
const MOST_ROWS = 1000;
/** A longer address would not fit into the head of a request. */
const MOST_ADDRESS = 56 << 10;

/** For each type: the name of one row and of several, and the headings of its words. A text has none. @type {Record<string, {one: string, many: string, headings: string[]}>} */
const TYPES = {
  string: { one: "byte", many: "bytes", headings: [] },
  list: { one: "element", many: "elements", headings: ["element"] },
  set: { one: "member", many: "members", headings: ["member"] },
  hash: { one: "field", many: "fields", headings: ["field", "value"] },
  zset: { one: "member", many: "members", headings: ["member", "score"] },
  stream: { one: "entry", many: "entries", headings: ["id", "fields"] },
  "ReJSON-RL": { one: "byte", many: "bytes", headings: [] },
};

/** @param {string} type */
const isText = (type) => !TYPES[type].headings.length;

/** Counts the requests, so that a late answer does not replace a newer one. */
let requests = 0;

/** @param {Bytes} key @param {string} keyspace @param {number} [rows] */
export async function showValue(key, keyspace, rows = ROWS) {
  const request = ++requests;
  const title = element("b", "name", readable(key));
  try {
    const path = `keys/preview?keyspace=${keyspace}&count=${rows}&key=${encoded(key)}`;
    if (path.length > MOST_ADDRESS) throw new Error("This name is too long for a browser: use driftless cli");
    /** @type {Preview} */
    const found = await get(path);
    if (request !== requests) return;
    const rest = remainder(found);
    const more = Object.assign(element("button", "", "More"), { onclick: () => showValue(key, keyspace, MOST_ROWS) });
    // Equal texts may stand for different keys, so the button is always new.
    find("#value").replaceChildren(title, facts(found, keyspace), content(found), rest ? remark(rest) : "", rest && found.rows.length && rows < MOST_ROWS ? more : "");
  } catch (error) {
    if (request !== requests) return;
    fill("#value", title, failure(error));
  }
  // On a telephone the value is below the list of keys.
  find("#value").scrollIntoView({ block: "nearest" });
}

/** @param {Preview} found @param {string} keyspace */
function facts(found, keyspace) {
  const { one, many } = TYPES[found.type];
  const memory = found.memory_bytes === null ? [] : [`${bytes(found.memory_bytes)} of memory`];
  const expiry = found.ttl_ms === null ? "does not expire" : `expires in ${span(Math.ceil(found.ttl_ms / 1000))}`;
  const server = found.eventual ? "eventual, " : found.leader ? `led by ${found.leader}, ` : "";
  const size = [`${found.type} of ${several(found.length, one, many)}`, ...memory, expiry].join(" · ");
  return element("p", "lead", size, element("br", ""), `keyspace ${keyspace} · ${server}on ${found.replicas.join(", ")}`);
}

/** Says which part of a key is shown, unless that is all of it. @param {Preview} found */
function remainder({ type, length, rows }) {
  const { one, many } = TYPES[type];
  const shown = isText(type) ? length - rows[0][0].more_bytes : rows.length;
  if (shown >= length) return "";
  if (!shown && isText(type)) return "It is too large to show: use driftless cli.";
  if (!shown) return `Its ${many} are too large to show: use driftless cli.`;
  const which = { stream: "The newest ", set: "", hash: "" }[type] ?? "The first ";
  return `${which}${shown.toLocaleString("en")} of ${several(length, one, many)}.`;
}

/** @param {Preview} found */
function content({ type, length, rows }) {
  if (isText(type)) return element("pre", "", readableLines(indented(rows[0][0].start)));
  if (!rows.length) return length ? "" : remark("The stream has no entries.");
  const [first, second] = TYPES[type].headings;
  /** @type {Column<Word[]>[]} */
  const columns = [[first, ([word]) => shown(word), type === "stream" ? "" : "wraps"]];
  if (type === "stream") columns.push([second, ([, ...words]) => pairs(words), "wraps"]);
  else if (second) columns.push([second, ([, word]) => shown(word), type === "hash" ? "wraps" : ""]);
  return element("div", "table", table(columns, rows));
}

/** Indents compact JSON, if that changes none of its numbers or fields. @param {Bytes} text */
function indented(text) {
  if (typeof text !== "string") return text;
  try {
    const parsed = JSON.parse(text);
    const spread = JSON.stringify(parsed, null, 2);
    // Deep nesting would make the indentation much longer than the text.
    return JSON.stringify(parsed) === text && spread.length < 8 * text.length ? spread : text;
  } catch {
    return text;
  }
}

/** @param {Word} word */
function shown({ start, more_bytes: more }) {
  return element("span", "name", readable(start), more ? element("span", "faint", `… ${bytes(more)} more`) : "");
}

/** The fields and values of an entry. @param {Word[]} words */
const pairs = (words) => element("span", "", ...words.map((word, at) => element("span", at % 2 ? "" : "faint", at ? " " : "", shown(word))));
