// The patterns of SCAN that find what a user may mean by a text.

import { encoded } from "./format.js";

/**
 * A text may be a pattern, or a name with brackets and backslashes, or a name as the page shows it,
 * with `\xff` for a byte. Returns a pattern for each reading that differs, encoded for a query.
 * @param {string} text
 */
export function patternsFor(text) {
  // Without a star, the text is the start of a name.
  const isPrefix = !text.includes("*");
  /** @param {string} part */
  const escaped = (part) => encoded(part.replace(isPrefix ? /[?[\\]/g : /[[\\]/g, "\\$&"));
  const end = isPrefix ? "*" : "";
  const withBytes = text.split(/\\x([0-9a-f]{2})/).map((part, at) => at % 2 ? `%5C%${part}` : escaped(part));
  const asPattern = /[*?[\\]/.test(text) ? [encoded(text)] : [];
  return [...new Set([escaped(text) + end, withBytes.join("") + end, ...asPattern])];
}
