// The events as lines of text. Only the lines in sight are elements, so a long run is no slower.

import { firstAt, milliseconds, outcome } from "./run.js";

/** The height of a line, as in the style. */
const LINE = 20;

/**
 * An element. Its strings become text, never markup.
 * @param {string} tag @param {...(Node | string)} children
 */
export function element(tag, ...children) {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

/** @param {string} family */
export function dot(family) {
  const made = element("i");
  made.style.setProperty("--colour", `var(--${family})`);
  return made;
}

export class List {
  /** @param {HTMLElement} box @param {(event: import("./run.js").Item) => void} choose */
  constructor(box, choose) {
    this.box = box;
    this.sheet = /** @type {HTMLElement} */ (box.firstElementChild);
    this.choose = choose;
    /** @type {import("./run.js").Item[]} */
    this.events = [];
    /** @type {import("./run.js").Item | undefined} */
    this.chosen = undefined;
    /** @type {RegExp | null} The words of a search, as one group. */
    this.words = null;
    box.addEventListener("scroll", () => this.draw());
  }

  /** @param {import("./run.js").Item[]} events @param {RegExp | null} words */
  fill(events, words) {
    this.events = events;
    this.words = words;
    this.sheet.style.height = `${events.length * LINE}px`;
  }

  /** @param {number} time */
  scrollToTime(time) {
    this.box.scrollTop = firstAt(this.events, time) * LINE;
  }

  /** Scrolls to the chosen event, unless it is in sight. */
  scrollToChosen() {
    const top = this.chosen ? this.events.indexOf(this.chosen) * LINE : -1;
    const { scrollTop, clientHeight } = this.box;
    if (top >= 0 && (top < scrollTop || top + LINE > scrollTop + clientHeight)) {
      this.box.scrollTop = top - clientHeight / 2;
    }
  }

  draw() {
    const first = Math.floor(this.box.scrollTop / LINE);
    const events = this.events.slice(first, first + this.box.clientHeight / LINE + 2);
    this.sheet.replaceChildren(...events.map((event, place) => this.line(event, first + place)));
  }

  /** @param {import("./run.js").Item} event @param {number} place */
  line(event, place) {
    const pieces = this.words ? event.text.split(this.words) : [event.text];
    const text = element(
      "span",
      ...pieces.map((piece, at) => (at % 2 ? element("mark", piece) : piece)),
    );
    const time = element("time", milliseconds(event.at));
    const line = element(
      "p",
      time,
      dot(event.family),
      element("b", event.who),
      text,
      element("small", outcome(event)),
    );
    line.style.top = `${place * LINE}px`;
    line.classList.toggle("chosen", event === this.chosen);
    line.classList.toggle("bad", ["lost", "fault", "violation"].includes(event.kind));
    line.addEventListener("click", () => this.choose(event));
    return line;
  }
}
