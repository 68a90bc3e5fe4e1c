// The largest prefixes and keys. A sample costs the cluster some work, so the page takes one when
// their tab opens, and more only on request.

import { element, failure, fill, find, get, isShown, keyspaceChoice, table } from "./dom.js";
import { bytes, encoded, readable } from "./format.js";
import { method, nothing, origin, prefixTable, unitsOf } from "./prefixes.js";
import { showValue } from "./value.js";

/** @import { Bytes, Largest } from "./types.d.ts" */

/** The node cuts longer names. */
const SHOWN_BYTES = 256;

export class LargestKeys {
  #prefix = /** @type {HTMLInputElement} */ (find("#sample [name=prefix]"));
  #keyspace = keyspaceChoice("#sample [name=keyspace]");
  #count = /** @type {HTMLSelectElement} */ (find("#sample [name=count]"));
  /** The bytes of a clicked prefix, which the field can only describe. @type {Bytes | null} */
  #clicked = null;
  /** Counts the requests, so that a late answer does not replace a newer one. */
  #requests = 0;

  constructor() {
    this.#prefix.oninput = () => { this.#clicked = null; };
    find("#sample").onsubmit = (event) => {
      event.preventDefault();
      this.#sample();
    };
  }

  refresh() {
    if (isShown("memory")) this.#sample();
  }

  /** Samples the keys with a prefix, and opens the tab for that. @param {Bytes} prefix @param {string} keyspace */
  open(prefix, keyspace) {
    this.#clicked = prefix;
    this.#prefix.value = readable(prefix);
    this.#keyspace.value = keyspace;
    this.refresh();
    location.hash = "memory";
  }

  async #sample() {
    const [request, prefix, keyspace] = [++this.#requests, this.#clicked ?? this.#prefix.value, this.#keyspace.value];
    fill("#sampled", "Sampling…");
    try {
      const found = await get(`keys/largest?keyspace=${keyspace}&count=${this.#count.value}&prefix=${encoded(prefix)}`);
      if (request === this.#requests) this.#show(found, prefix, keyspace);
    } catch (error) {
      if (request !== this.#requests) return;
      fill("#sampled", ...failure(error).childNodes);
      fill("#prefixes");
      fill("#largest");
    }
  }

  /** @param {Largest} found @param {Bytes} prefix @param {string} keyspace */
  #show(found, prefix, keyspace) {
    const [number, size] = unitsOf(found);
    const totals = `${number(found.keys)} ${found.keys === 1 ? "key" : "keys"} with ${size(found.bytes)} in each copy`;
    fill("#sampled", found.sampled ? `${origin(keyspace)}: ${totals}${found.exact ? "" : `, from ${method(found)}`}.` : nothing(found, keyspace));
    const prefixes = prefixTable(found, prefix, 10, (inner) => this.open(inner, keyspace));
    const keys = table([
      ["key", (row) => opener(row, keyspace), "wide"],
      ["type", (row) => row.type],
      ["memory", (row) => bytes(row.bytes)],
    ], found.largest.slice(0, 10));
    // Equal names may stand for different bytes, so the buttons are always new.
    find("#prefixes").replaceChildren(found.sampled ? prefixes : "");
    find("#largest").replaceChildren(found.sampled ? keys : "");
  }
}

/** A button that opens a key, unless its name is too long for that. @param {Largest["largest"][0]} row @param {string} keyspace */
function opener({ key, key_length: length, whole_key: whole }, keyspace) {
  const isCut = length > SHOWN_BYTES;
  if (isCut && !whole) return element("span", "name", readable(key), "…");
  const button = element("button", "name", readable(key), isCut ? "…" : "");
  button.onclick = () => {
    location.hash = "keys";
    showValue(whole ?? key, keyspace);
  };
  return button;
}
