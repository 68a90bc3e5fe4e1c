// The backups that the nodes have written.

import { element, failure, fill, isShown, remark, table } from "./dom.js";
import { bytes, dayAndClock, readable, several } from "./format.js";
import { Report, without } from "./report.js";

/** @import { Column } from "./dom.js" */
/** @import { BackupFile, BackupFolder, Backups, State } from "./types.d.ts" */

const EVERY_MS = 2000;

/** @type {Column<BackupFile & {node: string}>[]} */
const COLUMNS = [
  ["written", (file) => dayAndClock(file.at_ms), "time"],
  ["file", (file) => element("span", "name", readable(file.name)), "wide"],
  ["size", (file) => bytes(file.bytes)],
  ["by", (file) => file.node, "minor"],
];

export class BackupList {
  /** @type {State | null} */
  #state = null;
  /** @type {Report<Backups>} */
  #report = new Report("backups", EVERY_MS, (backups) => this.#draw(backups), explain);

  /** @param {State} state */
  show(state) {
    this.#state = state;
    this.refresh();
  }

  refresh() {
    if (isShown("cluster")) this.#report.refresh();
  }

  /** @param {Backups} report */
  #draw({ nodes, missing }) {
    const folders = nodes.flatMap(({ node, backups }) => backups ? [{ node, ...backups }] : []);
    folders.sort((a, b) => a.node.localeCompare(b.node, "en", { numeric: true }));
    const files = folders.flatMap(({ node, files }) => files.map((file) => ({ node, ...file })));
    files.sort((a, b) => b.at_ms - a.at_ms);
    fill("#backups", files.length ? table(COLUMNS, files) : "");
    // A missing node may be the one that writes the backups.
    const none = missing.length ? "No reachable node writes backups." : "No node writes backups.";
    const advice = remark(`${none} Start a node with `, code("--backup-dir"), ", or run ", code("driftless cli --save FILE"), ".");
    fill("#backup-folders", ...folders.length ? folders.map(described) : [advice], without(missing, this.#state));
  }
}

/** @param {string} text */
const code = (text) => element("code", "", text);

/** @param {unknown} error */
function explain(error) {
  fill("#backups");
  fill("#backup-folders", failure(error));
}

/** @param {BackupFolder & {node: string}} folder */
function described({ node, folder, count, files }) {
  const part = count > files.length ? `, of which the newest ${files.length} are listed` : "";
  return remark(`${node} has ${several(count, "backup")} in `, code(readable(folder)), `${part}.`);
}
