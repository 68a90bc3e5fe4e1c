// Statistics by command.

import { bar, element, fill, find, remark, table } from "./dom.js";
import { commandName, count, duration } from "./format.js";
import { minus, percentile, plus, sum } from "./measures.js";

/** @import { Column } from "./dom.js" */
/** @import { CommandStats, State } from "./types.d.ts" */
/** @typedef {{at: number, nodes: NonNullable<State["commands"]>}} Reading */
/** @typedef {CommandStats & {name: string, p99: number | null}} Row */

/** Readings come every ten seconds, so this many span a minute. */
const READINGS = 7;
/** @type {CommandStats} */
const NONE = { calls: 0, total_us: 0, failed: 0, rejected: 0, latency: [] };

export class Commands {
  /** @type {Reading[]} */
  #readings = [];
  #period = /** @type {HTMLSelectElement} */ (find("#period"));

  constructor() {
    this.#period.onchange = () => this.#draw();
  }

  /** @param {State} state */
  show(state) {
    if (!state.commands) return;
    this.#readings = [...this.#readings, { at: state.at, nodes: state.commands }].slice(-READINGS);
    this.#draw();
  }

  #draw() {
    const [first, last] = [this.#readings[0], this.#readings.at(-1)];
    if (!last) return;
    const since = first === last ? null : first;
    const lately = new Period(last, since);
    const slowest = lately.rows.filter((row) => row.calls).sort((a, b) => (b.p99 ?? 0) - (a.p99 ?? 0));
    fill("#slowest", ...lately.table(slowest.slice(0, 5), ["command", "calls", "calls/s", "mean", "p99"]));
    const chosen = this.#period.value === "all" ? new Period(last, null) : lately;
    fill("#by-command", ...chosen.table(chosen.rows.toSorted((a, b) => b.total_us - a.total_us)));
  }
}

/** The commands of all nodes between two readings, or since the start. */
class Period {
  /** @param {Reading} last @param {Reading | null} first */
  constructor(last, first) {
    this.seconds = first ? (last.at - first.at) / 1000 : 0;
    /** @type {Map<string, CommandStats>} */
    const totals = new Map();
    for (const [node, commands] of Object.entries(last.nodes)) {
      // The counters of a node that the first reading lacks may be of any age.
      if (first && !first.nodes[node]) continue;
      for (const [name, now] of Object.entries(commands)) {
        totals.set(name, withGrowth(totals.get(name) ?? NONE, now, first?.nodes[node][name] ?? NONE));
      }
    }
    /** @type {Row[]} */
    this.rows = [...totals]
      .map(([name, stats]) => ({ name, ...stats, p99: percentile(stats.latency, 0.99) }))
      .filter((row) => row.calls || row.rejected);
  }

  /** @param {Row[]} rows @param {string[]} [only] The headings of the columns to show. */
  table(rows, only) {
    const period = this.seconds ? `in the last ${Math.round(this.seconds)} s` : "since the nodes started";
    if (!rows.length) return [remark(`No commands ${period}.`)];
    const time = sum(this.rows.map((row) => row.total_us));
    /** @type {Column<Row>[]} */
    const columns = [
      ["command", (row) => element("code", "", commandName(row.name))],
      this.seconds ? ["calls/s", (row) => count(row.calls / this.seconds)] : ["calls", (row) => count(row.calls)],
      ["mean", (row) => duration(row.calls ? row.total_us / row.calls : null)],
      ["p50", (row) => duration(percentile(row.latency, 0.5)), "minor"],
      ["p99", (row) => duration(row.p99)],
      ["share of time", (row) => bar(time && row.total_us / time), "text minor"],
    ];
    if (rows.some((row) => row.failed || row.rejected)) {
      columns.push(["errors", (row) => row.failed + row.rejected ? element("span", "bad", count(row.failed + row.rejected)) : ""]);
    }
    return [table(columns.filter(([name]) => only?.includes(name) ?? true), rows), remark(`All nodes, ${period}.`)];
  }
}

/**
 * Adds the growth of a node's counters. Counters that have fallen began again at 0.
 * @param {CommandStats} total @param {CommandStats} now @param {CommandStats} earlier
 * @returns {CommandStats}
 */
function withGrowth(total, now, earlier) {
  const before = now.calls < earlier.calls ? NONE : earlier;
  /** @param {"calls" | "total_us" | "failed" | "rejected"} field */
  const grown = (field) => total[field] + Math.max(0, now[field] - before[field]);
  const latency = plus(total.latency, minus(now.latency, before.latency));
  return { calls: grown("calls"), total_us: grown("total_us"), failed: grown("failed"), rejected: grown("rejected"), latency };
}
