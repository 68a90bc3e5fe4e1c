// BullMQ. The first argument is the prefix of its keys. After it, `add FROM TO` adds jobs, `work`
// completes them, and `drain FROM TO` adds jobs and removes them in one script.
const assert = require("node:assert/strict");
const timers = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");

const connection = { url: process.env.REDIS_URL };
const [prefix, action, from, to] = process.argv.slice(2);

async function add() {
  const queue = new Queue("echo", { connection, prefix });
  for (let number = Number(from); number < Number(to); number += 1) {
    // Some jobs wait for their time.
    const delay = number % 100 === 99 ? 500 : 0;
    await queue.add("echo", { number }, { jobId: `job-${number}`, delay });
  }
  await queue.close();
}

function work() {
  const echo = (job) => timers.setTimeout(Number(process.env.JOB_MS ?? 0), job.data.number);
  const worker = new Worker("echo", echo, { connection, prefix, concurrency: 4 });
  worker.on("error", console.error);
}

async function drain() {
  const queue = new Queue("drained", { connection, prefix });
  const numbers = Array.from({ length: to - from }, (_, at) => Number(from) + at);
  const jobs = numbers.map((number) => ({ name: "echo", data: { number } }));
  for (let at = 0; at < jobs.length; at += 100) {
    await queue.addBulk(jobs.slice(at, at + 100));
  }
  const client = new Redis(connection.url);
  const jobKeys = async () => (await client.keys(`${prefix}:drained:[0-9]*`)).length;
  assert.deepEqual([await queue.count(), await jobKeys()], [jobs.length, jobs.length]);
  await queue.drain();
  assert.deepEqual([await queue.count(), await jobKeys()], [0, 0]);
  await Promise.all([queue.close(), client.quit()]);
  console.log(`BullMQ: drain() has removed ${jobs.length} jobs under the prefix ${prefix}`);
}

({ add, drain, work })[action]();
