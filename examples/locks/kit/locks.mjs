// The kit's side of an adapter in JavaScript: it answers the workload's requests.
import { createInterface } from "node:readline";

export const LEASE_MS = 1000 * Number(process.env.LEASE);

/**
 * @typedef {object} Hold
 * @property {() => boolean | Promise<boolean>} holds Returns whether the library has held the lock
 *   ever since it was granted.
 * @property {() => unknown} release
 * @property {number} [token] The fencing token, if the library has one. It must be positive.
 */

/**
 * Runs the adapter.
 * @param {() => Promise<Hold | undefined>} acquire Returns nothing, or throws, if it gets no lock.
 */
export async function serve(acquire) {
  /** @type {Hold | undefined} */
  let hold;
  for await (const request of createInterface({ input: process.stdin })) {
    try {
      let value;
      if (request === "acquire") {
        hold = await acquire();
        value = hold && (hold.token ?? true);
      } else if (request === "holds") {
        value = await hold?.holds();
      } else if (request === "release") {
        await hold?.release();
      }
      console.log(JSON.stringify({ value }));
    } catch (error) {
      console.error(`${request}: ${error}`);
      console.log(JSON.stringify({ error: String(error) }));
    }
  }
}
