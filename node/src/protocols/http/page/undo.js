// The recent flushes in the overview, each with the command or the time of its undo.

import { element, fill, find, remark } from "./dom.js";
import { readable } from "./format.js";

/** @import { State, Undo } from "./types.d.ts" */

/** The browser keeps the time of the last flush that the user has dismissed. */
const DISMISSED = "dismissed-flush";

export class Flushes {
  /** @type {Undo[]} */
  #flushes = [];
  #dismissed = 0;

  constructor() {
    withStorage((storage) => { this.#dismissed = Number(storage.getItem(DISMISSED)); });
    find("#flushes button").onclick = () => {
      this.#dismissed = this.#flushes[0].at_ms;
      withStorage((storage) => storage.setItem(DISMISSED, String(this.#dismissed)));
      this.#draw();
    };
  }

  /** @param {State} state */
  show(state) {
    this.#flushes = state.undo ?? [];
    this.#draw();
  }

  #draw() {
    const flushes = this.#flushes.filter((flush) => flush.at_ms > this.#dismissed);
    find("#flushes").hidden = !flushes.length;
    const areUndone = flushes.every((flush) => flush.undone_ms);
    find("#flushes").dataset.mood = areUndone ? "good" : "warn";
    fill("#flushes-title span", areUndone ? "The flushed keys are back" : "Keys were flushed");
    const advice = "Run it as an administrator, with your flags for the login and TLS. It shows its plan and asks first, and keeps keys that were written since.";
    fill("#flushes ul", ...flushes.map(item));
    fill("#flushes > p", flushes.some((flush) => flush.command) ? advice : "");
    find("#flushes > p").hidden = !flushes.some((flush) => flush.command);
  }
}

/** A browser may deny its storage. @param {(storage: Storage) => void} use */
function withStorage(use) {
  try {
    use(localStorage);
  } catch {
    // A dismissal then lasts until the page is loaded again.
  }
}

/** @param {Undo} flush */
function item(flush) {
  const command = flush.command ? element("pre", "", flush.command) : "";
  return element("li", "", element("p", "", ...described(flush), ...sequel(flush)), command, flush.remark ? remark(flush.remark) : "");
}

/** @param {Undo} flush */
function sequel({ undone_ms: ms, command }) {
  if (ms) return [". It was undone at ", time(ms), "."];
  return [command ? ". To undo it:" : "."];
}

/** A narrow window must not break it at a hyphen. @param {number} unixMs */
const time = (unixMs) => element("time", "phrase", new Date(unixMs).toISOString());

/** A flush in the words of `driftless status`. @param {Undo} flush */
function described({ at_ms: ms, sent }) {
  const at = time(ms);
  if (!sent) return ["Keys were flushed at ", at, ", by a script, or through a node that is down or was replaced"];
  const what = element("b", "", sent.command === "FLUSHDB" ? `FLUSHDB of keyspace ${sent.keyspace}` : sent.command);
  return [what, " at ", at, ", from ", element("span", "name", readable(sent.user)), ` at ${sent.address} through node ${sent.node}`];
}
