// redlock and rate-limiter-flexible, with one client at each node.
const assert = require("node:assert/strict");
const Redis = require("ioredis");
const Redlock = require("redlock");
const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");

const clients = process.argv.slice(2).map((port) => new Redis(Number(port), "127.0.0.1"));

async function redlock() {
  const count = async (client) => {
    // The nodes are one store, so each lock needs only one of them.
    const locks = new Redlock([client], { retryCount: -1, retryDelay: 5, retryJitter: 5 });
    for (let time = 0; time < 20; time += 1) {
      const lock = await locks.lock("redlock", 60_000);
      const before = Number(await client.get("redlock:count"));
      await lock.extend(60_000);
      await client.set("redlock:count", before + 1);
      await lock.unlock();
    }
  };
  await Promise.all(clients.map(count));
  assert.equal(Number(await clients[0].get("redlock:count")), 20 * clients.length);
  console.log("redlock: no increment under the lock is lost");
}

async function rateLimiter() {
  const consume = (storeClient) => {
    const limiter = new RateLimiterRedis({ storeClient, points: 25, duration: 3600 });
    return Array.from({ length: 20 }, () => limiter.consume("visitor"));
  };
  const outcomes = await Promise.allSettled(clients.flatMap(consume));
  const refused = outcomes.filter(({ status }) => status === "rejected");
  refused.forEach(({ reason }) => assert.ok(reason instanceof RateLimiterRes, reason));
  assert.equal(outcomes.length - refused.length, 25);
  console.log(`rate-limiter-flexible: 25 of ${outcomes.length} requests pass`);
}

redlock()
  .then(rateLimiter)
  .then(() => clients.forEach((client) => client.disconnect()));
