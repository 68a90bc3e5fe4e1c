// The ring of partitions, the changes of their leaders, and the busiest of them.

import { colourOf, fill, log, nodeLabel, remark, shape, table, withSwatch } from "./dom.js";
import { count, percent, several } from "./format.js";
import { sum } from "./measures.js";

/** @import { Interval } from "./measures.js" */
/** @import { Placement, State } from "./types.d.ts" */

export class Partitions {
  /** The last known leader of each partition. @type {Map<number, string>} */
  #leaders = new Map();

  /** @param {Interval} interval */
  show(interval) {
    showRing(interval.state);
    showBusiest(interval);
    this.#logChanges(interval.state);
  }

  /** @param {State} state */
  #logChanges({ partitions, at }) {
    /** @type {string[]} */
    const changes = [];
    for (const { partition, leader } of partitions) {
      if (!leader) continue;
      const before = this.#leaders.get(partition) ?? leader;
      if (before !== leader) changes.push(`${before} → ${leader}`);
      this.#leaders.set(partition, leader);
    }
    for (const [change, times] of tally(changes)) log("#changes", at, `${change}: ${several(times, "partition")}`);
  }
}

/** How often each text occurs. @param {string[]} texts */
function tally(texts) {
  /** @type {Map<string, number>} */
  const times = new Map();
  for (const text of texts) times.set(text, (times.get(text) ?? 0) + 1);
  return [...times].sort(([a], [b]) => a.localeCompare(b, "en", { numeric: true }));
}

/** The outer ring has the consensus partitions, and the inner one the eventual partitions. @param {State} state */
function showRing({ partitions, eventual_layout: layout }) {
  const eventual = layout?.partitions ?? [];
  const colour = (/** @type {string | null} */ leader) => leader ? colourOf(leader) : "var(--bad)";
  const outer = partitions.map((it, at) =>
    arc(it, at / partitions.length, 1 / partitions.length, [90, 24], colour(it.leader), it.leader ? `led by ${it.leader}` : "without a leader"));
  const inner = eventual.map((it, at) => arc(it, at / eventual.length, 1 / eventual.length, [70, 7], "var(--faint)", "eventual"));
  const moving = [...partitions, ...eventual].filter((it) => it.moving_to).length;
  const noun = layout ? "consensus" : partitions.length === 1 ? "partition" : "partitions";
  const lines = [noun, layout ? `and ${eventual.length} eventual` : "", moving ? `${moving} moving` : ""].filter(Boolean);
  /** @param {number} y @param {number} size @param {string} text */
  const label = (y, size, text) => shape("text", { y, "text-anchor": "middle", "font-size": size, fill: "var(--ink)" }, text);
  fill("#ring svg", ...outer, ...inner, label(-4, 28, String(partitions.length)), ...lines.map((text, at) => label(14 + at * 15, 12, text)));
  fill("#leaders", ...tally(partitions.map((it) => it.leader ?? "")).map(([leader, led]) =>
    withSwatch(colour(leader), leader ? `${leader} leads ${led}` : `${led} without a leader`)));
}

/**
 * A piece of a ring. `start` and `length` are parts of a full turn.
 * @param {Placement} placement @param {number} start @param {number} length
 * @param {[radius: number, width: number]} band @param {string} colour @param {string} role
 */
function arc({ partition, replicas, moving_to: target }, start, length, [radius, width], colour, role) {
  const gap = length < 1 && length > 0.005 ? 0.003 : 0;
  const title = `partition ${partition}: ${role}, on ${replicas.join(", ")}${target ? `, moving to ${target.join(", ")}` : ""}`;
  return shape("circle", {
    r: radius, fill: "none", stroke: colour, "stroke-width": width, "stroke-opacity": target ? 0.55 : 1,
    pathLength: 1, "stroke-dasharray": `${length - gap} 1`, transform: `rotate(${start * 360 - 90})`,
  }, shape("title", {}, title));
}

/** The partitions whose leaders took the most commands. @param {Interval} interval */
function showBusiest(interval) {
  const led = interval.state.nodes.flatMap((node) => {
    const before = new Map(interval.before.get(node.node_id)?.leads.map((it) => [it.partition, it.commands]));
    return (node.stats?.leads ?? []).map(({ partition, keys = 0, commands = 0 }) =>
      ({ partition, keys, leader: node.node_id, taken: commands - (before.get(partition) ?? commands) }));
  });
  const busy = led.filter((it) => it.taken > 0).sort((a, b) => b.taken - a.taken);
  if (!busy.length) return fill("#busiest", remark("No partition took a command in the last second."));
  const all = sum(busy.map((it) => it.taken));
  const [across, waits] = [interval.totalRate((it) => it.cross_partition_transactions), interval.totalRate((it) => it.lock_waits)];
  fill("#busiest", table([
    ["id", (it) => String(it.partition)],
    ["leader", (it) => nodeLabel(it.leader), "text"],
    ["commands/s", (it) => count(it.taken / interval.seconds)],
    ["share", (it) => percent(it.taken / all)],
    ["keys", (it) => count(it.keys)],
  ], busy.slice(0, 8)), across || waits ? remark(`Transactions across partitions: ${count(across)}/s. Lock waits: ${count(waits)}/s.`) : "");
}
