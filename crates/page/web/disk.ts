// Lists the writes that each power loss has kept and lost, by file.

import type { Run } from "./data";
import { button, count, element } from "./dom";

/** An unsynced write, as the simulated kernel describes it: its fate, its file and the details. */
const UNSYNCED = /^(kept|lost|torn) #\d+ (.*?) · (.*)$/s;

/** The most writes to list for one file. Those that were not kept come first. */
const MAX_WRITES = 40;

interface Write {
  event: number;
  fate: string;
  details: string;
}

/** Groups the unsynced writes by power loss, and then by file. */
function collect(run: Run): Map<string, Map<string, Write[]>> {
  const losses = new Map<string, Map<string, Write[]>>();
  run.events.forEach(([, node, incarnation, what, , , , text], event) => {
    const match = what === "fault" || what === "mark" ? UNSYNCED.exec(text) : null;
    if (!match) return;
    const [, fate, file, details] = match;
    const title = `Unsynced writes of ${run.names[node]}, process ${incarnation}`;
    const files = losses.get(title) ?? new Map<string, Write[]>();
    const writes = files.get(file) ?? [];
    writes.push({ event, fate, details });
    losses.set(title, files.set(file, writes));
  });
  return losses;
}

function fileList(file: string, writes: Write[], go: (event: number) => void): HTMLElement[] {
  const lost = writes.filter(({ fate }) => fate !== "kept");
  const kept = writes.filter(({ fate }) => fate === "kept");
  const shown = [...lost, ...kept].slice(0, MAX_WRITES).sort((a, b) => a.event - b.event);
  const items = shown.map(({ event, fate, details }) =>
    element(
      "li",
      fate === "kept" ? "" : "end",
      button(`${fate} ${details}`, () => go(event)),
    ),
  );
  if (shown.length < writes.length) items.push(element("li", "", count(writes.length - shown.length, "more write")));
  const summary = element("p", "", element("code", "", file), `: ${kept.length} kept, ${lost.length} lost`);
  return [summary, element("ul", "", ...items)];
}

/** Returns a section for each power loss that has discarded a write. */
export function diskSections(run: Run, go: (event: number) => void): HTMLElement[] {
  return [...collect(run)].map(([title, files]) =>
    element(
      "section",
      "",
      element("h2", "", title),
      ...[...files].flatMap(([file, writes]) => fileList(file, writes, go)),
    ),
  );
}
