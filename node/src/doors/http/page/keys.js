// Lists the keys of a keyspace, by prefix or by pattern.

import { element, failure, fill, find, get, isShown, keyspaceChoice } from "./dom.js";
import { count, encoded, readable, several } from "./format.js";
import { showValue } from "./value.js";

/** @import { Bytes, State } from "./types.d.ts" */

const PAGE = 50;
/** The characters that have a meaning in a pattern of SCAN. */
const SPECIAL = /[*?[\\]/;

/** @typedef {{pattern: string, keyspace: string, cursor: string | null, found: number}} Search */

export class KeyBrowser {
  #pattern = /** @type {HTMLInputElement} */ (find("#pattern"));
  #keyspace = keyspaceChoice("#search select");
  /** The search that the list shows. @type {Search | null} */
  #search = null;

  constructor() {
    find("#search").onsubmit = (event) => {
      event.preventDefault();
      this.#begin();
    };
    this.#keyspace.onchange = () => this.#begin();
    find("#more").onclick = () => this.#search && this.#extend(this.#search);
  }

  /** Lists the first page when the tab opens, unless it shows keys already. */
  refresh() {
    if (isShown("keys") && !this.#search?.found) this.#begin();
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

  #begin() {
    const text = this.#pattern.value;
    const pattern = SPECIAL.test(text) ? text : `${text}*`;
    this.#search = { pattern, keyspace: this.#keyspace.value, cursor: "0", found: 0 };
    fill("#found");
    this.#extend(this.#search);
  }

  /** Adds a page of keys. A rare pattern takes many requests, which end if the user leaves the tab. @param {Search} search */
  async #extend(search) {
    const wanted = search.found + PAGE;
    find("#more").hidden = true;
    fill("#searched", "Searching…");
    try {
      while (search.cursor && search.found < wanted && isShown("keys")) {
        /** @type {{keys: Bytes[], cursor: string | null}} */
        const page = await get(`keys?count=${PAGE}&keyspace=${search.keyspace}&cursor=${search.cursor}&pattern=${encoded(search.pattern)}`);
        if (search !== this.#search) return;
        find("#found").append(...page.keys.map((key) => item(key, search.keyspace)));
        search.cursor = page.cursor;
        search.found += page.keys.length;
      }
      fill("#searched", outcome(search));
    } catch (error) {
      if (search !== this.#search) return;
      fill("#searched", ...failure(error).childNodes);
    }
    find("#more").hidden = !search.cursor || !search.found;
  }
}

/** @param {Bytes} key @param {string} keyspace */
function item(key, keyspace) {
  const button = element("button", "name", readable(key));
  button.onclick = () => showValue(key, keyspace);
  return element("li", "", button);
}

/** @param {Search} search */
function outcome({ pattern, cursor, found }) {
  if (cursor) return `${several(found, "key")} so far, in no order.`;
  if (found) return `${several(found, "key")}.`;
  return pattern === "*" ? "This keyspace has no keys." : `No key matches ${readable(pattern)}`;
}
