// Lists the keys of a keyspace by prefix.

import { element, failure, fill, find, get, keyspaceChoice } from "./dom.js";
import { count, encoded, readable } from "./format.js";
import { showValue } from "./value.js";

/** @import { Bytes, State } from "./types.d.ts" */

export class KeyBrowser {
  /** The query for the next page. */
  #next = "";
  #keyspace = keyspaceChoice("#search select");
  /** The keyspace of the listed keys. */
  #listed = "0";

  constructor() {
    find("#search").onsubmit = (event) => {
      event.preventDefault();
      fill("#found");
      this.#listed = this.#keyspace.value;
      this.#list(`keys?count=50&keyspace=${this.#listed}&prefix=${encoded(/** @type {HTMLInputElement} */ (find("#prefix")).value)}`);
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
        element("li", "", Object.assign(element("button", "name", readable(key)), { onclick: () => showValue(key, this.#listed) }))));
      if (!found.children.length) found.append(element("li", "faint", "No such key."));
      this.#next = `${query.split("&cursor=")[0]}&cursor=${page.cursor}`;
      find("#more").hidden = !page.cursor;
    } catch (error) {
      found.append(element("li", "", failure(error)));
    }
  }
}
