// etcd3's Lock. It reports no loss, so a hold counts for one lease. Revisions are its tokens.
import { Etcd3 } from "etcd3";
import { LEASE_MS, serve } from "../kit/locks.mjs";

const etcd = new Etcd3({ hosts: String(process.env.ETCD) });

await serve(async () => {
  const lock = etcd.lock("lock").ttl(LEASE_MS / 1000);
  const end = performance.now() + LEASE_MS;
  await lock.acquire().catch(async (error) => {
    if (process.env.RELEASE_AFTER_ERROR) await lock.release();
    throw error;
  });
  const entry = (await etcd.get("lock").exec().catch(() => undefined))?.kvs[0];
  return {
    holds: () => entry !== undefined && performance.now() < end,
    release: () => lock.release(),
    token: Number(entry?.create_revision ?? 1),
  };
});
