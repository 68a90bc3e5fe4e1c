// Draws a run: time goes to the right, and each node and client has a lane.

import { FAMILIES, firstAt, isMessage } from "./run.js";

/** @typedef {import("./run.js").Item} Item */
/** @typedef {import("./run.js").Run} Run */
/** @typedef {{top: number, height: number, axis: number}} Lane */
/** @typedef {[number, number, number, number]} Four */

/** Pixels for the names of lanes, and for the scale of time. */
const [LEFT, TOP] = [76, 24];
/** The heights of lanes, in relation to each other. */
const WEIGHTS = { cluster: 1.7, node: 5, client: 1 };
/** The shortest range of time that can be shown, in microseconds. */
const SHORTEST = 50;
const COLOURS = [
  "card",
  "ink",
  "faint",
  "rule",
  "grid",
  "accent",
  "bad",
  "leader",
  "candidate",
  "follower",
  "lasting",
  "down",
];
const FONT = "system-ui, sans-serif";

/**
 * Clears a canvas, and gives it one pixel for each pixel of the screen.
 * @param {HTMLCanvasElement} canvas
 */
function begin(canvas) {
  canvas.width = Math.round(canvas.clientWidth * devicePixelRatio);
  canvas.height = Math.round(canvas.clientHeight * devicePixelRatio);
  const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  pen.scale(devicePixelRatio, devicePixelRatio);
  pen.textBaseline = "middle";
  return pen;
}

/** @param {CanvasRenderingContext2D} pen @param {Four} ends */
function stroke(pen, [x0, y0, x1, y1]) {
  pen.beginPath();
  pen.moveTo(x0, y0);
  pen.lineTo(x1, y1);
  pen.stroke();
}

/** @param {number} x @param {number} y @param {Four} ends */
function distance(x, y, [x0, y0, x1, y1]) {
  const [dx, dy] = [x1 - x0, y1 - y0];
  const part = Math.min(1, Math.max(0, ((x - x0) * dx + (y - y0) * dy) / (dx * dx + dy * dy || 1)));
  return Math.hypot(x - x0 - part * dx, y - y0 - part * dy);
}

export class Chart {
  /** @param {Run} run @param {HTMLCanvasElement} canvas @param {HTMLCanvasElement} overview */
  constructor(run, canvas, overview) {
    this.run = run;
    this.canvas = canvas;
    this.overview = overview;
    this.from = run.start;
    this.until = run.end;
    /** The events that the switches let pass. */
    this.events = run.events;
    /** @type {Set<Item> | null} Those that a search has found. */
    this.found = null;
    /** @type {number | null} */
    this.partition = null;
    /** @type {Item | undefined} */
    this.chosen = undefined;
    /** @type {Item | undefined} */
    this.hovered = undefined;
    /** @type {Lane[]} */
    this.lanes = [];
    /** @type {{item: Item, ends: Four}[]} The events of the last drawing. */
    this.drawn = [];
    /** @type {{item: Item, box: Four}[]} The bands of the last drawing. */
    this.boxes = [];
    /** @type {Record<string, string>} */
    this.colours = {};
    this.width = 1;
    this.isSparse = true;
    this.rows = this.rowsOfFaults();
    this.pen = begin(canvas);
    this.readColours();
  }

  /** A canvas does not know the variables of a style, so an element has to work them out. */
  readColours() {
    for (const name of [...COLOURS, ...FAMILIES]) {
      this.canvas.style.color = `var(--${name})`;
      this.colours[name] = getComputedStyle(this.canvas).color;
    }
  }

  /** Faults that overlap in a lane get different rows. */
  rowsOfFaults() {
    /** @type {Map<Item, number>} */
    const rows = new Map();
    const ends = this.run.parties.map(() => /** @type {number[]} */ ([]));
    for (const band of this.run.bands.filter(({ kind }) => kind === "lasting")) {
      const free = ends[band.party].findIndex((end) => end <= band.at + 1);
      const row = free < 0 ? ends[band.party].length : free;
      ends[band.party][row] = band.at + band.span;
      rows.set(band, row);
    }
    return rows;
  }

