// Browser assertions on how the page of a run or a history opens. `test.mjs` calls them.

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("./data").Run} Run */
/** @typedef {(problem: string) => void} Complain */

/** The most operations that an exhibit's shrunk case should need. */
const MAX_OPERATIONS = 5;

/**
 * The headline takes one line and is not cut off. No word of the verdict is missing from the page.
 * @param {Page} page @param {Run} run @param {Complain} complain
 */
async function checkHeadline(page, run, complain) {
  const fits = await page.locator("#message").evaluate((heading) => {
    const lines = heading.clientHeight / parseFloat(getComputedStyle(heading).lineHeight);
    return Math.round(lines) === 1 && heading.scrollWidth <= heading.clientWidth;
  });
  if (!fits) complain("the headline does not fit on one line");
  const shown = (await page.locator("#message, #details").allTextContents()).join(" ");
  // The evidence replaces a proof, and machines' names replace their numbers.
  const message = run.evidence ? run.message.split("\n")[0] : run.message;
  const words = message.replace(/\(call \d+\)|the role of|\S*\bn\d\S*/g, "").match(/\w+/g) ?? [];
  const missing = words.find((word) => !shown.includes(word));
  if (missing) complain(`the verdict's "${missing}" is not shown`);
}

/**
 * An isolation anomaly's cycle is drawn in view, and its transactions link to the timeline.
 * @param {Page} page @param {Run} run @param {Complain} complain
 */
async function checkCycle(page, run, complain) {
  const found = run.evidence?.kind === "phenomena" ? run.evidence.found[0] : undefined;
  if (run.message.includes("a contradiction") && !found?.steps.length) complain("the proof was not parsed");
  if (!found?.steps.length) return;
  const cycle = page.locator("#why .cycle").first();
  const counts = [await cycle.locator(".transaction").count(), await cycle.locator(".dependency").count()];
  if (counts.some((count) => count !== found.steps.length)) complain("the cycle is not drawn");
  if (await page.locator("#why").evaluate((panel) => panel.scrollWidth > panel.clientWidth)) {
    complain("the explanation is wider than the window");
  }
  for (const { name, did } of found.transactions) {
    if (did[1] < 0) continue;
    await page.locator("#why .phenomenon li", { hasText: `${name} ` }).first().locator("button").click();
    const selected = await page.locator("#view .selected").textContent();
    if (!selected?.includes(`${name} = `)) complain(`${name} does not link to its invocation`);
  }
}

/**
 * The page opens with an event selected and in view: in the decisive step, or else in the evidence.
 * @param {Page} page @param {Run} run @param {Complain} complain
 */
async function checkOpening(page, run, complain) {
  if (run.verdict !== "violated") return;
  const selected = await page.locator("#view").evaluate((view) => {
    const row = view.querySelector(".selected");
    if (!row) return undefined;
    const [box, frame] = [row.getBoundingClientRect(), view.getBoundingClientRect()];
    const visible = box.top >= frame.top && box.bottom <= frame.bottom;
    return { visible, index: Number(row.getAttribute("data-event")), isEvidence: row.matches(".core") };
  });
  if (!selected?.visible) return complain("no selected event is in view");
  const [start, end] = run.why?.turning?.map((at) => run.why?.futures[at][0] ?? 0) ?? [0, 0];
  if (start < end && run.events[start][3] !== "heal") {
    if (selected.index < start || selected.index >= end) complain("it does not open at the decisive step");
  } else if (run.evidence && !selected.isEvidence) {
    complain("it does not open at the evidence");
  }
}

/**
 * No label of a visible lane crosses the timeline's edge or is truncated needlessly, on its first screens.
 * @param {Page} page @param {Complain} complain
 */
async function checkLabels(page, complain) {
  const clipped = await page.locator("#view").evaluate(async (view) => {
    const left = view.getBoundingClientRect().left;
    const right = left + view.clientWidth;
    for (let screen = 0; screen < 8 && screen * view.clientHeight < view.scrollHeight; screen++) {
      view.scrollTop = screen * view.clientHeight;
      // The scroll event arrives in the first frame, and the timeline is redrawn by the second.
      for (let frame = 0; frame < 2; frame++) await new Promise(requestAnimationFrame);
      for (const label of view.querySelectorAll(".row circle + text")) {
        const dot = label.previousElementSibling?.getBoundingClientRect();
        if (!dot || !label.textContent || dot.left < left || dot.right > right) continue;
        const box = label.getBoundingClientRect();
        if (box.left < left || box.right > right) return label.textContent;
        // The wider side of a dot has at least half of the lanes' width.
        const minimum = (view.clientWidth - 150) / 2 - 50;
        if (label.textContent.endsWith("…") && box.width < minimum) return label.textContent;
      }
    }
    return undefined;
  });
  if (clipped) complain(`the label "${clipped}" is clipped`);
}

/**
 * Checks a page that has just been opened, and again in a narrow window.
 * @param {Page} page @param {Run} run @param {Complain} complain
 */
export async function checkLayout(page, run, complain) {
  const operations = run.events.filter((event) => event[3] === "invoke" && event[1] >= run.servers);
  if (run.title.startsWith("naive::") && operations.length > MAX_OPERATIONS) {
    complain(`${operations.length} operations: the case was not shrunk`);
  }
  await checkOpening(page, run, complain);
  await checkCycle(page, run, complain);
  const original = page.viewportSize() ?? { width: 1400, height: 900 };
  for (const width of [760, original.width]) {
    await page.setViewportSize({ ...original, width });
    await page.evaluate(() => new Promise(requestAnimationFrame));
    await checkLabels(page, complain);
    await checkHeadline(page, run, complain);
  }
}
