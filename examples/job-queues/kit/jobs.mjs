// The kit's side of an adapter in JavaScript: the job itself, and the app that enqueues it.
import { appendFileSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

/**
 * A job, whose fields `jobs.py` describes.
 * @typedef {{id: number, key: ?string, seconds: number, delay: number, fails_once: boolean}} Job
 */

const { APP_ADDRESS = "0.0.0.0:7000", LEDGER = "/tmp/ledger", TRIBUNAL_MACHINE } = process.env;

/** Does a job's work. @param {Job} job */
export async function run({ id, key, seconds, fails_once }) {
  const entry = { job: id, key, host: TRIBUNAL_MACHINE, run: crypto.randomUUID() };
  const log = (/** @type {string} */ event) => {
    appendFileSync(LEDGER, JSON.stringify({ event, ...entry }) + "\n");
    console.log(`${event} job ${id}`);
  };
  log("start");
  await setTimeout(1000 * seconds);
  if (fails_once && !readFileSync(LEDGER, "utf8").includes(`"fail","job":${id},`)) {
    log("fail");
    throw new Error(`the first attempt of job ${id} fails`);
  }
  log("finish");
}

/**
 * Runs the app.
 * @param {(job: Job) => Promise<unknown>} enqueue
 * @param {() => Promise<number[]>} failed Returns the jobs that the library has given up on.
 */
export function serve(enqueue, failed = async () => []) {
  const [host, port] = APP_ADDRESS.split(":");
  createServer((connection) => {
    // The client may time out and reset the connection.
    const lines = createInterface(connection.on("error", () => {})).on("error", () => {});
    lines.once("line", async (line) => {
      const request = JSON.parse(line);
      const answer =
        request === "failed" ? failed().then(JSON.stringify) : enqueue(request).then(() => "ok");
      connection.end(`${await answer.catch(String)}\n`);
    });
  }).listen(Number(port), host);
}
