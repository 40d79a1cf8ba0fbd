// Splits a verdict into a one-line headline and the details below it.

import type { Run } from "./data";
import { by, element } from "./dom";
import { named } from "./words";

export interface Summary {
  headline: string;
  details: string;
}

/** The longest headline, in characters, however wide the window is. */
const MAX_LENGTH = 100;
/** The deepest indentation of a wrapped line, in characters. */
const MAX_HANG = 16;

/** Returns the first line of a verdict, which omits its proof. */
export const firstLine = (text: string) => text.split("\n")[0];

/** Returns the verdict's text, without what the evidence panel shows. */
function verdictText(run: Run): string {
  // A diff quotes a program's data, in which `n1` is not a machine.
  const message = run.verbatim ? run.message : named(run, run.message);
  const text =
    run.kind === "run"
      ? message
      : run.message.replace(/^(.+?): (.*: \1)$/, "$2").replace(/ \(call \d+\)/g, "");
  if (run.evidence?.kind !== "phenomena") return text;
  const claim = firstLine(text).replace(/\.$/, "");
  const cycle = (run.evidence.found[0]?.steps ?? []).map((step) => step.before);
  return cycle.length === 0 ? claim : `${claim}, cycle ${[...cycle, cycle[0]].join(" → ")}`;
}

/** Returns the offsets at which a clause ends, outside brackets and quotes. */
function clauseEnds(line: string): number[] {
  const ends: number[] = [];
  let depth = 0;
  for (const { 0: token, index } of line.matchAll(/"(?:[^"\\]|\\.)*"|[([{]|[)\]}]|[,;:] /g)) {
    if ("([{".includes(token)) depth += 1;
    else if (")]}".includes(token)) depth = Math.max(0, depth - 1);
    else if (depth === 0 && !token.startsWith('"')) ends.push(index);
  }
  return [...ends, line.length];
}

/** Makes a headline of as many leading clauses as fit. The rest of the verdict becomes the details. */
export function summarize(run: Run, fits: (headline: string) => boolean = () => true): Summary {
  const text = verdictText(run);
  const line = firstLine(text);
  const ends = clauseEnds(line);
  const end = ends.findLast((end) => end <= MAX_LENGTH && fits(line.slice(0, end)));
  if (end === undefined) {
    // Even the first clause is too long, so the details repeat it in full.
    const cut = ends[0] > MAX_LENGTH ? `${line.slice(0, MAX_LENGTH)}…` : line.slice(0, ends[0]);
    return { headline: cut, details: text };
  }
  return {
    headline: line.slice(0, end).replace(/[.:]$/, ""),
    details: text.slice(end).replace(/^([,;:] |\n)/, ""),
  };
}

/** Renders a line of the details. It wraps below its own text, after any label or sign of a diff. */
function detailLine(text: string): HTMLElement {
  const line = element("div", "", `${text}\n`);
  line.classList.toggle("removed", /^ {4}- /.test(text));
  line.classList.toggle("added", /^ {4}\+ /.test(text));

  const prefix = /^ +([-+] |\w+ {2,})?/.exec(text)?.[0] ?? "";
  line.style.setProperty("--hang", `${Math.min(prefix.length, MAX_HANG)}ch`);
  return line;
}

/** Fills in the page's heading for the window's current width. */
export function showHeadline(run: Run): void {
  const heading = by("message");
  const { headline, details } = summarize(run, (candidate) => {
    heading.textContent = candidate;
    return heading.scrollWidth <= heading.clientWidth;
  });
  heading.textContent = headline;
  by("details").replaceChildren(...details.split("\n").map(detailLine));
  by("details").hidden = details === "";
}
