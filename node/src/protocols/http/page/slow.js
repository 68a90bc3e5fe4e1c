// The newest entries in the slow logs of all nodes.

import { element, failure, fill, isShown, nodeLabel, remark, table } from "./dom.js";
import { clock, duration, readable } from "./format.js";
import { Report, without } from "./report.js";

/** @import { Column } from "./dom.js" */
/** @import { Bytes, SlowCommand, SlowCommands, State } from "./types.d.ts" */

const EVERY_MS = 2000;

/** @type {Column<SlowCommand>[]} */
const COLUMNS = [
  ["time", (entry) => clock(entry.at * 1000)],
  ["duration", (entry) => duration(entry.duration_us)],
  ["command", (entry) => element("span", "", element("span", "major faint", entry.node), element("span", "name", line(entry.words))), "wide"],
  ["client", (entry) => entry.client, "minor"],
  ["at", (entry) => nodeLabel(entry.node), "minor"],
];

export class SlowLog {
  /** @type {State | null} */
  #state = null;
  /** @type {Report<SlowCommands>} */
  #report = new Report("slow-log", EVERY_MS, (log) => this.#draw(log), (error) => fill("#slow-log", failure(error)));

  /** @param {State} state */
  show(state) {
    this.#state = state;
    this.refresh();
  }

  refresh() {
    if (isShown("commands")) this.#report.refresh();
  }

  /** @param {SlowCommands} log */
  #draw({ entries, missing }) {
    const parts = entries.length ? [table(COLUMNS, entries), remark("The newest entries of all nodes.")] : [remark("No node has logged a slow command.")];
    fill("#slow-log", ...parts, without(missing, this.#state));
  }
}

/** Whole values would fill the table. @param {Bytes[]} words */
function line(words) {
  const shortened = words.map((word) => readable(word).replace(/^(.{64}).+$/su, "$1…"));
  return shortened.join(" ").replace(/^(.{200}).+/su, "$1…");
}
