// The search indexes of the cluster.

import { element, fill, find, table } from "./dom.js";
import { atLeast, bytes, count, readable } from "./format.js";

/** @import { Column } from "./dom.js" */
/** @import { SearchIndex, State } from "./types.d.ts" */

/** Leaders count these figures. @param {SearchIndex} index @param {number | null | undefined} number @param {(number: number) => string} text */
function counted({ partial }, number, text) {
  if (number === null || number === undefined) return null;
  return partial ? atLeast(text)(number) : text(number);
}

/** @type {Column<SearchIndex>[]} */
const COLUMNS = [
  ["index", (index) => element("span", "name", readable(index.name)), "wide"],
  ["state", (index) => index.state === "building" ? `building, ${index.percent}%` : index.state.replaceAll("-", " "), "text"],
  ["documents", (index) => counted(index, index.documents, count)],
  ["failures", (index) => counted(index, index.failures, count), "minor"],
  ["size", (index) => counted(index, index.size_bytes, bytes)],
  ["in all replicas", (index) => bytes(index.memory_bytes), "minor"],
];

/** @param {State} state */
export function showIndexes({ indexes = [] }) {
  find("#indexes").hidden = indexes.length === 0;
  fill("#indexes .table", table(COLUMNS, indexes));
}
