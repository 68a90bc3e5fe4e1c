// LangChain's vector stores and chat history, from @langchain/redis.
import assert from "node:assert/strict";
import { Document } from "@langchain/core/documents";
import {
  FluentRedisVectorStore,
  Geo,
  Num,
  RedisChatMessageHistory,
  RedisVectorStore,
  Tag,
  Text,
} from "@langchain/redis";
import { SchemaFieldTypes } from "redis";
import { WordCounts, connect } from "./common.js";

/** @import {Ledger, Place} from "./common.js" */

const DOCUMENTS = [
  { text: "wild horses", genre: ["sci-fi"], year: 1965, by: "Ann Mae Lee", at: "13.4,52.52" },
  { text: "wild garden birds", genre: ["nature"], year: 1984, by: "Bob Ray Lee", at: "13.06,52.4" },
  {
    text: "quiet winter kitchen",
    genre: ["cooking"],
    year: 2020,
    by: "Cy Kim Wu",
    at: "2.35,48.86",
  },
].map(({ text, ...metadata }) => new Document({ pageContent: text, metadata }));

/** @param {Document[]} documents */
function lastWords(documents) {
  return documents.map((it) => it.pageContent.split(" ").at(-1));
}

/** @param {Place} place */
export async function store(place) {
  await using redisClient = await connect(place);
  const options = { redisClient, indexName: place.name, keyPrefix: `${place.name}:` };
  const books = await RedisVectorStore.fromDocuments(
    DOCUMENTS.slice(0, 2),
    new WordCounts(),
    options,
  );
  // It names the next key by the number of documents in FT.INFO.
  await books.addDocuments(DOCUMENTS.slice(2));
  const all = await books.similaritySearch("wild garden");
  assert.deepEqual(lastWords(all), ["birds", "horses", "kitchen"]);
  const [[best, distance]] = await books.similaritySearchWithScore("wild horses", 1);
  assert.deepEqual(best.metadata, DOCUMENTS[0].metadata);
  assert.ok(Math.abs(distance) < 1e-4);
  assert.deepEqual(lastWords(await books.similaritySearch("wild", 3, ["Kim", "Ray"])), [
    "birds",
    "kitchen",
  ]);
  assert.deepEqual(lastWords(await books.asRetriever(1).invoke("birds")), ["birds"]);
  await books.delete({ ids: ["1"] });
  assert.deepEqual(lastWords(await books.similaritySearch("wild garden")), ["horses", "kitchen"]);
  await books.delete({ deleteAll: true });
  assert.equal(await books.checkIndexExists(), false);
  assert.equal(await redisClient.exists(`${place.name}:0`), 0);
}

/** @param {Place} place */
export async function storeWithSchema(place) {
  await using redisClient = await connect(place);
  const customSchema = { year: { type: SchemaFieldTypes.NUMERIC, SORTABLE: true } };
  const options = { redisClient, indexName: place.name, customSchema, ttl: 600 };
  const books = await RedisVectorStore.fromDocuments(DOCUMENTS, new WordCounts(), options);
  const vector = await new WordCounts().embedQuery("winter");
  const [[best]] = await books.similaritySearchVectorWithScoreAndMetadata(vector, 1);
  assert.equal(best.metadata.year, "2020");
  assert.ok((await redisClient.ttl(`doc:${place.name}:2`)) > 0);
  assert.ok(await books.dropIndex(true));
}

/** @param {Place} place */
export async function fluentStore(place) {
  await using redisClient = await connect(place);
  const books = new FluentRedisVectorStore(new WordCounts(), {
    redisClient,
    indexName: place.name,
    customSchema: [
      { name: "genre", type: "tag" },
      { name: "year", type: "numeric", options: { sortable: true } },
      { name: "by", type: "text" },
      { name: "at", type: "geo" },
    ],
  });
  await books.addDocuments(DOCUMENTS);
  assert.equal(await books.checkIndexState(), "default");
  for (const [filter, expected] of /** @type {const} */ ([
    [Tag("genre").eq(["nature", "cooking"]), ["birds", "kitchen"]],
    [Tag("genre").ne("nature").and(Num("year").lt(2000)), ["horses"]],
    [Num("year").between(1965, 1984), ["birds", "horses"]],
    [Text("by").eq("Mae Lee").or(Num("year").gte(2020)), ["horses", "kitchen"]],
    [Text("by").match("lee"), ["birds", "horses"]],
    [Geo("at").within(13.4, 52.5, 50, "km"), ["birds", "horses"]],
    [Geo("at").outside(13.4, 52.5, 10, "km"), ["birds", "kitchen"]],
  ])) {
    const found = await books.similaritySearch("wild garden", 3, filter);
    assert.deepEqual(lastWords(found), expected, filter.toString());
  }
  assert.ok(await books.dropIndex(true));
}

/** @param {Place} place */
export async function chatHistory(place) {
  await using client = await connect(place);
  const history = new RedisChatMessageHistory({ sessionId: place.name, sessionTTL: 600, client });
  await history.addUserMessage("Where are the horses?");
  await history.addAIMessage("In the garden.");
  assert.deepEqual(
    (await history.getMessages()).map((it) => it.type),
    ["human", "ai"],
  );
  await history.clear();
  assert.deepEqual(await history.getMessages(), []);
}

/**
 * The library numbers the keys by FT.INFO. So a count that is too low overwrites an item.
 * @param {Place} place
 * @returns {Promise<Ledger>}
 */
export async function storeLedger(place) {
  const options = { redisClient: await connect(place), indexName: place.name };
  const items = new RedisVectorStore(new WordCounts(), options);
  return {
    write: (number) => items.addDocuments([new Document({ pageContent: String(number) })]),
    read: async () =>
      (await items.similaritySearch("any", 10_000)).map((it) => Number(it.pageContent)),
  };
}
