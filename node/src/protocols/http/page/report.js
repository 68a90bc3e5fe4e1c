// A report on the cluster that costs the nodes some work, and needs a permission.

import { Refusal, get, remark } from "./dom.js";

/** @import { State } from "./types.d.ts" */

/**
 * Fetches a report again and again, but only while the user can see it.
 * @template Body
 */
export class Report {
  #path;
  #everyMs;
  #show;
  #fail;
  /** The time of the next request, by `performance.now()`. */
  #due = 0;

  /**
   * @param {string} path @param {number} everyMs
   * @param {(body: Body) => void} show @param {(error: unknown) => void} fail
   */
  constructor(path, everyMs, show, fail) {
    this.#path = path;
    this.#everyMs = everyMs;
    this.#show = show;
    this.#fail = fail;
  }

  /** Whether a refresh would send a request now. */
  isDue() {
    return !document.hidden && !isCopying() && performance.now() >= this.#due;
  }

  async refresh() {
    if (!this.isDue()) return;
    this.#due = Infinity;
    try {
      this.#show(await get(this.#path));
    } catch (error) {
      this.#fail(error);
      // Each further request would count in ACL LOG.
      if (error instanceof Refusal && error.status === 403) return;
    }
    this.#due = performance.now() + this.#everyMs;
  }
}

/** A new table would take away the text that the user has selected in the old one. */
function isCopying() {
  const selection = getSelection();
  return selection?.isCollapsed === false && Boolean(selection.anchorNode?.parentElement?.closest("[data-tab]:not([hidden]) table"));
}

/** Says which nodes a report lacks, and why. @param {string[]} missing @param {State | null} state */
export function without(missing, state) {
  /** @param {string} name */
  const described = (name) => {
    const node = state?.nodes.find((it) => it.node_id === name);
    if (node && node.status !== "alive") return `${name} (${node.status})`;
    if (node?.ports.http === 0) return `${name} (no HTTP port)`;
    return node?.stats && node.stats.version !== state?.version ? `${name} (version ${node.stats.version})` : `${name} (no answer)`;
  };
  return missing.length ? Object.assign(remark(`No data from ${missing.map(described).join(", ")}.`), { className: "warn" }) : "";
}
