// ioredis with its defaults sends pipelines of GET and INCR: a client of failovers.py.
const Redis = require("ioredis");

/**
 * @param {number} port
 * @param {string} key
 */
async function main(port, key) {
  const client = new Redis(port, "127.0.0.1");
  let [sent, acknowledged] = [0, 0];
  process.stdin.resume();
  while (!process.stdin.readableEnded) {
    sent += 1;
    const [, [error]] = await client.pipeline().get(key).incr(key).exec();
    acknowledged += error ? 0 : 1;
  }
  console.log(`${require("ioredis/package.json").version} ${sent} ${acknowledged}`);
  client.disconnect();
}

main(Number(process.argv[2]), process.argv[3]);
