// The largest prefixes and keys. A sample costs the cluster some work, so the page takes one when
// it opens, and more only on request.

import { bar, element, failure, fill, find, get, keyspaceChoice, remark, table } from "./dom.js";
import { bytes, clock, count, encoded, readable, roughly, several } from "./format.js";
import { showValue } from "./value.js";

/** @import { Bytes, Estimate, Largest } from "./types.d.ts" */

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
      this.sample();
    };
  }

  async sample() {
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
      if (!prefix) fill("#top-prefixes", failure(error));
    }
  }

  /** @param {Largest} found @param {Bytes} prefix @param {string} keyspace */
  #show(found, prefix, keyspace) {
    const [number, size] = found.exact ? [count, bytes] : [roughly(count), roughly(bytes)];
    const origin = `Keyspace ${keyspace} at ${clock(Date.now())}`;
    const method = found.exact ? `all ${several(found.sampled, "key")}` : `a sample of ${several(found.sampled, "key")}`;
    const totals = `${number(found.keys)} ${found.keys === 1 ? "key" : "keys"} with ${size(found.bytes)} in each copy`;
    const none = `${origin}: no such keys${found.exact ? "" : " in the sample"}.`;
    fill("#sampled", found.sampled ? `${origin}: ${totals}${found.exact ? "" : `, from ${method}`}.` : none);

    /** The node does not extrapolate from a few keys. @param {Estimate} row */
    const isBound = (row) => !found.exact && row.keys === row.sampled;
    /** @param {number} most */
    const prefixes = (most) => table([
      ["prefix", (row) => encoded(row.prefix) === encoded(prefix) ? element("span", "faint", "other keys") : this.#button(row.prefix), "wide"],
      ["keys", (row) => isBound(row) ? `≥ ${count(row.keys)}` : number(row.keys)],
      ["memory", (row) => isBound(row) ? `≥ ${bytes(row.bytes)}` : size(row.bytes)],
      ["share", (row) => bar(row.bytes / found.bytes), "text minor"],
    ], found.prefixes.slice(0, most));
    const keys = table([
      ["key", (row) => opener(row, keyspace), "wide"],
      ["type", (row) => row.type],
      ["memory", (row) => bytes(row.bytes)],
    ], found.largest.slice(0, 10));
    // Equal names may stand for different bytes, so the buttons are always new.
    find("#prefixes").replaceChildren(found.sampled ? prefixes(10) : "");
    find("#largest").replaceChildren(found.sampled ? keys : "");
    if (!prefix) find("#top-prefixes").replaceChildren(...found.sampled ? [prefixes(5), remark(`${origin}, from ${method}.`)] : [remark(none)]);
  }

  /** A button that samples the keys with a prefix. @param {Bytes} prefix */
  #button(prefix) {
    const button = element("button", "name", readable(prefix));
    button.onclick = () => {
      [this.#clicked, this.#prefix.value] = [prefix, readable(prefix)];
      location.hash = "memory";
      this.sample();
    };
    return button;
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
