// Opens pages in Chromium: no request leaves them, nothing goes wrong in them, and what happened
// stands there. `node test.mjs PAGE…`; `ci/check page` gives it pages of saved cases, of a history and of
// a campaign. From the first of each kind it makes one with texts that would like to be markup, and one
// with 200,000 messages.

import { accessSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { chromium } from "playwright-core";
import { checkLayout } from "./assertions.mjs";

/** The size limit in bytes for the page of a shrunk failure. A fixed case runs on, so it has none. */
const LARGEST = 300_000;
const MESSAGES = 200_000;
/** Elements of a timeline, however long the run is. */
const DRAWN = 2_000;

const found = ["chromium", "chromium-browser", "google-chrome"]
  .flatMap((name) => (process.env.PATH ?? "").split(":").map((folder) => join(folder, name)))
  .find((path) => {
    try {
      accessSync(path);
      return true;
    } catch {
      return false;
    }
  });
if (!found) {
  console.error("page: skipped, no Chromium on PATH: expected Debian's package chromium");
  process.exit(process.env.CI ? 1 : 0);
}

const pages = process.argv.slice(2);
const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const running = await chromium.launch({ executablePath: found });
const room = mkdtempSync(join(tmpdir(), "page-"));
let wrong = 0;

/** Opens a page, lets `look` look at it, and complains of whatever goes wrong there. */
async function open(path, look) {
  const complain = (what) => {
    wrong += 1;
    console.error(`${basename(path)}: ${what}`);
  };
  // Its own policy lets nothing in; the judge of accessibility has to be let in.
  const context = await running.newContext({ bypassCSP: true, viewport: { width: 1440, height: 900 } });
  const page = await context.newPage();
  page.on("request", (request) => {
    if (!request.url().startsWith("file:")) complain(`asks for ${request.url()}`);
  });
  page.on("pageerror", (error) => complain(error.message));
  page.on("console", (line) => {
    if (line.type() === "error") complain(line.text());
  });
  page.on("dialog", (dialog) => {
    complain(`says ${dialog.message()}`);
    void dialog.dismiss();
  });
  const session = await context.newCDPSession(page);
  await session.send("Performance.enable", { timeDomain: "threadTicks" });
  await page.goto(`file://${resolve(path)}`);
  await look(page, complain, session);
  await context.close();
}

/** What every page must bear. */
async function accessible(page, complain) {
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => globalThis.axe.run());
  for (const { id, impact, help, nodes } of violations) {
    if (impact === "serious" || impact === "critical") complain(`${id}: ${help}: ${nodes[0].html}`);
  }
}

async function data(page) {
  const run = JSON.parse(await page.locator("#data").textContent());
  const text = (item, at) => (at >= 6 && typeof item === "number" ? run.texts[item] : item);
  return { ...run, events: run.events?.map((event) => event.map(text)) };
}

/** A run or a history. */
async function run(page, complain) {
  const run = await data(page);
  const shown = (text) => page.locator("#view .row", { hasText: text }).count();
  const detail = () => page.locator("#detail").textContent();
  await checkLayout(page, run, complain);
  const rows = () => page.locator("#view .row").allTextContents().then((all) => all.join("\n"));
  const operation = run.events.find((event) => event[3] === "invoke" && event[1] >= run.servers);
  await page.keyboard.press("Home");
  if (operation && run.kind === "run") {
    // Only visible rows are drawn, and the operation may be below the first screen.
    const isDrawn = async () => (await rows()).includes(`${operation[6]}: `);
    let above = run.events.indexOf(operation);
    while (above-- > 0 && !(await isDrawn())) await page.keyboard.press("j");
    if (!(await isDrawn())) complain("its first operation is not shown");
  }
  await page.keyboard.press("v");
  const wrong = run.events[run.evidence?.culprit?.[1] ?? -1];
  if (!(await shown(wrong?.[7] ?? run.verdict))) complain("`v` does not lead to the verdict");
  const before = run.events.slice(0, run.evidence?.culprit?.[1] ?? 0);
  const struck = before.findLast((event) => event[3] === "mark");
  if (struck && !(await page.locator("#why").textContent()).includes(struck[7].trim())) {
    complain("what was done before it is not told");
  }
  await page.keyboard.press("Home");
  const first = await detail();
  await page.keyboard.press("j");
  if ((await detail()) === first) complain("`j` does not go on");
  await accessible(page, complain);
  if (run.why?.nearest) {
    await page.keyboard.press("b");
    if (!(await page.locator("#other .row", { hasText: "FIRST DIFFERENCE" }).count())) {
      complain("the run that passes is not beside it");
    }
    await accessible(page, complain);
    await page.keyboard.press("b");
  }
  const left = async (words) => {
    await page.locator("#filter").fill(words);
    return parseInt((await page.locator("#count").textContent()).replaceAll(",", ""));
  };
  const [, node, , what] = run.events.find((event) => ["invoke", "ok"].includes(event[3]));
  if (!(await left(`${run.names[node]} ${what}`))) complain("the filter hides what it names");
  if (await left("nobody says this")) complain("the filter does nothing");
}

