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
 * The details have no scroll bar, and a diff is on the first screen, with its text unchanged.
 * @param {Page} page @param {Run} run @param {Complain} complain
 */
async function checkDetails(page, run, complain) {
  if (await page.locator("#details").evaluate((box) => box.scrollHeight > box.clientHeight)) {
    complain("the details are cut off");
  }

  const changes = run.message.split("\n").filter((line) => /^ {4}[-+] /.test(line));
  if (!run.verbatim || changes.length === 0) return;
  const shown = page.locator("#details .added, #details .removed");
  if ((await shown.allTextContents()).join("") !== `${changes.join("\n")}\n`) return complain("the diff is altered");
  if (!(await isInWindow(shown.last()))) complain("the diff is not on the first screen");
}

/** @param {import("playwright-core").Locator} locator */
function isInWindow(locator) {
  return locator.evaluate((element) => {
    const { top, bottom } = element.getBoundingClientRect();
    return top >= -1 && bottom <= innerHeight + 1;
  });
}

/**
 * A run opens with its story. The mouse and the keyboard lead from a line to its event, and back.
 * @param {Page} page @param {Run} run @param {Complain} complain
 */
async function checkStory(page, run, complain) {
  if (run.kind !== "run") return;
  const story = run.story ?? [];
  const shown = await page.locator("#lines > *").allTextContents();
  if (shown.join("\n") !== story.map((line) => line.text).join("\n")) complain("the story is altered");

  const linked = story.filter((line) => line.event !== null);
  if (linked.length === 0) return complain("no line of the story has an event");
  const links = page.locator("#lines button");
  if (!(await isInWindow(links.first()))) complain("the story is not on the first screen");

  /** @param {number} line */
  const leadsToEvent = async (line) => {
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
    const selected = page.locator(`#view .selected[data-event="${linked[line].event}"]`);
    return (await selected.count()) === 1 && (await isInWindow(selected));
  };

  for (const key of ["s", "ArrowDown", "Enter"]) await page.keyboard.press(key);
  if (!(await leadsToEvent(Math.min(1, linked.length - 1)))) complain("the keyboard does not lead to a line's event");

  await page.locator("#filter").fill("hides every event");
  await links.last().click();
  if (!(await leadsToEvent(linked.length - 1))) complain("a click does not lead to a line's event");

  await page.locator("#all").uncheck();
  await page.locator("#back").click();
  const hasFocus = await links.last().evaluate((link) => link === document.activeElement);
  if (!hasFocus || !(await isInWindow(links.last()))) complain("there is no way back to the story");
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
  await checkDetails(page, run, complain);
  await checkStory(page, run, complain);
  await checkCycle(page, run, complain);
  const original = page.viewportSize() ?? { width: 1440, height: 900 };
  for (const width of [760, original.width]) {
    await page.setViewportSize({ ...original, width });
    await page.evaluate(() => new Promise(requestAnimationFrame));
    await checkLabels(page, complain);
    await checkHeadline(page, run, complain);
  }
}
