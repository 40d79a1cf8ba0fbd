// Redlock's `using`, which extends the lock, and aborts a signal if it cannot.
import { Redis } from "ioredis";
import { Redlock } from "@sesamecare-oss/redlock";
import { LEASE_MS, serve } from "../kit/locks.mjs";

const { CHECK_EXPIRATION } = process.env;
const settings = JSON.parse(process.env.IOREDIS ?? "{}");
const urls = String(process.env.REDIS_URLS).split(" ");
const clients = urls.map((url) => new Redis(url, settings).on("error", () => {}));
const redlock = new Redlock(clients, { automaticExtensionThreshold: LEASE_MS / 2 });

await serve(
  () =>
    new Promise((grant, refuse) => {
      /** @type {(signal: AbortSignal, context: { lock: { expiration: number } }) => Promise<0>} */
      const routine = (signal, context) =>
        new Promise((finish) => {
          const release = () => (finish(0), done);
          const isValid = () => !CHECK_EXPIRATION || Date.now() < context.lock.expiration;
          grant({ holds: () => !signal.aborted && isValid(), release });
        });
      /** @type {Promise<unknown>} */
      const done = redlock.using(["lock"], LEASE_MS, routine);
      done.catch(refuse);
    }),
);
