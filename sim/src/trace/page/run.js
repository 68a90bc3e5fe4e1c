// The events and bands of a run. `packed.rs` describes how the page holds them.

/** @typedef {{name: string, sort: "cluster" | "node" | "client"}} Party */

/**
 * @typedef {object} Packed
 * @property {Party[]} parties
 * @property {[number, string, number | null, number | null][]} routes
 * @property {string[]} patterns
 * @property {string} rows
 */

/**
 * An event or a band. Times are microseconds.
 * @typedef {object} Item
 * @property {number} at
 * @property {number} span
 * @property {number} party Its place among the parties, which is also its lane.
 * @property {number | null} peer
 * @property {number | null} partition
 * @property {string} kind
 * @property {string} family The switch that shows it, and its colour.
 * @property {string} who The names of its party and its peer.
 * @property {string} text
 */

export const FAMILIES = [
  "replication",
  "elections",
  "forwarding",
  "heartbeats",
  "clients",
  "faults",
  "events",
];

const BANDS = ["leader", "candidate", "follower", "down", "paused", "lasting"];

/** @param {string} kind */
export const isMessage = (kind) => kind === "message" || kind === "lost" || kind === "in flight";

/** @param {string} kind @param {string} text */
function familyOf(kind, text) {
  if (isMessage(kind)) {
    if (/^(Heartbeat|Gossip|Headroom|Relay \S+ \S+ \[Heartbeat)/.test(text)) return "heartbeats";
    if (/^(RequestVote|TimeoutNow|Resigned|Leads|AskLeads|Blank)/.test(text)) return "elections";
    return /^(Forward|Query|Command|Receipt|Publ|\w*Subscr)/.test(text)
      ? "forwarding"
      : "replication";
  }
  if (kind === "command" || kind === "answer") return "clients";
  if (kind === "process" && /^(starts|resumes)/.test(text)) return "events";
  return ["fault", "effect", "process", "violation"].includes(kind) ? "faults" : "events";
}

/** @param {Packed} packed @returns {Generator<Item>} */
function* unpack({ parties, routes, patterns, rows }) {
  let next = 0;
  const take = () => {
    let number = 0;
    while (rows.charCodeAt(next) < 97) number = (number + rows.charCodeAt(next++) - 65) * 26;
    return number + rows.charCodeAt(next++) - 97;
  };
  const pieces = patterns.map((pattern) => pattern.split("\t"));
  for (let at = 0; next < rows.length;) {
    at += take();
    const span = take();
    const [party, kind, peer, partition] = routes[take()];
    const text = pieces[take()].reduce((before, piece) => before + take() + piece);
    const arrow = kind === "answer" ? "←" : kind === "command" || isMessage(kind) ? "→" : "";
    const who =
      parties[party].name + (arrow && peer !== null ? ` ${arrow} ${parties[peer].name}` : "");
    yield { at, span, party, peer, partition, kind, family: familyOf(kind, text), who, text };
  }
}

export class Run {
  /** @param {Packed} packed */
  constructor(packed) {
    const items = [...unpack(packed)];
    this.parties = packed.parties;
    this.bands = items.filter((item) => BANDS.includes(item.kind));
    this.state = items.filter((item) => item.kind === "state");
    this.events = items.filter((item) => item.kind !== "state" && !BANDS.includes(item.kind));
    this.violation = this.events.find((event) => event.kind === "violation");
    const words = this.violation?.text.replaceAll("node ", "n");
    /** @type {string[]} The nodes and clients that the violation names. */
    this.blamed = words?.match(/\b(n|client )\d+\b/g) ?? [];
    this.start = items[0]?.at ?? 0;
    this.end = Math.max(items.at(-1)?.at ?? 0, this.start + 1000);
    const partitions = new Set(items.flatMap((item) => item.partition ?? []));
    this.partitions = [...partitions].sort((one, other) => one - other);
  }
}

/**
 * The place of the first event that is not before a time.
 * @param {Item[]} events @param {number} time
 */
export function firstAt(events, time) {
  let [low, high] = [0, events.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (events[middle].at < time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** @param {number} time */
export const milliseconds = (time) => (time / 1000).toFixed(3);

/** @param {number} span */
export function duration(span) {
  if (span < 1000) return `${Math.round(span)} µs`;
  return span < 1e6 ? `${+(span / 1e3).toPrecision(3)} ms` : `${+(span / 1e6).toPrecision(3)} s`;
}

/**
 * What became of a message, or how long a band lasts.
 * @param {Item} item
 */
export function outcome({ kind, span }) {
  if (kind === "message") return `delivered after ${duration(span)}`;
  if (BANDS.includes(kind)) return `for ${duration(span)}`;
  return isMessage(kind) ? kind : "";
}
