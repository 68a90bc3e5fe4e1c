// Puts the page together, and handles the mouse and the keys.

import { Chart } from "./chart.js";
import { List, dot, element } from "./list.js";
import { FAMILIES, Run, duration, firstAt, milliseconds, outcome } from "./run.js";

/** The page opens with at least this number of events before the violation. */
const BEFORE_VIOLATION = 160;

/** @param {string} selector */
const find = (selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

/** @type {{title: string, settings: [string, string][], cut: number | null, run: import("./run.js").Packed}} */
const data = JSON.parse(find("#data").textContent ?? "");
const run = new Run(data.run);
const canvas = /** @type {HTMLCanvasElement} */ (find("#chart"));
const overview = /** @type {HTMLCanvasElement} */ (find("#overview"));
const search = /** @type {HTMLInputElement} */ (find("#search"));
const partitions = /** @type {HTMLSelectElement} */ (find("#partition"));
const chart = new Chart(run, canvas, overview);
const list = new List(find("#list"), (event) => choose(event));
/** The families that are switched off. */
const hidden = new Set();
let frame = 0;

/** @param {number} number */
const count = (number) => number.toLocaleString("en");

function draw() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(() => {
    chart.draw();
    list.draw();
    const from = Math.max(0, chart.from);
    find("#range").textContent =
      `${milliseconds(from)} to ${milliseconds(chart.until)} ms (${duration(chart.until - from)})`;
  });
}

/** Draws after the range of time has changed. The list follows the chart. */
function moved() {
  list.scrollToTime(chart.from);
  find("#tip").hidden = true;
  draw();
}

/** Applies the switches and the search. An event has to hold each word of the search. */
function select() {
  const partition = partitions.value === "" ? null : Number(partitions.value);
  chart.partition = partition;
  chart.events = run.events.filter(
    (event) =>
      event === run.violation ||
      (!hidden.has(event.family) &&
        (partition === null || (event.partition ?? partition) === partition)),
  );
  const words = search.value.toLowerCase().split(" ").filter(Boolean);
  const found =
    words.length === 0
      ? chart.events
      : chart.events.filter((event) => {
          const line = `${event.who} ${event.text} ${event.kind}`.toLowerCase();
          return words.every((word) => line.includes(word));
        });
  const literal = words.map((word) => word.replace(/[^\w\s]/g, "\\$&"));
  chart.found = words.length ? new Set(found) : null;
  list.fill(found, words.length ? new RegExp(`(${literal.join("|")})`, "i") : null);
  find("#count").textContent = `${count(found.length)} ${words.length ? "found" : "shown"}`;
  moved();
}

/** @param {import("./run.js").Item | undefined} item */
function choose(item) {
  chart.chosen = list.chosen = item;
  const span = chart.until - chart.from;
  if (item && (item.at + item.span < chart.from || item.at > chart.until))
    chart.show(item.at - span / 2, span);
  list.scrollToChosen();
  showTab("event");
  draw();
}

/** @param {1 | -1} direction */
function step(direction) {
  const { events, chosen } = list;
  const place = chosen ? events.indexOf(chosen) : -1;
  const next = place < 0 ? firstAt(events, chart.from) + Math.min(0, direction) : place + direction;
  choose(events.at(next % events.length));
}

function goToViolation() {
  if (!run.violation) return;
  const { at } = run.violation;
  const early = chart.events[Math.max(0, firstAt(chart.events, at) - BEFORE_VIOLATION)].at;
  const before = chart.events.filter((event) => event.at <= at);
  const lastOf = (/** @type {string[]} */ kinds) =>
    before.findLast((event) => kinds.includes(event.kind))?.at ?? at;
  const start = Math.min(early, lastOf(["fault", "process"]), lastOf(["command"]));
  // The margin keeps the first of them off the edge.
  const span = Math.max((at - start) * 1.04, 2000);
  chart.show(at - span, span * 1.06);
  choose(run.violation);
}

/** @param {string} tab @returns {string[][]} */
function detailsOf(tab) {
  if (tab === "settings")
    return data.settings.length ? data.settings : [["", "This run lists no settings."]];
  if (tab === "state") {
    const line = (
      /** @type {import("./run.js").Item} */ { at, who, text },
      /** @type {number} */ place,
    ) => {
      const before = run.state[place - 1];
      const name = before?.at === at && before.who === who ? "" : who;
      return before?.at === at
        ? [[name, text]]
        : [
            ["time", `${milliseconds(at)} ms`],
            [name, text],
          ];
    };
    return run.state.length
      ? run.state.flatMap(line)
      : [["", "This run has no dump of its state."]];
  }
  const item = chart.chosen;
  if (!item) return [["", "Click an event or a band."]];
  return [
    ["time", `${milliseconds(item.at)} ms`],
    ["where", item.who + (item.partition === null ? "" : `, p${item.partition}`)],
    [
      item.kind === "lost" || item.kind === "in flight" ? "message" : item.kind,
      `${item.text}\n${outcome(item)}`.trim(),
    ],
  ];
}

/** @param {string} tab */
function showTab(tab) {
  for (const button of find("#tabs").querySelectorAll("button"))
    button.ariaPressed = String(button.dataset.tab === tab);
  const details = find("#details");
  details.replaceChildren();
  for (const [name, value] of detailsOf(tab))
    details.append(element("dt", name), element("dd", value));
}

/** @param {number} factor */
function zoom(factor) {
  const at = chart.chosen?.at ?? NaN;
  chart.zoom(factor, at >= chart.from && at <= chart.until ? at : (chart.from + chart.until) / 2);
  moved();
}

/** @param {number} part A part of the range that is shown. */
function pan(part) {
  const span = chart.until - chart.from;
  chart.show(chart.from + part * span, span);
  moved();
}

