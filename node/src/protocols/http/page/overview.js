// The tiles of the overview, and the nodes that are nearest to trouble.

import { hitRate } from "./cache.js";
import { element, fill, find } from "./dom.js";
import { UNKNOWN, ago, atLeast, bytes, count, duration, percent } from "./format.js";
import { servesAll } from "./health.js";
import { SAMPLE_SECONDS, clientsOf, fullness, isLimit, percentile, sum } from "./measures.js";

/** @import { Interval } from "./measures.js" */
/** @import { Sample, State } from "./types.d.ts" */

/** @param {Interval} interval @param {Sample | null} present */
export function showOverview(interval, present) {
  tile("commands", present && count(present.commands / SAMPLE_SECONDS));
  tile("errors", present && count(present.errors / SAMPLE_SECONDS));
  find("[data-number=errors] b").className = present?.errors ? "bad" : "";
  tile("reads", present && duration(percentile(present.read, 0.99)));
  tile("writes", present && duration(percentile(present.write, 0.99)));
  showCacheTiles(interval);
  tile("clients", count(sum(interval.state.nodes.map(({ stats }) => stats ? clientsOf(stats) : 0))));
  showKeys(interval.state);
  showBackup(interval.state);
  showSlowestDisk(interval);
  showFullest(interval.state);
}

/** @param {string} name @param {string | null} text */
const tile = (name, text) => fill(`[data-number=${name}] b`, text ?? UNKNOWN);

/** @param {Interval} interval */
function showCacheTiles(interval) {
  const isDenied = interval.state.sees_info === false;
  const isKnown = !isDenied && interval.seconds > 0;
  /** @param {"hits" | "misses" | "evicted"} field */
  const rate = (field) => interval.totalRate((stats) => stats[field]);
  tile("hits", isKnown ? hitRate(rate("hits"), rate("misses")) : null);
  tile("evictions", isKnown ? count(rate("evicted")) : null);
  fill("[data-number=hits] span", isDenied ? "hit rate needs +info" : "hit rate");
  fill("[data-number=evictions] span", isDenied ? "evictions need +info" : "evictions/s");
}

/** Nobody counts the keys of a partition that is not served. @param {State} state */
function showKeys(state) {
  const keys = sum(state.nodes.map((node) => node.stats?.keys ?? 0));
  tile("keys", servesAll(state) ? count(keys) : atLeast(count)(keys));
}

/** The newest backup of any node, or the first error. @param {State} state */
function showBackup(state) {
  const backups = state.nodes.flatMap(({ node_id: node, stats }) => stats?.backup ? [{ node, ...stats.backup }] : []);
  const [newest] = backups.flatMap((it) => it.age_seconds === null ? [] : [{ ...it, age: it.age_seconds }]).sort((a, b) => a.age - b.age);
  const failed = backups.find((backup) => backup.error);
  let note = newest ? `last backup, ${bytes(newest.last_bytes)} at ${newest.node}` : "last backup";
  if (!backups.length) note = "backups";
  if (backups.some((backup) => backup.in_progress)) note = "last backup; the next one is being written";
  if (failed) note = `backup failed at ${failed.node}: ${failed.error}`;
  tile("backup", newest ? ago(newest.age) : backups.length ? "none yet" : "off");
  fill("[data-number=backup] span", note);
  find("[data-number=backup] span").className = failed ? "bad" : "";
}

/** @param {Interval} interval */
function showSlowestDisk(interval) {
  const syncs = interval.state.nodes.map((node) => ({ node: node.node_id, p99: percentile(interval.latency(node, "fsync"), 0.99) ?? 0 }));
  const [slowest] = syncs.sort((a, b) => b.p99 - a.p99);
  fill("#slow-disk", slowest?.p99 ? `Slowest disk: ${slowest.node}, with a sync p99 of ${duration(slowest.p99)}` : "No disk sync in the last second");
}

/** @param {State} state */
function showFullest(state) {
  const rooms = state.nodes.flatMap(({ node_id: node, stats }) => stats?.room ? [{ node, ...stats.room }] : []);
  const [fullest] = rooms.filter((room) => isLimit(room.memory_limit)).sort((a, b) => fullness.memory(b) - fullness.memory(a));
  if (!fullest) return fill("#fullest", "No node has a memory limit");
  const share = fullness.memory(fullest);
  const text = `Fullest node: ${fullest.node}, with ${percent(share)} of ${bytes(fullest.memory_limit)}`;
  fill("#fullest", element("span", fullest.full === "memory" ? "bad" : share >= 0.9 ? "warn" : "", text));
}
