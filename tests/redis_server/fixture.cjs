// The package `redis-server` of npm starts that program, and reads its log.
const assert = require("node:assert");
const Redis = require("ioredis");
const RedisServer = require("redis-server");

async function main() {
  const server = new RedisServer(6400);
  await server.open();
  const client = new Redis(6400);
  try {
    assert.match(await client.info(), /driftless_version/);
    assert.equal(await client.incr("visits"), 1);
    await assert.rejects(new RedisServer(6400).open(), /Address already in use/);
  } finally {
    client.disconnect();
    await server.close();
  }
  console.log("redis-server of npm: passed");
}

main();
