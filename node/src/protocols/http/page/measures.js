// Rates and percentiles from the counters that nodes report.

/** @import { Member, Room, Sample, State, Stats } from "./types.d.ts" */

export const SAMPLE_SECONDS = 10;

/** @param {number[]} numbers */
export const sum = (numbers) => numbers.reduce((all, number) => all + number, 0);

/** @param {number[]} histogram @param {number[]} other */
export const plus = (histogram, other) => other.map((calls, at) => calls + (histogram[at] ?? 0));

/** @param {number[]} now @param {number[]} before */
export const minus = (now, before) => now.map((calls, at) => Math.max(0, calls - (before[at] ?? 0)));

/**
 * A percentile in microseconds, interpolated within its bucket. Bucket `n` ends at `2 ** n`.
 * @param {number[]} histogram @param {number} share
 */
export function percentile(histogram, share) {
  const rank = Math.ceil(sum(histogram) * share);
  let below = 0;
  for (const [at, calls] of histogram.entries()) {
    if (calls && below + calls >= rank) {
      const low = at ? 2 ** (at - 1) : 0;
      return low + (2 ** at - low) * (rank - below) / (calls + 1);
    }
    below += calls;
  }
  return null;
}

/** The clients of a node, without open status pages. @param {Stats} stats */
export const clientsOf = (stats) => Math.max(0, stats.clients - (stats.page_clients ?? 0));

/** A node without a limit reports the largest number. @param {number} limit */
export const isLimit = (limit) => limit > 0 && limit <= Number.MAX_SAFE_INTEGER;

/** The used part of a limit. Keys may take only a part of the disk, so its nearer limit counts. */
export const fullness = {
  /** @param {Room} room */
  memory: (room) => room.memory_bytes / room.memory_limit,
  /** @param {Room} room */
  disk: (room) => Math.max(room.disk_bytes / room.disk_limit, room.data_bytes / room.data_limit),
};

/** The time between two messages of the node, which is about a second. */
export class Interval {
  /** @param {State} state @param {State | null} before */
  constructor(state, before) {
    this.state = state;
    this.seconds = before ? (state.at - before.at) / 1000 : 0;
    this.before = new Map(before?.nodes.map((node) => [node.node_id, node.stats]));
  }

  /**
   * The growth of a node's counter in a second, if both messages have the counter.
   * @param {Member} node @param {(stats: Stats) => number | undefined} counter
   */
  rate(node, counter) {
    const [now, before] = [node.stats, this.before.get(node.node_id)].map((stats) => stats ? counter(stats) : undefined);
    return now === undefined || before === undefined ? null : Math.max(0, now - before) / this.seconds;
  }

  /** @param {(stats: Stats) => number | undefined} counter */
  totalRate(counter) {
    return sum(this.state.nodes.map((node) => this.rate(node, counter) ?? 0));
  }

  /** The durations that a node has counted. @param {Member} node @param {keyof Stats["latency"]} kind */
  latency(node, kind) {
    const before = this.before.get(node.node_id);
    return node.stats && before ? minus(node.stats.latency[kind], before.latency[kind]) : [];
  }

  /**
   * The interval in the shape of a sample, for the tiles and the legends of the charts.
   * @returns {Sample | null}
   */
  sample() {
    if (!this.seconds) return null;
    const { at, nodes } = this.state;
    /** @param {"read" | "write"} kind */
    const latency = (kind) => nodes.map((node) => this.latency(node, kind)).filter((it) => it.length).reduce(plus, []);
    return {
      at,
      commands: SAMPLE_SECONDS * this.totalRate((stats) => stats.total_requests),
      errors: SAMPLE_SECONDS * this.totalRate((stats) => stats.errors),
      read: latency("read"),
      write: latency("write"),
      nodes: Object.fromEntries(nodes.flatMap((node) => node.stats?.room ? [[node.node_id, node.stats.room]] : [])),
    };
  }
}