  /** @param {number} time */
  x(time) {
    return LEFT + ((time - this.from) / (this.until - this.from)) * (this.width - LEFT);
  }

  /** @param {number} x */
  timeAt(x) {
    return this.from + ((x - LEFT) / (this.width - LEFT)) * (this.until - this.from);
  }

  /**
   * Shows a range of time, as far as the run has it.
   * @param {number} from @param {number} span
   */
  show(from, span) {
    span = this.bounded(span);
    this.from = Math.max(Math.min(from, this.run.end - span * 0.9), this.run.start - span * 0.01);
    this.until = this.from + span;
  }

  /** @param {number} factor @param {number} around The time that stays in its place. */
  zoom(factor, around) {
    const before = this.until - this.from;
    const span = this.bounded(before * factor);
    this.show(around - ((around - this.from) * span) / before, span);
  }

  /** @param {number} span */
  bounded(span) {
    return Math.min(Math.max(span, SHORTEST), (this.run.end - this.run.start) * 1.04);
  }

  /**
   * The event near a point, or else the band under it.
   * @param {number} x @param {number} y
   */
  itemAt(x, y) {
    let best,
      least = 6;
    for (const { item, ends } of this.drawn) {
      const isPoint = ends[0] === ends[2] && ends[1] === ends[3];
      const away = distance(x, y, ends) - (isPoint ? 3 : 0);
      if (away < least) [best, least] = [item, away];
    }
    const holds = (/** @type {Four} */ [left, top, width, height]) =>
      x >= left && x <= left + width && y >= top && y <= top + height;
    return x < LEFT ? undefined : (best ?? this.boxes.findLast(({ box }) => holds(box))?.item);
  }

  draw() {
    this.pen = begin(this.canvas);
    this.width = this.canvas.clientWidth;
    this.drawLanes();
    this.pen.beginPath();
    this.pen.rect(LEFT, 0, this.width, this.canvas.clientHeight);
    this.pen.clip();
    this.drawScale();
    this.placeEvents();
    this.drawEventsAndBands();
    this.drawLabels();
    for (const item of [this.hovered, this.chosen]) if (item) this.stress(item);
    this.drawViolation();
    this.drawOverview();
  }

  drawLanes() {
    const { pen, colours } = this;
    const weights = this.run.parties.map(({ sort }) => WEIGHTS[sort]);
    const unit = Math.min(
      40,
      (this.canvas.clientHeight - TOP - 4) / weights.reduce((sum, it) => sum + it),
    );
    let top = TOP;
    this.lanes = this.run.parties.map(({ name, sort }, place) => {
      const height = weights[place] * unit;
      const lane = {
        top,
        height,
        axis: Math.round(top + height * (sort === "node" ? 0.42 : 0.5)) + 0.5,
      };
      pen.fillStyle = colours.rule;
      if (this.run.parties[place - 1]?.sort !== "client")
        pen.fillRect(0, Math.round(top), this.width, 1);
      pen.fillStyle = sort === "node" ? colours.rule : colours.grid;
      if (sort !== "cluster") pen.fillRect(LEFT, lane.axis - 0.5, this.width, 1);
      pen.font = sort === "node" ? `600 14px ${FONT}` : `${Math.min(12, height)}px ${FONT}`;
      pen.fillStyle = sort === "node" ? colours.ink : colours.faint;
      pen.fillText(name, 12, lane.axis, LEFT - 16);
      top += height;
      return lane;
    });
  }

  drawScale() {
    const { pen, colours } = this;
    const least = ((this.until - this.from) * 110) / Math.max(1, this.width - LEFT);
    const power = 10 ** Math.floor(Math.log10(Math.max(1, least)));
    const step = power * ([1, 2, 5].find((factor) => factor * power >= least) ?? 10);
    const flag = this.x(this.run.violation?.at ?? Infinity) - 70;
    const digits = Math.max(0, 3 - Math.floor(Math.log10(step) + 1e-9));
    pen.font = `11px ${FONT}`;
    for (
      let time = Math.max(0, Math.ceil(this.from / step)) * step;
      time < this.until;
      time += step
    ) {
      const x = Math.round(this.x(time));
      pen.fillStyle = colours.grid;
      pen.fillRect(x, 6, 1, this.canvas.clientHeight);
      pen.fillStyle = colours.faint;
      if (Math.abs(flag - x) > 75)
        pen.fillText(`${(time / 1000).toFixed(digits)} ms`, x + 5, TOP / 2 + 1);
    }
  }

