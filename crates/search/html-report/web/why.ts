// Why a run fails: what it needs, the step after which nothing saves it, the nearest run that passes.

import type { Run } from "./data";
import { button, element } from "./dom";
import { ASIDE, type Note } from "./model";
import { listed, named } from "./words";

/** Events of a step that are told; more may have happened in it. */
const TOLD = 3;

/** What the page can be asked to show. */
export interface Ways {
  /** Leads to an event. */
  go(event: number): void;
  /** Shows the run that passes beside this one, or hides it. */
  beside(): void;
}

/** Lines between the events of the failing run. */
export function notes(run: Run): Note[] {
  const { why } = run;
  const found: Note[] = [];
  if (why?.turning) {
    const [before, after] = why.turning.map((at) => why.futures[at]);
    const text = `${heading(after)}: ${share(before)} of continuations fail before this step, ${share(after)} after it`;
    found.push({ before: before[0], what: "note", text });
  }
  return found;
}

/** Few runs come back from there; or more of them fail than before. */
const heading = ([, failed, tried]: [number, number, number]) =>
  failed >= 0.9 * tried ? "POINT OF NO RETURN" : "DECISIVE STEP";

const share = ([, failed, tried]: [number, number, number]) =>
  `${Math.round((100 * failed) / Math.max(1, tried))}%`;

export function why(run: Run, ways: Ways): HTMLElement[] {
  const { needs, turning, futures, nearest } = run.why!;
  const parts: HTMLElement[] = [];
  const part = (title: string, ...children: (Node | string)[]) =>
    parts.push(element("section", "", element("h2", "", title), ...children));
  if (needs.length > 0) {
    const all = element("ul", "", ...needs.map((need) => element("li", "", named(run, need))));
    const one = needs.length === 1;
    const without = one ? "Without it, the run passes." : "Without any one of these, the run passes.";
    part("Required to reproduce", all, element("p", "", without));
  }
  if (turning) {
    const [before, after] = turning.map((at) => futures[at]);
    const step = run.events.slice(before[0], after[0]).filter(([, , , what]) => !ASIDE.has(what));
    const lines = step.slice(0, TOLD).map((event) => element("li", "", listed(run, event)));
    if (step.length > TOLD) lines.push(element("li", "", `and ${step.length - TOLD} more`));
    const failed = `${before[1]} fail when branched before this step and ${after[1]} after it`;
    const tried = `Of ${after[2]} random continuations, ${failed}. `;
    const there = button("Go to step", () => ways.go(before[0]));
    const title = heading(after) === "DECISIVE STEP" ? "Decisive step" : "Point of no return";
    part(title, element("ul", "", ...lines), element("p", "", tried, there));
  }
  if (nearest) {
    const show = button("Compare side by side", () => ways.beside());
    part("Nearest passing run", element("p", "", named(run, nearest.change).replace(/^without /, "Without this: ").replace(/^with /, "With ")), element("p", "", show));
  }
  return parts;
}

/** The run that passes, and where it begins to differ. */
export function passing(run: Run): { run: Run; notes: Note[] } {
  const { first, events } = run.why!.nearest!;
  const whole = [...run.events.slice(0, first), ...events];
  return {
    run: { ...run, events: whole, states: [], why: undefined, evidence: undefined },
    notes: [
      { before: first, what: "note", text: DIFFERS },
      { before: whole.length, what: "holds", text: "this run passes" },
    ],
  };
}

export const DIFFERS = "FIRST DIFFERENCE: the runs are identical up to here";
