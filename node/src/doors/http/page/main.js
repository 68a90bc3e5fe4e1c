// Puts the page together: the tabs, and the stream of messages from the node.

import { BackupList } from "./backups.js";
import { showCache } from "./cache.js";
import { Clients } from "./clients.js";
import { Commands } from "./commands.js";
import { fill, log, urlOf } from "./dom.js";
import { RecentErrors } from "./errors.js";
import { showHealth, showLoss } from "./health.js";
import { showIndexes } from "./indexes.js";
import { KeyBrowser } from "./keys.js";
import { LargestKeys } from "./largest.js";
import { Interval } from "./measures.js";
import { showNodes } from "./nodes.js";
import { showOverview } from "./overview.js";
import { Partitions } from "./partitions.js";
import { SlowLog } from "./slow.js";
import { Timeline } from "./timeline.js";
import { Flushes } from "./undo.js";

/** @import { State } from "./types.d.ts" */

/** A frozen node closes no connection, so this much silence counts as a loss. */
const SILENCE_MS = 6000;
const RETRY_MS = 2000;

const backups = new BackupList();
const clients = new Clients();
const commands = new Commands();
const errors = new RecentErrors();
const flushes = new Flushes();
const keys = new KeyBrowser();
const largest = new LargestKeys();
const partitions = new Partitions();
const slowLog = new SlowLog();
const timeline = new Timeline();
/** @type {State | null} */
let last = null;

/** The address names the tab, so links and the back button work. */
function showTab() {
  const links = [...document.querySelectorAll("nav a")].map((link) => /** @type {HTMLAnchorElement} */ (link));
  const chosen = links.find((link) => link.hash === location.hash) ?? links[0];
  for (const link of links) link.ariaCurrent = link === chosen ? "page" : null;
  for (const tab of document.querySelectorAll("[data-tab]")) tab.toggleAttribute("hidden", `#${tab.getAttribute("data-tab")}` !== chosen.hash);
  for (const part of [backups, clients, errors, keys, slowLog]) part.refresh();
}

/** @param {State} state @param {State | null} before The previous message of the same connection. */
function show(state, before) {
  const interval = new Interval(state, before);
  const present = interval.sample();
  showHealth(state);
  showOverview(interval, present);
  showNodes(interval);
  showCache(interval);
  showIndexes(state);
  flushes.show(state);
  errors.show(state, Boolean(present?.errors));
  clients.show(state);
  timeline.show(state, present);
  commands.show(state);
  slowLog.show(state);
  backups.show(state);
  keys.show(state);
  partitions.show(interval);
  // Each connection begins with all events that the node has kept.
  if (!before) fill("#events");
  for (const event of state.events) log("#events", event.at, event.what);
}

/** Follows the node, and starts over after a loss. A browser would give up after an error status. */
function connect() {
  const source = new EventSource(urlOf("live"));
  /** @type {State | null} */
  let before = null;
  let watchdog = setTimeout(giveUp, SILENCE_MS);
  function giveUp() {
    clearTimeout(watchdog);
    source.close();
    showLoss(last);
    setTimeout(connect, RETRY_MS);
  }
  source.onerror = giveUp;
  source.onmessage = (message) => {
    clearTimeout(watchdog);
    watchdog = setTimeout(giveUp, SILENCE_MS);
    /** @type {State} */
    const state = JSON.parse(message.data);
    show(state, before);
    before = last = state;
  };
}

addEventListener("hashchange", showTab);
showTab();
connect();
largest.sample();