  /** Faults lie above the axis of a node. Its roles lie below, one row for each partition. */
  drawBands() {
    const isShown = (/** @type {Item} */ band) =>
      band.at < this.until &&
      band.at + band.span > this.from &&
      (band.partition === null || this.partition === null || band.partition === this.partition);
    const bands = this.run.bands.filter(isShown);
    const withRoles = new Set(this.run.bands.map((band) => band.partition));
    const partitions = this.run.partitions.filter(
      (it) => withRoles.has(it) && (this.partition ?? it) === it,
    );
    const rows = this.lanes.map(() => 1);
    for (const band of bands)
      rows[band.party] = Math.max(rows[band.party], (this.rows.get(band) ?? 0) + 1);
    const isWhole = (/** @type {Item} */ { kind }) => Number(kind === "down" || kind === "paused");
    this.boxes = bands
      .sort((one, other) => isWhole(other) - isWhole(one))
      .map((item) => {
        const { top, height, axis } = this.lanes[item.party];
        const left = Math.max(LEFT, this.x(item.at));
        const width = Math.max(1, Math.min(this.width, this.x(item.at + item.span)) - left);
        let [y, thick] = [top + 1, height];
        if (item.kind === "lasting") {
          thick = Math.min(
            17,
            ((item.party ? axis - 4 : top + height) - top - 2) / rows[item.party],
          );
          y = top + 3 + thick * (this.rows.get(item) ?? 0);
        } else if (item.partition !== null) {
          thick = Math.min(18, (top + height - axis - 7) / partitions.length);
          y = axis + 5 + thick * partitions.indexOf(item.partition);
        }
        return { item, box: /** @type {Four} */ ([left, y, width, thick > 3 ? thick - 1 : thick]) };
      });
    for (const { item, box } of this.boxes) {
      this.pen.globalAlpha = item.kind === "down" ? 0.6 : item.kind === "paused" ? 0.3 : 1;
      this.pen.fillStyle = this.colours[isWhole(item) ? "down" : item.kind];
      this.pen.beginPath();
      this.pen.roundRect(...box, isWhole(item) ? 0 : 2);
      this.pen.fill();
    }
  }

  /**
   * Where the line of an event begins and ends. Most events are points.
   * @param {Item} event @returns {Four}
   */
  ends({ at, span, party, peer, kind }) {
    const [x, y, other] = [this.x(at), this.lanes[party].axis, this.lanes[peer ?? party].axis];
    if (kind === "message") return [x, y, this.x(at + span), other];
    if (isMessage(kind))
      return [x, y, x + 7, y + Math.sign(other - y) * Math.min(26, 9 + Math.abs(other - y) / 14)];
    return kind === "answer" ? [this.x(at - span), y, x, y] : [x, y, x, y];
  }

  placeEvents() {
    this.drawn = [];
    // Of events that would cover the same pixels, one is enough.
    const taken = new Set();
    for (const item of this.events) {
      const [early, late] = item.kind === "answer" ? [item.span, 0] : [0, item.span];
      if (item.at + late < this.from || item.at - early > this.until) continue;
      const ends = this.ends(item);
      const place = `${ends[0] | 0} ${ends[1]} ${ends[2] >> 2} ${ends[3]} ${item.kind} ${this.found?.has(item)}`;
      if (taken.size < taken.add(place).size) this.drawn.push({ item, ends });
    }
  }

  /** Many lines fade, and lie behind the bands. Few lines lie in front, and have heads. */
  drawEventsAndBands() {
    const lines = this.drawn.filter(({ item }) => isMessage(item.kind));
    const points = this.drawn.filter(({ item }) => !isMessage(item.kind));
    const strength = Math.min(0.85, Math.max(0.04, (0.3 * this.width) / (lines.length + 1)));
    this.isSparse = lines.length < this.width / 3;
    const draw = (/** @type {typeof lines} */ events, /** @type {number} */ usual) => {
      for (const { item, ends } of events) {
        this.pen.globalAlpha = !this.found ? usual : this.found.has(item) ? 1 : usual / 7;
        this.drawEvent(item, ends, this.isSparse);
      }
    };
    if (!this.isSparse) draw(lines, strength);
    this.drawBands();
    if (this.isSparse) draw(lines, strength);
    draw(points, 0.9);
    this.pen.globalAlpha = 1;
  }

