// Adds new words to a set, and prints each one that is acknowledged.
const { randomUUID } = require("node:crypto");
const { readFileSync } = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const Redis = require("ioredis");

async function write() {
  const client = new Redis(process.env.REDIS_URL, { tls: { ca: readFileSync("cluster/ca.pem") } });
  client.on("error", (error) => console.log("error", error.message));
  for (;;) {
    const word = randomUUID().replaceAll("-", "");
    try {
      await client.sadd("written", word);
      console.log("acknowledged", word, Date.now() / 1000);
    } catch (error) {
      console.log("error", error.message);
    }
    await setTimeout(100);
  }
}

write();
