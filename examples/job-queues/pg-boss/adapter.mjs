// pg-boss with a singleton queue, and short timers. Usage: adapter.mjs app | worker
import { PgBoss } from "pg-boss";
import { run, serve } from "../kit/jobs.mjs";

/** @typedef {import("../kit/jobs.mjs").Job} Job */

const isApp = process.argv[2] === "app";
const keepAlive = { keepAlive: true, keepAliveInitialDelayMillis: 10_000 };
const boss = new PgBoss({
  connectionString: process.env.DATABASE_URL,
  ...keepAlive,
  schedule: false,
  supervise: !isApp,
  superviseIntervalSeconds: 10,
  monitorIntervalSeconds: 10,
});
await boss.on("error", (error) => console.error(error.message)).start();

if (isApp) {
  await boss.createQueue("jobs", { policy: "singleton", expireInSeconds: 10, retryLimit: 10 });
  serve(async (job) => {
    const options = { singletonKey: job.key ?? `${job.id}`, startAfter: job.delay };
    if (!(await boss.send("jobs", job, options))) throw new Error("the job was not created");
  });
} else {
  await boss.work("jobs", ([it]) => run(/** @type {Job} */ (it.data)));
  console.log("worker ready");
}