  /** @param {Item} event @param {Four} ends @param {boolean} inFull */
  drawEvent(event, ends, inFull) {
    const { pen, colours } = this;
    const [x0, y0, x, y] = ends;
    const isBad =
      event.kind === "lost" || (event.kind === "answer" && / -> -[A-Z]/.test(event.text));
    pen.strokeStyle = pen.fillStyle = isBad ? colours.bad : colours[event.family];
    if (isMessage(event.kind)) {
      pen.setLineDash(event.kind === "in flight" ? [2, 2] : []);
      stroke(pen, ends);
      pen.setLineDash([]);
      if (event.kind === "lost") {
        stroke(pen, [x - 3, y - 3, x + 3, y + 3]);
        stroke(pen, [x - 3, y + 3, x + 3, y - 3]);
      } else if (inFull) {
        this.drawHead(ends);
      }
    } else if (event.kind === "answer") {
      const half = Math.min(3, this.lanes[event.party].height / 4);
      pen.fillRect(Math.max(0, x0), y0 - half, Math.max(1.5, x - Math.max(0, x0)), 2 * half);
    } else if (event.kind === "command") {
      pen.fillRect(x, y - 3, 1, 6);
    } else if (event.kind === "commit") {
      pen.globalAlpha *= inFull ? 1 : 0.4;
      pen.fillRect(x - 0.5, y - 3, 1, 6);
    } else if (event.kind !== "effect") {
      const radius = event.family === "faults" ? 4.5 : inFull ? 3.5 : 2.5;
      pen.beginPath();
      for (const [dx, dy] of [
        [-1, 0],
        [0, -1],
        [1, 0],
        [0, 1],
      ])
        pen.lineTo(x + dx * radius, y + dy * radius);
      pen.fill();
    }
    if (inFull && event.family === "clients" && event.peer !== null) {
      const there = this.lanes[event.peer].axis;
      /** @type {Four} */
      const link = event.kind === "answer" ? [x, there, x, y] : [x, y, x, there];
      pen.globalAlpha *= pen.lineWidth > 1 ? 1 : 0.3;
      stroke(pen, link);
      this.drawHead(link);
    }
  }

  /** @param {Four} ends */
  drawHead([x0, y0, x, y]) {
    const angle = Math.atan2(y - y0, x - x0);
    this.pen.beginPath();
    this.pen.moveTo(x, y);
    for (const turn of [-0.38, 0.38])
      this.pen.lineTo(x - 7 * Math.cos(angle + turn), y - 7 * Math.sin(angle + turn));
    this.pen.fill();
  }

  /** Writes the texts of bands, and those of events that have room beside them. */
  drawLabels() {
    const { pen, colours } = this;
    for (const {
      item,
      box: [x, y, width, height],
    } of this.boxes) {
      pen.font = `${Math.min(11, height + 1)}px ${FONT}`;
      pen.fillStyle = item.kind === "follower" ? colours.faint : colours.ink;
      const short =
        item.partition === null ? item.kind.replace("lasting", "") : `p${item.partition}`;
      const term =
        item.kind === "leader" ? `${short} ${item.text.slice(item.text.indexOf("term"))}` : short;
      const text = [item.text, term, short].find((it) => pen.measureText(it).width + 10 < width);
      const middle = height > 18 ? this.lanes[item.party].axis : y + height / 2 + 0.5;
      if (text && height >= 7.5) pen.fillText(text, x + (height > 18 ? 8 : 5), middle);
    }
    pen.font = `11px ${FONT}`;
    pen.strokeStyle = colours.card;
    pen.lineWidth = 3;
    pen.lineJoin = "round";
    const free = this.lanes.map(() => this.width);
    for (const {
      item,
      ends: [, , x, y],
    } of this.drawn.toReversed()) {
      const isClient =
        this.isSparse && item.kind === "answer" && this.lanes[item.party].height >= 12;
      if (
        !(isClient || ["fault", "script", "ring"].includes(item.kind)) ||
        this.found?.has(item) === false
      )
        continue;
      // A band that begins with a fault has its text in the same place.
      if (this.boxes.some(({ item: band }) => band.at === item.at && band.party === item.party))
        continue;
      const text = item.text.length > 48 ? `${item.text.slice(0, 47)}…` : item.text;
      if (x + pen.measureText(text).width + 14 < free[item.party]) {
        pen.fillStyle = item.kind === "fault" ? colours.bad : colours.ink;
        pen.strokeText(text, x + 8, y);
        pen.fillText(text, x + 8, y);
        free[item.party] = x;
      }
      if (isClient) free[item.party] = Math.min(free[item.party], this.x(item.at - item.span));
    }
    pen.lineWidth = 1;
  }

