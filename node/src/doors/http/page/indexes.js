// The search indexes of the cluster.

import { element, fill, find, table } from "./dom.js";
import { bytes, count, readable } from "./format.js";

/** @import { Column } from "./dom.js" */
/** @import { SearchIndex, State } from "./types.d.ts" */

/** @type {Column<SearchIndex>[]} */
const COLUMNS = [
  ["index", (index) => element("span", "name", readable(index.name)), "wide"],
  ["state", (index) => index.state === "building" ? `building, ${index.percent}%` : index.state.replaceAll("-", " "), "text"],
  ["documents", (index) => count(index.documents)],
  ["failures", (index) => count(index.failures), "minor"],
  ["memory", (index) => bytes(index.memory_bytes)],
];

/** @param {State} state */
export function showIndexes({ indexes = [] }) {
  find("#indexes").hidden = indexes.length === 0;
  fill("#indexes .table", table(COLUMNS, indexes));
}
