// Stores each number in Netlify Blobs unless its key exists. `server` runs the package's own server.
import { appendFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
const { getStore } = require("@netlify/blobs");
const { BlobsServer } = require("@netlify/blobs/server");

const token = "token";
const store = getStore({ name: "numbers", siteID: "site", edgeURL: "http://store:9000", token });

function record(entry) {
  appendFileSync(process.env.TRIBUNAL_HISTORY, JSON.stringify(entry) + "\n");
}

async function add(value) {
  record({ type: "invoke", f: "add", value });
  try {
    // After a lost reply, a retry finds the key, so "not modified" leaves the outcome unknown.
    const { modified } = await store.set(String(value), "present", { onlyIfNew: true });
    record({ type: modified ? "ok" : "info", f: "add", value });
  } catch (error) {
    record({ type: "info", f: "add", error: String(error) });
  }
}

async function addEach() {
  const plan = await open(process.env.TRIBUNAL_PLAN);
  const line = Buffer.alloc(64);
  while ((await plan.read(line, 0, line.length, null)).bytesRead > 0) {
    await add(parseInt(line.toString()));
  }
}

async function read() {
  record({ type: "invoke", f: "read" });
  const { blobs } = await store.list();
  record({ type: "ok", f: "read", value: blobs.map((blob) => Number(blob.key)) });
}

function serve() {
  return new BlobsServer({ directory: "blobs", port: 9000, token }).start();
}

await { server: serve, client: addEach, final: read }[process.argv[2]]();
