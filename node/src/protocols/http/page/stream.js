// Follows the messages of the node, and finds out why they have stopped.

import { Refusal, request, urlOf } from "./dom.js";

/** @import { Loss, State } from "./types.d.ts" */

/** A frozen node closes no connection, so this much silence counts as a loss. */
const SILENCE_MS = 6000;
const PROBE_MS = 2000;
const RETRY_MS = 2000;

/**
 * Follows the node, and starts over after a loss. `EventSource` would hide the status of an error.
 * @param {(state: State, before: State | null) => void} show Gets the previous message of the same connection too.
 * @param {(loss: Loss) => void} showLoss
 */
export async function follow(show, showLoss) {
  for (;;) {
    let loss;
    try {
      await read(show);
    } catch (error) {
      loss = error instanceof Refusal ? lossOf(error) : undefined;
    }
    loss ??= await probe();
    showLoss(loss);
    // Each further attempt would count in ACL LOG.
    if (loss.cause === "login") return;
    await new Promise((resume) => setTimeout(resume, RETRY_MS));
  }
}

/** Reads one connection to its end. @param {(state: State, before: State | null) => void} show */
async function read(show) {
  const connection = new AbortController();
  const watch = () => setTimeout(() => connection.abort(), SILENCE_MS);
  let watchdog = watch();
  /** @type {State | null} */
  let before = null;
  try {
    for await (const state of messages(await request("live", connection.signal))) {
      clearTimeout(watchdog);
      watchdog = watch();
      try {
        show(state, before);
      } catch (error) {
        // A fault of the page is no loss of the connection.
        reportError(error);
      }
      before = state;
    }
  } finally {
    clearTimeout(watchdog);
    connection.abort();
  }
}

/** The node sends each message as one line of JSON. @param {Response} response @returns {AsyncGenerator<State>} */
async function* messages({ body }) {
  if (!body) return;
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let unfinished = "";
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    const lines = (unfinished + piece.value).split("\n");
    unfinished = lines.pop() ?? "";
    for (const line of lines) if (line.startsWith("data: ")) yield JSON.parse(line.slice("data: ".length));
  }
}

/** Only the node knows causes. Any other error may come from a proxy. @param {Refusal} refusal @returns {Loss | undefined} */
function lossOf({ status, problems }) {
  if (status === 401) return { cause: "login", problems: [] };
  return problems.length ? { cause: "unready", problems } : undefined;
}

/** A node lets a login wait while it lacks the users, but answers its probe at once. @returns {Promise<Loss>} */
async function probe() {
  try {
    const response = await fetch(urlOf("health/ready"), { signal: AbortSignal.timeout(PROBE_MS) });
    /** @type {{reason?: string, problem?: string}} */
    const { reason, problem } = await response.json();
    if (reason) return { cause: "unready", problems: problem ? [reason, problem] : [reason] };
  } catch {
    // The node is silent here too.
  }
  return { cause: "silence", problems: [] };
}
