// LangGraph's checkpointers and store, from @langchain/langgraph-checkpoint-redis. Its indexes have
// fixed names, so each check has threads and namespaces of its own.
import assert from "node:assert/strict";
import { Annotation, Command, START, StateGraph, interrupt } from "@langchain/langgraph";
import { RedisSaver } from "@langchain/langgraph-checkpoint-redis";
import { ShallowRedisSaver } from "@langchain/langgraph-checkpoint-redis/shallow";
import { RedisStore } from "@langchain/langgraph-checkpoint-redis/store";
import { DIMENSIONS, WordCounts, connect } from "./common.js";

/** @import {Ledger, Place} from "./common.js" */

const NOTES = { food: "likes hot pizza", pet: "has two cats", home: "lives near water" };
const INDEX = { dims: DIMENSIONS, embed: new WordCounts(), fields: ["text"] };

const State = Annotation.Root({
  steps: Annotation({
    reducer: (/** @type {string[]} */ old, /** @type {string[]} */ more) => old.concat(more),
    default: () => [],
  }),
});

/**
 * Drafts, waits for an answer, and sends.
 * @param {RedisSaver | ShallowRedisSaver} checkpointer
 */
function graph(checkpointer) {
  return new StateGraph(State)
    .addNode("draft", () => ({ steps: ["draft"] }))
    .addNode("review", () => ({ steps: [interrupt("send it?")] }))
    .addNode("send", () => ({ steps: ["send"] }))
    .addEdge(START, "draft")
    .addEdge("draft", "review")
    .addEdge("review", "send")
    .compile({ checkpointer });
}

/** @param {string} name */
function thread(name) {
  return { configurable: { thread_id: name } };
}

/** @param {AsyncIterable<{metadata?: {step: number}}>} history */
function steps(history) {
  return Array.fromAsync(history, (it) => it.metadata?.step);
}

/** @param {{key: string}[]} items */
function keys(items) {
  return items.map((it) => it.key).toSorted();
}

/** @param {Place} place */
export async function checkpointer({ url, name }) {
  await using stack = new AsyncDisposableStack();
  const saver = stack.adopt(await RedisSaver.fromUrl(url), (it) => it.end());
  const app = graph(saver);
  const [first, second] = [thread(`${name}-1@b.c`), thread(`${name}-1`)];
  for (const config of [first, second]) await app.invoke({ steps: [] }, config);
  assert.deepEqual((await app.getState(first)).next, ["review"]);
  const sent = await app.invoke(new Command({ resume: "yes" }), first);
  assert.deepEqual(sent, { steps: ["draft", "yes", "send"] });

  assert.deepEqual((await steps(app.getStateHistory(first))).toSorted(), [-1, 0, 1, 2, 3]);
  assert.equal((await steps(app.getStateHistory(first, { limit: 2 }))).length, 2);
  assert.deepEqual(await steps(app.getStateHistory(first, { filter: { source: "input" } })), [-1]);

  await saver.deleteThread(first.configurable.thread_id);
  assert.deepEqual(await steps(saver.list(first)), []);
  const other = await app.invoke(new Command({ resume: "no" }), second);
  assert.deepEqual(other, { steps: ["draft", "no", "send"] });
}

/** @param {Place} place */
export async function shallowCheckpointer({ url, name }) {
  await using stack = new AsyncDisposableStack();
  const saver = stack.adopt(await ShallowRedisSaver.fromUrl(url, { defaultTTL: 10 }), (it) =>
    it.end(),
  );
  const app = graph(saver);
  await app.invoke({ steps: [] }, thread(name));
  await app.invoke(new Command({ resume: "yes" }), thread(name));
  assert.deepEqual((await app.getState(thread(name))).values, { steps: ["draft", "yes", "send"] });
  assert.deepEqual(await steps(saver.list(thread(name))), [3]);
}

/** @param {Place} place */
export async function store({ url, name }) {
  await using stack = new AsyncDisposableStack();
  const items = stack.adopt(await RedisStore.fromConnString(url, { index: INDEX }), (it) =>
    it.close(),
  );
  const [notes, others] = [
    [name, "user-1", "notes"],
    [name, "user-2", "notes"],
  ];
  for (const [key, text] of Object.entries(NOTES)) {
    await items.put(notes, key, { text: "old" });
    await items.put(notes, key, { text, of: key });
  }
  await items.put(others, "pet", { text: "keeps a dog" });
  assert.deepEqual((await items.get(notes, "pet"))?.value, { text: "has two cats", of: "pet" });
  assert.deepEqual((await items.get(others, "pet"))?.value, { text: "keeps a dog" });
  assert.equal(await items.get(others, "food"), null);
  assert.deepEqual(keys(await items.search(notes)), ["food", "home", "pet"]);
  assert.deepEqual(keys(await items.search([name], { filter: { of: "home" } })), ["home"]);
  const [best] = await items.search(notes, { query: "has two cats", limit: 1 });
  assert.deepEqual([best.key, best.score?.toFixed(4)], ["pet", "1.0000"]);
  assert.deepEqual(await items.listNamespaces({ prefix: [name] }), [notes, others]);
  await items.delete(notes, "pet");
  assert.deepEqual(keys(await items.search([name])), ["food", "home", "pet"]);
  assert.equal(await items.get(notes, "pet"), null);
}

/**
 * Each item is a thread, and a query for its history has to find the input.
 * @param {Place} place
 * @returns {Promise<Ledger>}
 */
export async function checkpointerLedger(place) {
  const saver = new RedisSaver(await connect(place));
  const app = graph(saver);
  const prefix = `${place.name}-`;
  return {
    write: (number) => app.invoke({ steps: [] }, thread(prefix + number)),
    async read() {
      const starts = saver.list(null, {
        filter: { source: "input", step: -1, parents: {} },
        limit: 10_000,
      });
      const names = await Array.fromAsync(starts, (it) =>
        String(it.config.configurable?.thread_id),
      );
      return names
        .filter((it) => it.startsWith(prefix))
        .map((it) => Number(it.slice(prefix.length)));
    },
  };
}

/**
 * The second write must find the first one, or it leaves a duplicate.
 * @param {Place} place
 * @returns {Promise<Ledger>}
 */
export async function storeLedger(place) {
  const items = new RedisStore(await connect(place), { index: INDEX });
  await items.setup();
  const namespace = [place.name, "alice"];
  return {
    async write(number) {
      for (const text of ["old", "new"]) await items.put(namespace, String(number), { text });
    },
    read: async () =>
      (await items.search(namespace, { limit: 10_000 })).map((it) => Number(it.key)),
  };
}