  /** @param {Item} item */
  stress(item) {
    const { pen } = this;
    const box = this.boxes.find((it) => it.item === item)?.box;
    pen.save();
    pen.lineWidth = 2.5;
    pen.strokeStyle = this.colours.accent;
    if (box) {
      pen.strokeRect(...box);
    } else if (!this.run.bands.includes(item) && item.kind !== "violation") {
      const ends = this.ends(item);
      pen.beginPath();
      pen.arc(this.x(item.at), ends[1], 7, 0, 2 * Math.PI);
      pen.stroke();
      this.drawEvent(item, ends, true);
    }
    pen.restore();
  }

  drawViolation() {
    const { pen, colours } = this;
    if (!this.run.violation) return;
    const x = Math.round(this.x(this.run.violation.at));
    pen.fillStyle = colours.bad;
    pen.fillRect(x - 1, 4, 2, this.canvas.clientHeight);
    this.run.parties.forEach(({ name }, place) => {
      if (!this.run.blamed.includes(name)) return;
      pen.beginPath();
      pen.arc(x, this.lanes[place].axis, 5.5, 0, 2 * Math.PI);
      pen.fill();
    });
    pen.font = `600 11px ${FONT}`;
    const width = pen.measureText("violation").width + 14;
    pen.beginPath();
    pen.roundRect(x - width + 1, 3, width, TOP - 6, [4, 0, 0, 4]);
    pen.fill();
    pen.fillStyle = colours.card;
    pen.fillText("violation", x - width + 8, TOP / 2 + 0.5);
  }

  /** The whole run: how many events it has where, its faults, and the range that is shown. */
  drawOverview() {
    const { colours, run } = this;
    const [pen, width, height] = [
      begin(this.overview),
      this.overview.clientWidth,
      this.overview.clientHeight,
    ];
    const x = (/** @type {number} */ time) =>
      ((time - run.start) / (run.end - run.start)) * (width - 3);
    const events = this.found ? [...this.found] : this.events;
    const edge = (/** @type {number} */ bar) =>
      firstAt(events, run.start + ((run.end - run.start) * bar * 3) / (width - 3));
    const counts = Array.from({ length: width / 3 }, (_, bar) => edge(bar + 1) - edge(bar));
    const most = Math.max(1, ...counts);
    pen.fillStyle = this.found ? colours.accent : colours.down;
    counts.forEach((count, bar) =>
      pen.fillRect(bar * 3, height, 2, -Math.sqrt(count / most) * (height - 8)),
    );
    pen.fillStyle = colours.bad;
    for (const event of run.events) {
      if (event.kind === "fault") pen.fillRect(x(event.at), 0, 1.5, 5);
    }
    if (run.violation) pen.fillRect(x(run.violation.at) - 1, 0, 3, height);
    const wide = Math.max(4, x(this.until) - x(this.from));
    /** @type {Four} */
    const shown = [Math.min(x(this.from), width - 5), 0.5, wide, height - 1];
    pen.strokeStyle = pen.fillStyle = colours.accent;
    pen.strokeRect(...shown);
    pen.globalAlpha = 0.12;
    pen.fillRect(...shown);
  }
}
