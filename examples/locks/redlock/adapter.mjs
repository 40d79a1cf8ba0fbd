// Redlock's `using`, which extends the lock, and aborts a signal if it cannot.
import { Redis } from "ioredis";
// @ts-expect-error: the package's `exports` hide its types.
import Redlock from "redlock";
import { LEASE_MS, serve } from "../kit/locks.mjs";

const settings = JSON.parse(process.env.IOREDIS ?? "{}");
const urls = String(process.env.REDIS_URLS).split(" ");
const clients = urls.map((url) => new Redis(url, settings).on("error", () => {}));
const redlock = new Redlock(clients, { automaticExtensionThreshold: LEASE_MS / 2 });

await serve(
  () =>
    new Promise((grant, refuse) => {
      /** @param {AbortSignal} signal */
      const routine = (signal) =>
        new Promise((finish) => {
          const release = () => (finish(undefined), done);
          grant({ holds: () => !signal.aborted, release });
        });
      /** @type {Promise<unknown>} */
      const done = redlock.using(["lock"], LEASE_MS, routine);
      done.catch(refuse);
    }),
);
