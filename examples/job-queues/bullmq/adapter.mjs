// BullMQ on Redis or PostgreSQL, as its guide "Going to production" advises.
// Usage: adapter.mjs app | worker
import { Queue, Worker, createPostgresBackend, setDefaultBackendFactory } from "bullmq";
import { run, serve } from "../kit/jobs.mjs";

const { DATABASE_URL, REDIS_URL } = process.env;
const isApp = process.argv[2] === "app";
const keepAlive = { keepAlive: true, keepAliveInitialDelayMillis: 10_000 };
/** @type {object} */
const connection = DATABASE_URL
  ? { connectionString: DATABASE_URL, migrate: isApp, ...keepAlive }
  : { url: REDIS_URL, enableOfflineQueue: !isApp };
if (DATABASE_URL) setDefaultBackendFactory(createPostgresBackend);
const report = (/** @type {unknown} */ error) => console.error(`${error}`);

if (isApp) {
  const queue = new Queue("jobs", { connection }).on("error", report);
  await queue.waitUntilReady();
  const retries = { attempts: 5, backoff: 1000 };
  serve(
    (job) => queue.add("job", job, { jobId: `job-${job.id}`, delay: 1000 * job.delay, ...retries }),
    async () => (await queue.getFailed()).map((it) => it.data.id),
  );
} else {
  const options = { connection, lockDuration: 10_000, stalledInterval: 10_000 };
  const worker = new Worker("jobs", (it) => run(it.data), options).on("error", report);
  if (process.env.WAIT_UNTIL_READY) await worker.waitUntilReady();
  console.log("worker ready");
}
