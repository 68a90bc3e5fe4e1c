// Hits, misses and evictions. They are figures of INFO, so they need its permission.

import { fill, memberLabel, remark, table } from "./dom.js";
import { count } from "./format.js";

/** @import { Interval } from "./measures.js" */
/** @import { Member, Stats } from "./types.d.ts" */

/** Only a rate without any miss shows as 100%. @param {number | null | undefined} hits @param {number | null | undefined} misses */
export function hitRate(hits, misses) {
  const reads = (hits ?? 0) + (misses ?? 0);
  return reads ? `${Math.floor(1000 * (hits ?? 0) / reads + 1e-9) / 10}%` : null;
}

/** @param {Interval} interval */
export function showCache(interval) {
  const { nodes, sees_info: isAllowed } = interval.state;
  if (isAllowed === false) return fill("#cache", remark("This needs the permission +info."));
  /** @param {Member} node @param {keyof Stats & ("hits" | "misses" | "evicted" | "expired")} field */
  const rate = (node, field) => interval.rate(node, (stats) => stats[field]);
  /** @param {number | null | undefined} number */
  const known = (number) => number === null || number === undefined ? null : count(number);
  fill("#cache", table([
    ["node", memberLabel],
    ["hits/s", (node) => known(rate(node, "hits")), "minor"],
    ["misses/s", (node) => known(rate(node, "misses")), "minor"],
    ["hit rate", (node) => hitRate(rate(node, "hits"), rate(node, "misses"))],
    ["since start", ({ stats }) => hitRate(stats?.hits, stats?.misses)],
    ["evicted/s", (node) => known(rate(node, "evicted")), "minor"],
    ["evicted", ({ stats }) => known(stats?.evicted)],
    ["expired/s", (node) => known(rate(node, "expired")), "minor"],
    ["expired", ({ stats }) => known(stats?.expired), "minor"],
  ], nodes, (node) => node.status));
}
