// Counts in cluster mode until the input ends: a part of the measurement `elastic`.
const { Cluster } = require("ioredis");

const KEYS = 64;
const client = new Cluster([{ host: "127.0.0.1", port: Number(process.argv[2]) }]);
process.stdin.resume();
// Without a cluster, the last command would wait for ever.
process.stdin.on("end", () => setTimeout(() => process.exit(1), 10000).unref());

client.once("ready", async () => {
  console.log(require("ioredis/package.json").version);
  const errors = [];
  let [answered, wrong, longest] = [0, 0, 0];
  while (!process.stdin.readableEnded) {
    const begun = performance.now();
    try {
      wrong += (await client.incr(`node:${answered % KEYS}`)) !== Math.floor(answered / KEYS) + 1;
      answered += 1;
    } catch (error) {
      errors.push(String(error));
    }
    longest = Math.max(longest, performance.now() - begun);
  }
  console.log(JSON.stringify([answered, errors, wrong, Math.round(longest)]));
  client.disconnect();
});
