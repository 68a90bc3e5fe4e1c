// What the checks of both libraries share. It mirrors ../common.py.
import { crc32 } from "node:zlib";
import { Embeddings } from "@langchain/core/embeddings";
// Both libraries need release 4 of node-redis.
import { createClient } from "redis";

/**
 * @typedef {{url: string, name: string}} Place
 * @typedef {{write(number: number): Promise<unknown>, read(): Promise<number[]>}} Ledger
 */

export const DIMENSIONS = 64;

/** Counts words. So texts are close if they have words in common. */
export class WordCounts extends Embeddings {
  constructor() {
    super({});
  }

  /** @param {string[]} texts */
  embedDocuments(texts) {
    return Promise.all(texts.map((text) => this.embedQuery(text)));
  }

  /** @param {string} text */
  async embedQuery(text) {
    const vector = new Array(DIMENSIONS).fill(0);
    for (const word of text.toLowerCase().split(" ")) vector[crc32(word) % DIMENSIONS] += 1;
    return vector;
  }
}

/**
 * A client that outlasts the end of its node, and connects again.
 * @param {Place} place
 */
export async function connect({ url }) {
  const client = createClient({ url }).on("error", () => {});
  await client.connect();
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.disconnect() });
}
