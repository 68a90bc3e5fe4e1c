// Puts the page together: the tabs, and the stream of messages from the node.

import { BackupList } from "./backups.js";
import { showCache } from "./cache.js";
import { Clients } from "./clients.js";
import { Commands } from "./commands.js";
import { fill, log } from "./dom.js";
import { RecentErrors } from "./errors.js";
import { showHealth, showLoss } from "./health.js";
import { showIndexes } from "./indexes.js";
import { KeyBrowser } from "./keys.js";
import { LargestKeys } from "./largest.js";
import { Interval } from "./measures.js";
import { showNodes } from "./nodes.js";
import { showOverview } from "./overview.js";
import { Partitions } from "./partitions.js";
import { TopPrefixes } from "./prefixes.js";
import { SlowLog } from "./slow.js";
import { follow } from "./stream.js";
import { Timeline } from "./timeline.js";
import { Flushes } from "./undo.js";

/** @import { State } from "./types.d.ts" */

const backups = new BackupList();
const clients = new Clients();
const commands = new Commands();
const errors = new RecentErrors();
const flushes = new Flushes();
const keys = new KeyBrowser();
const largest = new LargestKeys();
const partitions = new Partitions();
const prefixes = new TopPrefixes((prefix) => largest.open(prefix, "0"));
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
  for (const part of [backups, clients, errors, keys, largest, prefixes, slowLog]) part.refresh();
}

/** @param {State} state @param {State | null} before The previous message of the same connection. */
function show(state, before) {
  last = state;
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
  prefixes.show(state);
  partitions.show(interval);
  // Each connection begins with all events that the node has kept.
  if (!before) fill("#events");
  for (const event of state.events) log("#events", event.at, event.what);
}

addEventListener("hashchange", showTab);
showTab();
follow(show, (loss) => showLoss(loss, last));
