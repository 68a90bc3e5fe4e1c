// ioredis in Sentinel mode. It counts, prints the port of its node, and waits for the end of its
// input. Meanwhile that node is killed. Then it goes on counting.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const Redis = require("ioredis");

const [name, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client = new Redis({ sentinels, name, maxRetriesPerRequest: null });
// It reports each attempt to reach the dead node.
client.on("error", () => {});

async function count(from, to) {
  for (let number = from; number <= to; number += 1) {
    assert.equal(await client.incr("sentinel:ioredis"), number);
  }
}

async function main() {
  await count(1, 100);
  console.log(client.stream.remotePort);
  await once(process.stdin.resume(), "end");
  await count(101, 200);
  client.disconnect();
}

main();
