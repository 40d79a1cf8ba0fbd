// redis-semaphore's Mutex on one server, or its RedlockMutex on several.
import { Redis } from "ioredis";
import { Mutex, RedlockMutex } from "redis-semaphore";
import { LEASE_MS, serve } from "../kit/locks.mjs";

const settings = JSON.parse(process.env.IOREDIS ?? "{}");
const urls = String(process.env.REDIS_URLS).split(" ");
const clients = urls.map((url) => new Redis(url, settings).on("error", () => {}));
const options = {
  lockTimeout: LEASE_MS,
  acquireTimeout: 2 * LEASE_MS,
  refreshInterval: LEASE_MS / 4,
  retryInterval: LEASE_MS / 10,
  onLockLost: (/** @type {Error} */ error) => console.error(error.message),
};

await serve(async () => {
  const mutex =
    clients.length === 1
      ? new Mutex(clients[0], "lock", options)
      : new RedlockMutex(clients, "lock", options);
  if (!(await mutex.tryAcquire())) return;
  return { holds: () => mutex.isAcquired, release: () => mutex.release() };
});
