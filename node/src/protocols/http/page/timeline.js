// The last hour of the cluster, and the charts that show it.

import { Chart } from "./chart.js";
import { memberColour } from "./dom.js";
import { bytes, count, duration } from "./format.js";
import { SAMPLE_SECONDS, percentile } from "./measures.js";

/** @import { Line } from "./chart.js" */
/** @import { Footprint, Sample, State } from "./types.d.ts" */

const HOUR = 3600e3;

/** The next round number whose half is round too. @param {number} most */
function roundUp(most) {
  const step = 10 ** Math.floor(Math.log10(Math.max(most, 2)));
  return step * ([2, 4, 6, 8].find((factor) => factor * step >= most) ?? 10);
}

const COUNT = { text: count, top: roundUp };
const DURATION = { text: duration, top: roundUp };
const BYTES = { text: bytes, top: (/** @type {number} */ most) => 2 ** Math.ceil(Math.log2(Math.max(most * 1.05, 1024))) };

/** @type {Line[]} */
const TRAFFIC = [
  { name: "commands/s", colour: "var(--accent)", of: (sample) => sample.commands / SAMPLE_SECONDS },
  { name: "errors/s", colour: "var(--bad)", of: (sample) => sample.errors / SAMPLE_SECONDS },
];
/** @type {Line[]} */
const P99 = [
  { name: "reads p99", colour: "var(--accent)", of: (sample) => percentile(sample.read, 0.99) },
  { name: "writes p99", colour: "var(--second)", of: (sample) => percentile(sample.write, 0.99) },
];
/** @type {Line[]} */
const MEDIANS = [
  { name: "reads p50", colour: "var(--accent)", of: (sample) => percentile(sample.read, 0.5), dashed: true },
  { name: "writes p50", colour: "var(--second)", of: (sample) => percentile(sample.write, 0.5), dashed: true },
];

/** @param {keyof Footprint} field @returns {(state: State) => Line[]} */
const eachNode = (field) => (state) => state.nodes.map((node) =>
  ({ name: node.node_id, colour: memberColour(node), of: (sample) => sample.nodes[node.node_id]?.[field] ?? null }));

export class Timeline {
  /** @type {Map<number, Sample>} */
  #samples = new Map();
  /** @type {[Chart, (state: State) => Line[]][]} */
  #charts = [
    [new Chart("#latency", DURATION), () => P99],
    [new Chart("#percentiles", DURATION), () => [...P99, ...MEDIANS]],
    [new Chart("#traffic", COUNT), () => TRAFFIC],
    [new Chart("#memory-brief", BYTES), eachNode("memory_bytes")],
    [new Chart("#memory-chart", BYTES), eachNode("memory_bytes")],
    [new Chart("#disk-chart", BYTES), eachNode("disk_bytes")],
  ];

  /** @param {State} state @param {Sample | null} present */
  show(state, present) {
    // After a reconnection the history comes again, without the part of a node that has restarted.
    for (const sample of state.history) if (!this.#samples.has(sample.at)) this.#samples.set(sample.at, sample);
    for (const at of this.#samples.keys()) if (at <= state.at - HOUR) this.#samples.delete(at);
    const samples = [...this.#samples.values()].sort((a, b) => a.at - b.at);
    for (const [chart, linesOf] of this.#charts) chart.show(linesOf(state), samples, present, state.at);
  }
}
