// The tables with a row or a column for each node.

import { bar, element, fill, find, memberLabel, remark, table } from "./dom.js";
import { address, bytes, count, duration, percent, several } from "./format.js";
import { clientsOf, fullness, isLimit, percentile, sum } from "./measures.js";

/** @import { Column, Content } from "./dom.js" */
/** @import { Interval } from "./measures.js" */
/** @import { Eventual, Member, Room, State, Stats } from "./types.d.ts" */

/** @param {Interval} interval */
export function showNodes(interval) {
  const { state } = interval;
  /** @param {(stats: Stats) => number | undefined} counter @param {(rate: number) => string} text */
  const rate = (counter, text) => (/** @type {Member} */ node) => known(interval.rate(node, counter), text);
  fill("#nodes", table([
    ["node", memberLabel],
    ["state", (node) => element("span", node.status, node.status), "text"],
    ["address", (node) => address(node.host, node.ports.redis), "text address"],
    ["version", ({ stats }) => stats?.version],
    ["CPU", rate((stats) => stats.cpu_ms, (ms) => percent(ms / 1000))],
    ["commands/s", rate((stats) => stats.total_requests, count)],
    ["clients", ({ stats }) => stats && count(clientsOf(stats))],
    ["leads", ({ stats }) => stats && `${stats.partitions_led} of ${stats.partitions_held}`],
    ["keys held", ({ stats }) => known(stats?.keys_held, count)],
    ["replicas", ({ replicas }) => replicas && element("span", replicas === "caught up" ? "" : "warn", replicas), "text"],
    ["lag", (node) => known(lagOf(node, state), count)],
    ["sync p99", (node) => duration(percentile(interval.latency(node, "fsync"), 0.99))],
    ["log", ({ stats }) => known(stats?.log_bytes, bytes)],
    ["memory", ({ stats }) => stats?.room && gauge(stats.room, "memory"), "gauge"],
    ["disk", ({ stats }) => stats?.room && gauge(stats.room, "disk"), "gauge"],
  ], state.nodes, (node) => node.status));
  showHolders(state);
  showEventual(state);
}

/** @param {number | null | undefined} value @param {(value: number) => Content} text */
const known = (value, text) => value === null || value === undefined ? null : text(value);

/** The entries that a node lacks, according to the leaders of its partitions. @param {Member} node @param {State} state */
function lagOf({ node_id: name, stats }, state) {
  if (!stats) return null;
  const reports = state.nodes.flatMap((leader) => leader.stats?.followers_behind?.[name] ?? []);
  const leadsAll = stats.partitions_led > 0 && stats.partitions_led === stats.partitions_held;
  return reports.length || leadsAll ? sum(reports) : null;
}

/** @param {number} share */
const moodOf = (share) => share >= 0.9 ? "bad" : share >= 0.75 ? "warn" : "";

/** A narrow column may break between them, but not within one. @param {string} first @param {string} second */
const phrases = (first, second) => [element("span", "phrase", first), " ", element("span", "phrase", second)];

/** @param {Room} room @param {"memory" | "disk"} resource */
function gauge(room, resource) {
  const [used, limit] = [room[`${resource}_bytes`], room[`${resource}_limit`]];
  if (!isLimit(limit)) return element("div", "", ...phrases(`${bytes(used)},`, "no limit"));
  const isFull = room.full === resource;
  const share = isFull ? 1 : fullness[resource](room);
  const box = element("div", isFull ? "bad" : "", ...phrases(`${isFull ? "full: " : ""}${bytes(used)}`, `of ${bytes(limit)}`), bar(share, moodOf(share)));
  if (resource === "disk") box.title = `keys take ${bytes(room.data_bytes)} of ${bytes(room.data_limit)}`;
  return box;
}

/** Holders that hold next to nothing get no row. @param {State} state */
function showHolders(state) {
  const nodes = state.nodes.flatMap(({ node_id: name, stats }) => stats?.room?.holders ? [{ name, holders: stats.room.holders }] : []);
  const names = Object.keys(nodes[0]?.holders ?? {});
  const most = (/** @type {string} */ name) => Math.max(...nodes.map((node) => node.holders[name]?.bytes ?? 0));
  const [large, small] = [names.filter((name) => most(name) >= 1024), names.filter((name) => most(name) < 1024)];
  /** @type {Column<string>[]} */
  const columns = nodes.map(({ name, holders }) => [name, (holder) => {
    const { bytes: held, share } = holders[holder] ?? {};
    return isLimit(share) ? element("div", "", bytes(held), element("span", "faint minor", ` of ${bytes(share)}`), bar(held / share, moodOf(held / share))) : known(held, bytes);
  }]);
  const evicted = sum(state.nodes.map((node) => node.stats?.room?.evicted_clients ?? 0));
  fill("#holders",
    table([["holder", (name) => name], ...columns], large.sort((a, b) => most(b) - most(a))),
    remark(small.length ? `Below 1 KiB: ${small.join(", ")}. ` : "", evicted ? `${several(evicted, "client was", "clients were")} closed to free memory.` : ""));
}

/** @param {string} state */
const inState = (state) => (/** @type {Eventual} */ it) => it.replicas.filter((replica) => replica.state === state).length;

/** @type {[string, (report: Eventual) => number, ((value: number) => string)?][]} */
const EVENTUAL_COUNTS = [
  ["filled", inState("filled")],
  ["filling", inState("filling")],
  ["leaving", inState("leaving")],
  ["records", (it) => sum(it.replicas.map((replica) => replica.records))],
  ["tombstones", (it) => sum(it.replicas.map((replica) => replica.tombstones))],
  ["rounds", (it) => it.rounds],
  ["repairs", (it) => it.mismatches],
  ["records repaired", (it) => it.records_added + it.records_removed],
  ["compared", (it) => it.compared_bytes, bytes],
  ["stand-ins", (it) => it.stand_ins],
  ["handovers", (it) => it.handovers],
  ["early sweeps", (it) => it.early_sweeps],
];

/** Counts that are 0 at every node get no column. @param {State} state */
function showEventual({ eventual, nodes }) {
  find("#eventual").hidden = !eventual;
  if (!eventual) return;
  const { keyspaces, partitions, served, equal } = eventual;
  fill("#eventual .lead", `${keyspaces.length === 1 ? "Keyspace" : "Keyspaces"} ${keyspaces.join(", ")} · `
    + `${served} of ${several(partitions, "partition is", "partitions are")} served, ${equal} with equal digests`);
  /** @type {Column<Member>[]} */
  const columns = EVENTUAL_COUNTS
    .filter(([, of]) => nodes.some(({ stats }) => stats?.eventual && of(stats.eventual)))
    .map(([name, of, text = count]) => [name, ({ stats }) => stats?.eventual && text(of(stats.eventual))]);
  fill("#eventual .table", table([["node", memberLabel], ...columns], nodes, (node) => node.status));
}
