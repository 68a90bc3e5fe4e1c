// The text of recent errors: all kinds under Commands, and the newest in the overview.

import { element, failure, fill, find, isShown, remark, table } from "./dom.js";
import { ago, commandName, count, readable } from "./format.js";
import { Report, without } from "./report.js";

/** @import { Column } from "./dom.js" */
/** @import { ErrorKind, Errors, State } from "./types.d.ts" */

const EVERY_MS = 2000;
/** The overview shows this many kinds, as long as they have occurred within this time. */
const NEWEST = 3;
const LATELY_MS = 60e3;

/** @type {Column<ErrorKind>[]} */
const COLUMNS = [
  ["last", (kind) => ago(Math.floor(kind.age_ms / 1000)), "time"],
  ["command", (kind) => kind.command && element("code", "", commandName(kind.command)), "text minor"],
  ["text", (kind) => element("span", "", element("code", "major faint", commandName(kind.command ?? "")), element("span", "name", readable(kind.text))), "wide"],
  ["count", (kind) => count(kind.count)],
  ["at", (kind) => kind.nodes.length > 2 ? `${kind.nodes.length} nodes` : kind.nodes.join(", "), "minor"],
];

export class RecentErrors {
  /** @type {State | null} */
  #state = null;
  /** @type {Report<Errors>} */
  #report = new Report("errors", EVERY_MS, (errors) => this.#draw(errors), (error) => this.#explain(error));
  /** When the count of errors last rose, by the clock of the node. */
  #roseAt = 0;
  #hasFailed = false;

  /** @param {State} state @param {boolean} hasRisen Whether errors have occurred since the last message. */
  show(state, hasRisen) {
    this.#state = state;
    if (hasRisen) this.#roseAt = state.at;
    // The overview explains a missing text only while there are errors.
    if (this.#hasFailed) find("#newest-errors").hidden = state.at - this.#roseAt > LATELY_MS;
    this.refresh();
  }

  refresh() {
    if (isShown("overview") || isShown("commands")) this.#report.refresh();
  }

  /** @param {Errors} report */
  #draw({ errors, missing }) {
    this.#hasFailed = false;
    const lacking = () => without(missing, this.#state);
    const method = "One row for each command and error code, with its last text. The command column is empty for unknown or refused commands.";
    fill("#errors", ...errors.length ? [table(COLUMNS, errors), remark(method)] : [remark("No errors.")], lacking());
    const newest = errors.filter((kind) => kind.age_ms <= LATELY_MS).slice(0, NEWEST);
    find("#newest-errors").hidden = !newest.length;
    fill("#newest-errors .table", table(COLUMNS, newest), lacking());
  }

  /** @param {unknown} error */
  #explain(error) {
    this.#hasFailed = true;
    fill("#errors", failure(error));
    fill("#newest-errors .table", failure(error));
  }
}