function showWhole() {
  chart.show(-Infinity, Infinity);
  moved();
}

/** @param {PointerEvent} pointer */
function hover({ offsetX: x, offsetY: y }) {
  const [tip, item] = [find("#tip"), chart.itemAt(x, y)];
  tip.hidden = !item;
  canvas.style.cursor = item ? "pointer" : "";
  if (item) {
    tip.textContent = `${milliseconds(item.at)} ${item.who} ${item.text} ${outcome(item)}`;
    tip.style.left = "0";
    tip.style.left = `${Math.max(0, Math.min(x + 14, canvas.clientWidth - tip.offsetWidth - 4))}px`;
    tip.style.top = `${y + 18}px`;
  }
  if (item !== chart.hovered) draw();
  chart.hovered = item;
}

function listenToPointer() {
  /** @type {{x: number, isDrag: boolean} | null} */
  let press = null;
  canvas.onpointerdown = (pointer) => {
    press = { x: pointer.offsetX, isDrag: false };
    canvas.setPointerCapture(pointer.pointerId);
  };
  canvas.onpointermove = (pointer) => {
    if (!press) return hover(pointer);
    if (!press.isDrag && Math.abs(pointer.offsetX - press.x) < 4) return;
    pan((chart.timeAt(press.x) - chart.timeAt(pointer.offsetX)) / (chart.until - chart.from));
    press = { x: pointer.offsetX, isDrag: true };
  };
  canvas.onpointerup = (pointer) => {
    if (press?.isDrag === false) choose(chart.itemAt(pointer.offsetX, pointer.offsetY));
    press = null;
  };
  canvas.onpointerleave = () => {
    [press, chart.hovered, find("#tip").hidden] = [null, undefined, true];
    draw();
  };
  canvas.addEventListener(
    "wheel",
    (wheel) => {
      wheel.preventDefault();
      if (Math.abs(wheel.deltaX) > Math.abs(wheel.deltaY)) return pan(wheel.deltaX / chart.width);
      chart.zoom(
        Math.exp(Math.max(-0.5, Math.min(0.5, wheel.deltaY / (wheel.ctrlKey ? 60 : 300)))),
        chart.timeAt(wheel.offsetX),
      );
      moved();
    },
    { passive: false },
  );
  overview.onpointerdown = overview.onpointermove = (pointer) => {
    if (!pointer.buttons) return;
    overview.setPointerCapture(pointer.pointerId);
    const span = Math.min(chart.until - chart.from, (run.end - run.start) / 4);
    chart.show(
      run.start + (pointer.offsetX / overview.clientWidth) * (run.end - run.start) - span / 2,
      span,
    );
    moved();
  };
}

function listenToKeys() {
  /** @type {Record<string, () => void>} */
  const keys = {
    "+": () => zoom(1 / 2),
    "=": () => zoom(1 / 2),
    "-": () => zoom(2),
    0: showWhole,
    v: goToViolation,
    "/": () => search.select(),
    ArrowLeft: () => pan(-1 / 5),
    ArrowRight: () => pan(1 / 5),
    ArrowUp: () => step(-1),
    ArrowDown: () => step(1),
  };
  addEventListener("keydown", (press) => {
    if (press.target === search && press.key === "Enter") return step(press.shiftKey ? -1 : 1);
    const isTyped =
      press.target === partitions ||
      (press.target === search && !/^Arrow(Up|Down)/.test(press.key));
    if (isTyped || press.ctrlKey || press.metaKey || press.altKey || !keys[press.key]) return;
    press.preventDefault();
    keys[press.key]();
  });
}

function fillHeader() {
  document.title = `${data.title} · Driftless`;
  find("#title").textContent = data.title;
  const parties = (/** @type {string} */ sort) => {
    const number = run.parties.filter((party) => party.sort === sort).length;
    return `${number} ${sort}${number === 1 ? "" : "s"}`;
  };
  const facts = [
    parties("node"),
    parties("client"),
    `${count(run.events.length)} events`,
    duration(run.end - run.start),
  ];
  if (!run.violation) facts.push("no violation");
  if (data.cut) facts.push(`texts are cut after ${data.cut} characters`);
  find("#summary").textContent = facts.join(" · ");
  find("#violation").hidden = !run.violation;
  find("#violation b").textContent = "Violation";
  find("#violation span").textContent = run.violation?.text ?? "";
}

function fillControls() {
  for (const family of FAMILIES.filter((it) => run.events.some((event) => event.family === it))) {
    const button = element("button", dot(family), family);
    button.ariaPressed = "true";
    button.onclick = () => {
      if (!hidden.delete(family)) hidden.add(family);
      button.ariaPressed = String(!hidden.has(family));
      select();
    };
    find("#families").append(button);
  }
  partitions.append(
    ...run.partitions.map((partition) => new Option(`p${partition}`, String(partition))),
  );
  // The bands of many partitions are too thin to read.
  const blamed = run.partitions.find((it) => run.violation?.text.match(`partition ${it}\\b`));
  if (run.partitions.length > 3) partitions.value = String(blamed ?? "");
  for (const button of find("#tabs").querySelectorAll("button"))
    button.onclick = () => showTab(button.dataset.tab ?? "");
  search.oninput = partitions.onchange = select;
  find("#in").onclick = () => zoom(1 / 2);
  find("#out").onclick = () => zoom(2);
  find("#whole").onclick = showWhole;
  find("#violation").onclick = goToViolation;
}

fillHeader();
fillControls();
listenToPointer();
listenToKeys();
new ResizeObserver(draw).observe(canvas);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
  chart.readColours();
  draw();
});
select();
showWhole();
showTab("event");
goToViolation();
