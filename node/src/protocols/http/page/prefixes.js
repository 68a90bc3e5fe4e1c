// The largest prefixes: their table, and those of keyspace 0 in the overview.

import { bar, element, failure, fill, find, isShown, remark, table } from "./dom.js";
import { bytes, clock, count, encoded, readable, roughly, several } from "./format.js";
import { sum } from "./measures.js";
import { Report } from "./report.js";

/** @import { Bytes, Estimate, Largest, State } from "./types.d.ts" */

/** A sample costs the cluster some work. So it stays until it is old, or the data has changed by this share. */
const LEAST_AGE_MS = 5000;
const MOST_AGE_MS = 60e3;
const NOTABLE_CHANGE = 0.1;

export class TopPrefixes {
  /** @type {State | null} */
  #state = null;
  /** The state of the cluster when the shown sample was asked for. @type {State | null} */
  #sampled = null;
  /** @type {Report<Largest>} */
  #report = new Report("keys/largest", LEAST_AGE_MS, (found) => this.#draw(found), (error) => this.#explain(error));
  #open;

  /** @param {(prefix: Bytes) => void} open Looks inside a prefix. */
  constructor(open) {
    this.#open = open;
  }

  /** @param {State} state */
  show(state) {
    this.#state = state;
    this.refresh();
  }

  refresh() {
    if (!this.#state || !isShown("overview") || !this.#report.isDue()) return;
    if (this.#sampled && !isOutdated(this.#sampled, this.#state)) return;
    this.#sampled = this.#state;
    this.#report.refresh();
  }

  /** @param {Largest} found */
  #draw(found) {
    const parts = found.sampled ? [prefixTable(found, "", 5, this.#open), remark(`${origin("0")}, from ${method(found)}.`)] : [remark(nothing(found, "0"))];
    // Equal names may stand for different bytes, so the buttons are always new.
    find("#top-prefixes").replaceChildren(...parts);
  }

  /** @param {unknown} error */
  #explain(error) {
    this.#sampled = null;
    fill("#top-prefixes", failure(error));
  }
}

/** @param {State} then @param {State} now */
function isOutdated(then, now) {
  /** @param {"keys" | "memory_bytes"} field */
  const hasChanged = (field) => {
    const [before, after] = [then, now].map(({ nodes }) => sum(nodes.map(({ stats }) => stats?.[field] ?? 0)));
    return Math.abs(after - before) > NOTABLE_CHANGE * before;
  };
  return now.at - then.at > MOST_AGE_MS || hasChanged("keys") || hasChanged("memory_bytes");
}

/** How a sample shows numbers and sizes. @param {Largest} found */
export const unitsOf = (found) => found.exact ? [count, bytes] : [roughly(count), roughly(bytes)];

/** @param {string} keyspace */
export const origin = (keyspace) => `Keyspace ${keyspace} at ${clock(Date.now())}`;

/** @param {Largest} found */
export const method = (found) => `${found.exact ? "all" : "a sample of"} ${several(found.sampled, "key")}`;

/** Describes an empty sample. @param {Largest} found @param {string} keyspace */
export const nothing = (found, keyspace) => `${origin(keyspace)}: no such keys${found.exact ? "" : " in the sample"}.`;

/** The largest prefixes within `outer`. @param {Largest} found @param {Bytes} outer @param {number} most @param {(prefix: Bytes) => void} open */
export function prefixTable(found, outer, most, open) {
  const [number, size] = unitsOf(found);
  /** The node does not extrapolate from a few keys. @param {Estimate} row */
  const isBound = (row) => !found.exact && row.keys === row.sampled;
  /** @param {Bytes} prefix */
  const button = (prefix) => Object.assign(element("button", "name", readable(prefix)), { onclick: () => open(prefix) });
  return table([
    ["prefix", (row) => encoded(row.prefix) === encoded(outer) ? element("span", "faint", "other keys") : button(row.prefix), "wide"],
    ["keys", (row) => isBound(row) ? `≥ ${count(row.keys)}` : number(row.keys)],
    ["memory", (row) => isBound(row) ? `≥ ${bytes(row.bytes)}` : size(row.bytes)],
    ["share", (row) => bar(row.bytes / found.bytes), "text minor"],
  ], found.prefixes.slice(0, most));
}
