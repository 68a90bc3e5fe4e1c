// Lists keys by prefix, and shows the value of one.

import { element, failure, fill, find, get, remark, table, urlOf } from "./dom.js";
import { count, encoded, readable, several } from "./format.js";

/** @import { Bytes, State } from "./types.d.ts" */

export class KeyBrowser {
  /** The query for the next page. */
  #next = "";

  constructor() {
    find("#search").onsubmit = (event) => {
      event.preventDefault();
      fill("#found");
      this.#list(`keys?count=50&prefix=${encoded(/** @type {HTMLInputElement} */ (find("#prefix")).value)}`);
    };
    find("#more").onclick = () => this.#list(this.#next);
  }

  /** Shows the number of keys of each type. @param {State} state */
  show(state) {
    /** @type {Map<string, number>} */
    const types = new Map();
    for (const [type, keys] of state.nodes.flatMap((node) => Object.entries(node.stats?.keys_by_type ?? {}))) {
      if (keys) types.set(type, (types.get(type) ?? 0) + keys);
    }
    const counts = [...types].sort(([a, some], [b, more]) => more - some || a.localeCompare(b));
    fill("#types", counts.map(([type, keys]) => `${type}: ${count(keys)}`).join(" · "));
  }

  /** @param {string} query */
  async #list(query) {
    const found = find("#found");
    find("#more").hidden = true;
    this.#next = query;
    try {
      /** @type {{keys: Bytes[], cursor: string | null}} */
      const page = await get(query);
      // Another search has begun meanwhile.
      if (this.#next !== query) return;
      found.append(...page.keys.map((key) =>
        element("li", "", Object.assign(element("button", "name", readable(key)), { onclick: () => showValue(key) }))));
      if (!found.children.length) found.append(element("li", "faint", "No such key."));
      this.#next = `${query.split("&cursor=")[0]}&cursor=${page.cursor}`;
      find("#more").hidden = !page.cursor;
    } catch (error) {
      found.append(element("li", "", failure(error)));
    }
  }
}

/** @param {Bytes} key */
async function showValue(key) {
  const title = element("b", "name", readable(key));
  try {
    if (key === "." || key === "..") throw new Error("A browser cannot put this name into an address: use driftless cli");
    const [{ type = "string", value, ttl }, place] = await Promise.all([read(key), get(`nodes/${encoded(key)}`)]);
    const server = place.kind === "eventual" ? "eventual" : `led by ${place.node.node_id}`;
    const expiry = ttl ? `expires in ${Math.ceil(ttl)} s` : ttl === null ? "does not expire" : "binary";
    const content = type === "stream" ? stream(value) : element("pre", "", typeof value === "string" ? value : JSON.stringify(value, null, 2));
    fill("#value", title, element("p", "lead", `${type} · ${server}, on ${place.replicas.join(", ")} · ${expiry}`), content);
  } catch (error) {
    fill("#value", title, failure(error));
  }
}

/** The most bytes of a binary value that are shown. */
const SHOWN_BYTES = 4096;

/** A key as JSON. A binary value is escaped, and lacks its TTL. @param {Bytes} key @returns {Promise<any>} */
async function read(key) {
  const path = `get/${encoded(key)}`;
  try {
    return await get(path);
  } catch (error) {
    if (!(error instanceof Error && error.message.includes("octet-stream"))) throw error;
    const response = await fetch(urlOf(path), { headers: { accept: "application/octet-stream" } });
    if (!response.ok) throw error;
    const all = new Uint8Array(await response.arrayBuffer());
    const percent = [...all.subarray(0, SHOWN_BYTES)].map((byte) => `%${byte.toString(16).padStart(2, "0")}`).join("");
    return { value: readable({ percent }) + (all.length > SHOWN_BYTES ? "…" : "") };
  }
}

/** The entries of a stream, the newest first. @param {{id: string, fields: Bytes[]}[]} entries */
function stream(entries) {
  /** @param {Bytes[]} fields */
  const pairs = (fields) => fields.map((word, at) => element("span", at % 2 ? "" : "faint", at ? " " : "", readable(word)));
  if (!entries.length) return remark("The stream has no entries.");
  return element("div", "table", table([
    ["id", (entry) => entry.id],
    [`fields of ${several(entries.length, "entry", "entries")}`, (entry) => element("span", "", ...pairs(entry.fields)), "wide"],
  ], entries.toReversed()));
}
