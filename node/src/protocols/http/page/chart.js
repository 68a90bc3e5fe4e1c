// A chart of lines over time, with a legend.

import { element, find, shape, withSwatch } from "./dom.js";
import { UNKNOWN, clock } from "./format.js";
import { SAMPLE_SECONDS } from "./measures.js";

/** @import { Sample } from "./types.d.ts" */
/** @typedef {{name: string, colour: string, of: (sample: Sample) => number | null, dashed?: boolean}} Line */
/** @typedef {{text: (value: number) => string, top: (most: number) => number}} Unit */

const MINUTE = 60e3;
/** The minutes that a chart can show. It takes the shortest span that holds all samples. */
const SPANS = [2, 4, 6, 10, 20, 40, 60];
const MARGIN = { left: 58, right: 4, top: 8, bottom: 20 };

/** The legend shows the present values, or those of the sample under the pointer. */
export class Chart {
  #svg = shape("svg", { "aria-hidden": "true" });
  #legend = element("figcaption", "legend");
  #unit;
  /** @type {number | null} */
  #pointerX = null;
  #redraw = () => {};

  /** @param {string} selector @param {Unit} unit */
  constructor(selector, unit) {
    this.#unit = unit;
    find(selector).append(this.#legend, this.#svg);
    this.#svg.onpointermove = (event) => this.#point(event.clientX - this.#svg.getBoundingClientRect().left);
    this.#svg.onpointerleave = () => this.#point(null);
    new ResizeObserver(() => this.#redraw()).observe(find(selector));
  }

  /** @param {Line[]} lines @param {Sample[]} samples @param {Sample | null} present @param {number} now */
  show(lines, samples, present, now) {
    this.#redraw = () => this.#draw(lines, samples, present, now);
    this.#redraw();
  }

  /** @param {number | null} x */
  #point(x) {
    this.#pointerX = x;
    this.#redraw();
  }

  /** @param {Line[]} lines @param {Sample[]} samples @param {Sample | null} present @param {number} now */
  #draw(lines, samples, present, now) {
    const { width, height } = this.#svg.getBoundingClientRect();
    if (!width) return;
    const [left, right, floor] = [MARGIN.left, width - MARGIN.right, height - MARGIN.bottom];
    const minutes = SPANS.find((span) => now - (samples[0]?.at ?? now) <= span * MINUTE) ?? 60;
    const top = this.#unit.top(Math.max(0, ...lines.map((line) => Math.max(0, ...samples.map((it) => line.of(it) ?? 0)))));
    const x = (/** @type {number} */ at) => right - (right - left) * (now - at) / (minutes * MINUTE);
    const y = (/** @type {number} */ value) => floor - (floor - MARGIN.top) * value / top;

    const grid = [0, top / 2, top].flatMap((value) => [
      shape("line", { x1: left, x2: right, y1: y(value), y2: y(value), stroke: "var(--rule)" }),
      shape("text", { x: left - 6, y: y(value) + 4, "text-anchor": "end" }, value ? this.#unit.text(value) : "0"),
    ]);
    const times = Object.entries({ start: minutes, middle: minutes / 2, end: 0 }).map(([anchor, ago]) =>
      shape("text", { x: x(now - ago * MINUTE), y: height - 4, "text-anchor": anchor }, ago ? `−${ago} min` : "now"));
    const paths = lines.map((line) =>
      shape("path", { d: trace(line, samples, x, y), stroke: line.colour, "stroke-dasharray": line.dashed ? "1 4" : "none" }));
    this.#svg.replaceChildren(...grid, ...times, ...paths);

    const pointed = this.#pointed(samples, x);
    if (pointed) this.#svg.append(shape("line", { x1: x(pointed.at), x2: x(pointed.at), y1: MARGIN.top, y2: floor, stroke: "var(--faint)" }));
    this.#legend.replaceChildren(...lines.map((line) => {
      const sample = pointed ?? present;
      const value = sample && line.of(sample);
      const entry = withSwatch(line.colour, `${line.name} `, element("b", "", value === null ? UNKNOWN : this.#unit.text(value)));
      entry.firstElementChild?.classList.toggle("hollow", line.dashed ?? false);
      return entry;
    }), pointed ? element("time", "faint", clock(pointed.at)) : "");
  }

  /** @param {Sample[]} samples @param {(at: number) => number} x */
  #pointed(samples, x) {
    const pointer = this.#pointerX;
    if (pointer === null || !samples.length) return null;
    return samples.reduce((a, b) => Math.abs(x(a.at) - pointer) < Math.abs(x(b.at) - pointer) ? a : b);
  }
}

/**
 * The path of a line. It has a gap where a sample is missing, and a single sample is a dot.
 * @param {Line} line @param {Sample[]} samples @param {(at: number) => number} x @param {(value: number) => number} y
 */
function trace(line, samples, x, y) {
  let [path, last] = ["", 0];
  for (const sample of samples) {
    const value = line.of(sample);
    if (value === null) continue;
    const point = `${x(sample.at).toFixed(1)} ${y(value).toFixed(1)}`;
    path += sample.at - last > SAMPLE_SECONDS * 1000 ? `M${point}h.1` : `L${point}`;
    last = sample.at;
  }
  return path;
}
