// Graphile Worker with a named queue for each key. Usage: adapter.mjs app | worker
import { makeWorkerUtils, run as runWorker } from "graphile-worker";
import { Pool } from "pg";
import { run, serve } from "../kit/jobs.mjs";

/** @typedef {import("../kit/jobs.mjs").Job} Job */

const keepAlive = { keepAlive: true, keepAliveInitialDelayMillis: 10_000 };
const report = (/** @type {Error} */ error) => console.error(error.message);
const pgPool = new Pool({ connectionString: process.env.DATABASE_URL, ...keepAlive });
pgPool.on("error", report).on("connect", (client) => client.on("error", report));

// A job that is still locked waits for 4 hours, as documented, and so does the rest of its queue.
const LOCKED = `select payload from graphile_worker._private_jobs job
  left join graphile_worker._private_job_queues queue on queue.id = job_queue_id
  where coalesce(job.locked_at, queue.locked_at) < now() - interval '10 seconds'`;
const locked = async () => (await pgPool.query(LOCKED)).rows.map((it) => it.payload.id);

if (process.argv[2] === "app") {
  const utils = await makeWorkerUtils({ pgPool });
  serve(
    (job) => {
      const runAt = job.delay ? new Date(Date.now() + 1000 * job.delay) : undefined;
      return utils.addJob("job", job, { queueName: job.key ?? undefined, runAt });
    },
    process.env.EXCUSE_LOCKED ? locked : undefined,
  );
} else {
  const job = (/** @type {unknown} */ payload) => run(/** @type {Job} */ (payload));
  const batched = process.env.BATCHED ? { completeJobBatchDelay: 0, failJobBatchDelay: 0 } : {};
  const options = { pgPool, concurrency: 2, taskList: { job }, preset: { worker: batched } };
  // Status 3 asks the supervisor for a restart, once the library has stopped in an orderly way.
  await runWorker(options).then((runner) => runner.promise).catch(report);
  process.exitCode = 3;
}
