// Lists keys by prefix, and shows the value of one.

import { element, failure, fill, find, get, remark, table } from "./dom.js";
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
    const [{ type = "string", value, ttl }, place] = await Promise.all([get(`get/${encoded(key)}`), get(`nodes/${encoded(key)}`)]);
    const server = place.kind === "eventual" ? "eventual" : `led by ${place.node.node_id}`;
    const expiry = ttl ? `expires in ${Math.ceil(ttl)} s` : "does not expire";
    const content = type === "stream" ? stream(value) : element("pre", "", typeof value === "string" ? value : JSON.stringify(value, null, 2));
    fill("#value", title, element("p", "lead", `${type} · ${server}, on ${place.replicas.join(", ")} · ${expiry}`), content);
  } catch (error) {
    fill("#value", title, failure(error));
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
