// The banner above every tab: whether the cluster is healthy, and what to do if it is not.

import { STATUS_COLOURS, element, fill, find, withSwatch } from "./dom.js";
import { address, clock, readableLines, several, withBinaryUnits } from "./format.js";

/** @import { Loss, Member, Placement, State } from "./types.d.ts" */

/** The verdict and the list of nodes already show these problems. */
const SHOWN = /^node \d+ is dead$|^\d+ of \d+ partitions have no leader$/;

/** @param {State} state */
export function showHealth(state) {
  showVerdict(...verdict(state));
  const { nodes, partitions, eventual } = state;
  const layout = eventual
    ? `${partitions.length} consensus and ${eventual.partitions} eventual partitions`
    : several(partitions.length, "partition");
  const copies = several(state.replication_factor, "copy", "copies");
  fill("#who", `${several(nodes.length, "node")} · ${layout} · ${copies} of each key · seen from ${state.node_id}, version ${state.version}`);
  fill("#members", ...nodes.map((node) => element("li", "", chip(node, state))));
  fill("#problems", ...state.problems.filter((problem) => !SHOWN.test(problem)).map(sentence));
  fill("#notes", ...state.notes.map(sentence));
}

/** Says why the page stands still, and what to do. @param {Loss} loss @param {State | null} state The last message. */
export function showLoss({ cause, problems }, state) {
  const node = state?.node_id ?? "this node";
  const shown = state ? `The page shows the state at ${clock(state.at)}` : "The page has no state yet";
  fill("#notes");
  if (cause === "login") {
    showVerdict("lost", `Log in again: ${node} does not accept your login`);
    fill("#who", `${shown}.`);
    fill("#problems", Object.assign(element("button", "", "Log in"), { onclick: () => location.reload() }));
    return;
  }
  showVerdict("lost", cause === "unready" ? `Not serving: ${node} is up, but not ready` : `No connection to ${node}`);
  fill("#who", `${shown}, and keeps trying.`);
  // A node that answers knows more about the others than the last message does, once it has loaded.
  const knowsOthers = cause === "unready" && !problems.some((problem) => problem.includes("is loading"));
  fill("#problems", ...problems.map(sentence), ...knowsOthers ? [] : otherPages(state));
}

/** Offers the pages of the other nodes. @param {State | null} state */
function otherPages(state) {
  // A node that is cut off takes the others for dead, so their last status does not matter.
  const others = state?.nodes.filter((node) => node.node_id !== state.node_id && node.ports.http > 0) ?? [];
  const links = others.map((node) => Object.assign(element("a", "", node.node_id), { href: pageOf(node) }));
  return links.length ? ["The cluster may still serve. See it from ", ...links.flatMap((link) => [link, " "])] : [];
}

/** The partitions that serve no keys. @param {State} state */
export function unserved({ partitions, eventual }) {
  return {
    consensus: partitions.filter((partition) => !partition.served).length,
    eventual: eventual ? eventual.partitions - eventual.served : 0,
  };
}

/** Whether each key has a node that counts it. @param {State} state */
export const servesAll = (state) => Object.values(unserved(state)).every((partitions) => !partitions);

/** @param {State} state @returns {[mood: string, text: string]} */
function verdict(state) {
  const { consensus, eventual } = unserved(state);
  if (consensus || eventual) return ["bad", outage(state)];
  const down = state.nodes.filter((node) => node.status !== "alive");
  if (down.length > 2) return ["warn", `Serving, but ${down.length} nodes are down`];
  if (down.length) return ["warn", `Serving, but ${down.map((node) => `${node.node_id} ${plight(node)}`).join(" and ")}`];
  return state.problems.length ? ["warn", `Serving, with ${several(state.problems.length, "problem")}`] : ["good", "Healthy"];
}

/** The headline while some partitions serve no keys. @param {State} state */
export function outage(state) {
  const { consensus, eventual } = unserved(state);
  const lack = state.partitions.every((it) => it.served || lacksMajority(it, state)) ? "majority" : "leader";
  const unreached = `${eventual} of ${several(state.eventual?.partitions ?? 0, "eventual partition")} without a replica`;
  if (!consensus || consensus < state.partitions.length) {
    const leaderless = `${consensus} of ${several(state.partitions.length, "partition")} without a ${lack}`;
    return `Part of the cluster is down: ${[consensus && leaderless, eventual && unreached].filter(Boolean).join(", and ")}`;
  }
  if (!state.eventual?.served) return `The cluster is down: no ${lack}`;
  return `The cluster is down: no ${lack}. ${eventual ? "Some" : "Only"} eventual keys are served`;
}

/** @param {Placement} partition @param {State} state */
function lacksMajority({ replicas }, { nodes }) {
  const alive = nodes.filter((node) => node.status === "alive" && replicas.includes(node.node_id));
  return 2 * alive.length <= replicas.length;
}

/** @param {string} mood @param {string} text */
function showVerdict(mood, text) {
  find("#health").dataset.mood = mood;
  fill("#state", text);
  document.title = mood === "good" ? "Driftless" : `${text} · Driftless`;
}

/** @param {Member} node */
const plight = (node) => node.status === "left" ? "has left" : `is ${node.status}`;

/** The same tab at another node. @param {Member} node */
const pageOf = (node) => `${location.protocol}//${address(node.host, node.ports.http)}/${location.hash}`;

/** @param {Member} node @param {State} state */
function leadership({ node_id: name }, { partitions }) {
  const led = partitions.filter((partition) => partition.leader === name).length;
  if (!led) return "";
  return led === partitions.length ? " is the leader" : ` leads ${led}`;
}

/** @param {Member} node @param {State} state */
function chip(node, state) {
  const isOwn = node.node_id === state.node_id;
  const role = node.status === "alive" ? leadership(node, state) : ` ${plight(node)}`;
  const label = withSwatch(STATUS_COLOURS[node.status], node.node_id + role);
  if (!isOwn && node.status === "alive" && node.ports.http > 0) return Object.assign(element("a", node.status, label), { href: pageOf(node) });
  return Object.assign(element("span", node.status, label), { ariaCurrent: isOwn ? "true" : null });
}

/** A message of the node, which has its commands between backticks. @param {string} text */
function sentence(text) {
  const parts = readableLines(withBinaryUnits(text)).replace(/^./, (first) => first.toUpperCase()).split("`");
  return element("p", "", ...parts.map((part, at) => at % 2 ? element("code", "", part) : part));
}
