// BullMQ: `add FROM TO` adds jobs, and `work` completes them.
const timers = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

const connection = { url: process.env.REDIS_URL };
const [action, from, to] = process.argv.slice(2);

async function add() {
  const queue = new Queue("echo", { connection });
  for (let number = Number(from); number < Number(to); number += 1) {
    // Some jobs wait for their time.
    const delay = number % 100 === 99 ? 500 : 0;
    await queue.add("echo", { number }, { jobId: `job-${number}`, delay });
  }
  await queue.close();
}

function work() {
  const echo = (job) => timers.setTimeout(Number(process.env.JOB_MS ?? 0), job.data.number);
  const worker = new Worker("echo", echo, { connection, concurrency: 4 });
  worker.on("error", console.error);
}

({ add, work })[action]();
