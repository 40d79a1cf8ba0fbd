// Lists the writes that each power loss has kept and lost, by file.

import type { Run } from "./data";
import { button, count, element } from "./dom";

/** The most writes to list for one file. Those that were not kept come first. */
const MAX_WRITES = 40;

interface Write {
  event: number;
  kept: boolean;
  label: string;
}

/** Groups the unsynced writes by power loss, and then by file. */
function collect(run: Run): Map<string, Map<string, Write[]>> {
  const losses = new Map<string, Map<string, Write[]>>();
  run.events.forEach(({ 1: node, 2: incarnation, 9: damage }, event) => {
    if (!damage?.write) return;
    const { kept, file, label } = damage.write;
    const title = `Unsynced writes of ${run.names[node]}, process ${incarnation}`;
    const files = losses.get(title) ?? new Map<string, Write[]>();
    const writes = files.get(file) ?? [];
    writes.push({ event, kept, label });
    losses.set(title, files.set(file, writes));
  });
  return losses;
}

function fileList(file: string, writes: Write[], go: (event: number) => void): HTMLElement[] {
  const lost = writes.filter((write) => !write.kept);
  const kept = writes.filter((write) => write.kept);
  const shown = [...lost, ...kept].slice(0, MAX_WRITES).sort((a, b) => a.event - b.event);
  const items = shown.map(({ event, kept, label }) =>
    element(
      "li",
      kept ? "" : "end",
      button(label, () => go(event)),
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
