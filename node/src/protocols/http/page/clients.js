// The clients of all nodes by library and by name, and those that are blocked.

import { element, failure, fill, isShown, nodeLabel, remark, table } from "./dom.js";
import { bytes, commandName, count, readable, several, span } from "./format.js";
import { sum } from "./measures.js";
import { Report, without } from "./report.js";

/** @import { Column } from "./dom.js" */
/** @import { ClientRow, ClientSummary, State } from "./types.d.ts" */

const EVERY_MS = 2000;
/** The node names one host more than this, so the page knows whether there are others. */
const SHOWN_HOSTS = 3;
const SHOWN_LIBRARIES = 12;
const SHOWN_BLOCKED = 8;

export class Clients {
  /** @type {State | null} */
  #state = null;
  /** @type {Report<ClientSummary>} */
  #report = new Report("clients", EVERY_MS, (summary) => this.#draw(summary), explain);

  /** @param {State} state */
  show(state) {
    this.#state = state;
    this.refresh();
  }

  refresh() {
    if (isShown("clients")) this.#report.refresh();
  }

  /** @param {ClientSummary} summary */
  #draw(summary) {
    const { total, age_ms: age, missing } = summary;
    const counts = `${several(total.clients, "client")}, of which ${total.blocked.toLocaleString("en")} blocked and ${total.subscribed.toLocaleString("en")} subscribed`;
    fill("#client-totals", element("p", "lead", `${counts}${age >= 3000 ? `, ${span(Math.round(age / 1000))} ago` : ""}.`), without(missing, this.#state));
    showLibraries(summary);
    showBlocked(summary);
    showNames(summary);
  }
}

/** @param {unknown} error */
function explain(error) {
  fill("#client-totals");
  for (const part of ["#libraries", "#blocked", "#client-names"]) fill(part, failure(error));
}

/** A text that a client has chosen. @param {string} text @param {string} absent */
const given = (text, absent) => text ? element("span", "name", readable(text)) : element("span", "faint", absent);

/** @param {number} number */
const exactly = (number) => number ? number.toLocaleString("en") : "";

/** @type {Column<ClientRow<unknown>>[]} */
const COUNTS = [
  ["clients", (row) => exactly(row.clients)],
  ["blocked", (row) => exactly(row.blocked)],
  ["subscribed", (row) => exactly(row.subscribed), "minor"],
  ["memory", (row) => bytes(row.memory_bytes), "minor"],
];

/** Counts the clients that have no row. @param {number} all @param {ClientRow<unknown>[]} rows @param {string} noun */
function others(all, rows, noun) {
  const rest = all - sum(rows.map((row) => row.clients));
  return rest > 0 ? remark(`And ${several(rest, "client")} with other ${noun}.`) : "";
}

/** @param {ClientSummary} summary */
function showLibraries({ total, libraries }) {
  const rows = libraries.slice(0, SHOWN_LIBRARIES);
  fill("#libraries", table([["library", (row) => given(row.of, "unknown"), "wide"], ...COUNTS], rows), others(total.clients, rows, "libraries"));
}

/** @param {ClientSummary} summary */
function showNames({ total, names }) {
  /** @param {string[]} hosts */
  const listed = (hosts) => hosts.slice(0, SHOWN_HOSTS).join(", ") + (hosts.length > SHOWN_HOSTS ? ", …" : "");
  fill("#client-names", table([
    ["name", (row) => given(row.of.name, "no name"), "wraps"],
    ["library", (row) => given(row.of.library, "unknown"), "wraps"],
    ["user", (row) => given(row.of.user, ""), "wraps minor"],
    ["from", (row) => listed(row.hosts), "wraps minor"],
    ...COUNTS,
  ], names), others(total.clients, names, "names"));
}

/** @param {ClientSummary} summary */
function showBlocked({ total, blocked }) {
  if (!blocked.length) return fill("#blocked", remark("No client is blocked."));
  const rows = blocked.slice(0, SHOWN_BLOCKED);
  const who = (/** @type {typeof rows[0]} */ client) => Object.assign(given(client.name, client.address), { title: client.address });
  fill("#blocked", table([
    ["client", who, "wide"],
    ["command", (client) => element("code", "", commandName(client.command)), "text"],
    ["keyspace", (client) => count(client.keyspace), "minor"],
    ["at", (client) => nodeLabel(client.node), "minor"],
    ["for", (client) => span(client.seconds)],
  ], rows), total.blocked > rows.length ? remark(`The ${rows.length} longest waits of ${total.blocked.toLocaleString("en")}.`) : "");
}
