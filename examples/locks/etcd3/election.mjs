// etcd3's Election as a lock: the leader holds it until it resigns or gets an `error`.
import { Etcd3 } from "etcd3";
import { LEASE_MS, serve } from "../kit/locks.mjs";

const election = new Etcd3({ hosts: String(process.env.ETCD) }).election("lock", LEASE_MS / 1000);

await serve(async () => {
  let hasFailed = false;
  const campaign = election.campaign("candidate").on("error", () => (hasFailed = true));
  await campaign.wait();
  return { holds: () => !hasFailed, release: () => campaign.resign() };
});
