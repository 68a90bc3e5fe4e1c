// Lists the keys of a keyspace, by prefix or by pattern.

import { element, failure, fill, find, get, isShown, keyspaceChoice } from "./dom.js";
import { atLeast, count, encoded, readable, several } from "./format.js";
import { servesAll } from "./health.js";
import { patternsFor } from "./patterns.js";
import { showValue } from "./value.js";

/** @import { Bytes, State } from "./types.d.ts" */

const PAGE = 50;

/**
 * @typedef {object} Search
 * @property {string} text
 * @property {string} keyspace
 * @property {{pattern: string, cursor: string}[]} scans Those that are unfinished, which take turns.
 * @property {Set<string>} found The encoded names, since several scans may find one.
 */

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
    if (isShown("keys") && !this.#search?.found.size) this.#begin();
  }

  /** Shows the number of keys of each type. @param {State} state */
  show(state) {
    /** @type {Map<string, number>} */
    const types = new Map();
    for (const [type, keys] of state.nodes.flatMap((node) => Object.entries(node.stats?.keys_by_type ?? {}))) {
      if (keys) types.set(type, (types.get(type) ?? 0) + keys);
    }
    const counts = [...types].sort(([a, some], [b, more]) => more - some || a.localeCompare(b));
    const number = servesAll(state) ? count : atLeast(count);
    fill("#types", counts.map(([type, keys]) => `${type}: ${number(keys)}`).join(" · "));
  }

  #begin() {
    const text = this.#pattern.value;
    const scans = patternsFor(text).map((pattern) => ({ pattern, cursor: "0" }));
    this.#search = { text, keyspace: this.#keyspace.value, scans, found: new Set() };
    fill("#found");
    this.#extend(this.#search);
  }

  /** Adds a page of keys. A rare pattern takes many requests, which end if the user leaves the tab. @param {Search} search */
  async #extend(search) {
    const { keyspace, scans, found } = search;
    const wanted = found.size + PAGE;
    find("#more").hidden = true;
    fill("#searched", "Searching…");
    try {
      while (scans.length && found.size < wanted && isShown("keys")) {
        const [{ pattern, cursor }] = scans;
        /** @type {{keys: Bytes[], cursor: string | null}} */
        const page = await get(`keys?count=${PAGE}&keyspace=${keyspace}&cursor=${cursor}&pattern=${pattern}`);
        if (search !== this.#search) return;
        for (const key of page.keys) {
          if (!found.has(encoded(key))) find("#found").append(item(key, keyspace));
          found.add(encoded(key));
        }
        scans.shift();
        if (page.cursor) scans.push({ pattern, cursor: page.cursor });
      }
      fill("#searched", outcome(search));
    } catch (error) {
      if (search !== this.#search) return;
      fill("#searched", ...failure(error).childNodes);
    }
    find("#more").hidden = !scans.length || !found.size;
  }
}

/** @param {Bytes} key @param {string} keyspace */
function item(key, keyspace) {
  const button = element("button", "name", readable(key));
  button.onclick = () => showValue(key, keyspace);
  return element("li", "", button);
}

/** @param {Search} search */
function outcome({ text, scans, found }) {
  if (scans.length) return `${several(found.size, "key")} so far, in no order.`;
  if (found.size) return `${several(found.size, "key")}.`;
  return ["", "*"].includes(text) ? "This keyspace has no keys." : `No key matches ${readable(text)}`;
}
