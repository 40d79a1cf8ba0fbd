// Bee-Queue with its check for stalled jobs. Usage: adapter.mjs app | worker
import Queue from "bee-queue";
import { createRequire } from "node:module";
import { run, serve } from "../kit/jobs.mjs";

const isWorker = process.argv[2] === "worker";
const report = (/** @type {unknown} */ error) => error && console.error(`${error}`);
const queue = new Queue("jobs", {
  redis: { url: process.env.REDIS_URL },
  isWorker,
  getEvents: false,
  activateDelayedJobs: isWorker,
  nearTermWindow: 10_000,
});
queue.on("error", report);
// A queue cannot start while Redis is down, so a supervisor must try again.
await queue.ready().catch(() => process.exit(3));
if (process.env.RELOAD_SCRIPTS) {
  const { buildCache } = createRequire(import.meta.url)("bee-queue/lib/lua");
  const { client } = /** @type {any} */ (queue);
  client.on("ready", () => buildCache(client).catch(report));
}

if (isWorker) {
  queue.process((it) => run(it.data));
  if (process.env.NO_CALLBACK) queue.checkStalledJobs(5000).catch(report);
  else queue.checkStalledJobs(5000, report);
  console.log("worker ready");
} else {
  serve((job) => {
    const entry = queue.createJob(job).retries(5).backoff("fixed", 1000);
    return (job.delay ? entry.delayUntil(Date.now() + 1000 * job.delay) : entry).save();
  });
}