/** A campaign: its failures have pages. */
async function campaign(page, complain) {
  const { scenarios } = await data(page);
  for (const { name, failures } of scenarios) {
    if (!(await page.locator("h2", { hasText: name }).count())) complain(`${name} is missing`);
    const links = failures.filter((failure) => failure.page);
    for (const { page: file } of links) {
      if (!(await page.locator(`a[href="${file}"]`).count())) complain(`no link to ${file}`);
    }
  }
  await accessible(page, complain);
}

/** The same page with other data. */
function remade(page, name, change) {
  const html = readFileSync(page, "utf8");
  const [before, rest] = html.split('id="data">');
  const [told, ...after] = rest.split("</script>");
  const changed = JSON.stringify(change(JSON.parse(told))).replaceAll("<", "\\u003c");
  const path = join(room, `${name}.html`);
  writeFileSync(path, `${before}id="data">${[changed, ...after].join("</script>")}`);
  return path;
}

// Machines are called so too, and their names stand in for `n0`.
const NASTY = `</script><img src=x onerror=alert(1)><b>n0 n9#1 "&lt;' \${1}`;

/** Every text of some data, replaced. */
function nasty(value, key = "") {
  const fixed = ["kind", "verdict", "dependency"].includes(key);
  if (typeof value === "string") return fixed ? value : NASTY;
  if (Array.isArray(value)) return value.map((item) => nasty(item));
  if (value === null || typeof value !== "object") return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, nasty(item, name)]));
}

/** An event keeps what kind it is: the page draws by that. */
function nastyRun(run) {
  if (run.kind === "campaign") return nasty(run);
  const events = (all) =>
    all.map((event) => event.map((item, at) => (at === 7 || at === 8 ? NASTY : item)));
  const changed = { ...nasty(run), events: events(run.events), sources: { [NASTY]: NASTY } };
  if (run.why?.nearest) changed.why.nearest.events = events(run.why.nearest.events);
  return changed;
}

async function stays(page, complain) {
  const markup = await page.locator("img, #run b b, header b").count();
  if (markup > 0) complain("a text has become markup");
  if (!(await page.locator("#message").textContent()).includes("</script>")) complain("a text is lost");
}

/** Nodes that send each other entries. */
function many(run) {
  const events = [];
  for (let at = 0; at < MESSAGES; at++) {
    const [from, to, origin] = [at % 3, (at + 1) % 3, `call ${at % 5000}`];
    const text = `Append { term: ${at % 7}, index: ${at}, value: ${at % 99} }`;
    events.push([at * 1e5, from, 1, "send", to, 0, origin, text, ""]);
    events.push([at * 1e5 + 5e4, to, 1, "receive", from, 1 + Math.floor(at / 15000), origin, text, ""]);
  }
  const names = ["n0", "n1", "n2", "client 0"];
  return { ...run, kind: "run", names, servers: 3, events, story: [], states: [], why: null, evidence: null };
}

/** The first page of each kind. */
const kinds = new Map();
for (const path of pages) {
  await open(path, async (page, complain) => {
    const { kind, verdict } = await data(page);
    if (!kinds.has(kind)) kinds.set(kind, path);
    const { size } = statSync(path);
    if (kind === "run" && verdict === "violated" && size > LARGEST) complain(`${size} bytes`);
    await (kind === "campaign" ? campaign : run)(page, complain);
  });
}
for (const [kind, path] of kinds) await open(remade(path, `nasty ${kind}`, nastyRun), stays);
if (kinds.has("run")) {
  // How long it takes depends on what else the machine does: that is told, and what makes it quick is
  // tested. Only what can be seen is drawn.
  await open(remade(kinds.get("run"), "many", many), async (page, complain, session) => {
    const { metrics } = await session.send("Performance.getMetrics");
    const seconds = metrics.find(({ name }) => name === "TaskDuration").value;
    console.log(`page: ${MESSAGES} messages after ${seconds.toFixed(2)} s of work`);
    const drawn = await page.locator("#view *").count();
    if (drawn > DRAWN) complain(`${drawn} elements are drawn`);
    const told = await page.locator("#count").textContent();
    if (!told.startsWith((2 * MESSAGES).toLocaleString("en"))) complain(`shows ${told}`);
    await page.keyboard.press("v");
    if (!(await page.locator("#view .verdict").count())) complain("`v` does not lead to the verdict");
  });
}
await running.close();
rmSync(room, { recursive: true });
console.log(`page: ${pages.length} pages, ${wrong} complaints`);
process.exit(wrong === 0 && pages.length > 0 ? 0 : 1);
