// Chooses the event at which the page opens.

import type { Event, Run } from "./data";
import { ASIDE } from "./model";
import { named } from "./words";

const COMPLETIONS = new Set(["ok", "fail", "info"]);

const kind = (event: Event) => event[3];
const isCompletion = (run: Run, event: Event) => COMPLETIONS.has(kind(event)) && event[1] >= run.servers;

/** The operation that cannot be linearized, or the last transaction of an isolation anomaly to begin. */
function inEvidence({ evidence }: Run): number {
  if (!evidence) return -1;
  if (evidence.kind === "order") return evidence.culprit[1];
  return Math.max(-1, ...(evidence.found[0]?.transactions ?? []).map(({ did }) => did[1]));
}

/** The fault in the step that makes the failure likely, or else that step's first event. */
function inDecisiveStep({ why, events }: Run): number {
  if (!why?.turning) return -1;
  const [start, end] = why.turning.map((at) => why.futures[at][0]);
  const step = events.slice(start, end).map(kind);
  // After healing no fault can avert the failure any more, but healing does not cause it.
  if (step[0] === "heal") return -1;
  if (step.includes("fault")) return start + step.indexOf("fault");
  return events.findIndex((event, index) => index >= start && !ASIDE.has(kind(event)));
}

/** The completion of the first call that the verdict names. */
function inVerdict(run: Run): number {
  const call = run.kind === "run" ? /\bcall \d+/.exec(named(run, run.message))?.[0] : undefined;
  // A node's role numbers its own steps, which are not the clients' calls.
  if (!call || run.message.includes("the role of")) return -1;
  return run.events.findIndex((event) => event[6] === call && isCompletion(run, event));
}

/** The first injected fault. Shrinking has removed those that the failure does not need. */
function firstFault({ events }: Run): number {
  return events.findIndex((event) => kind(event) === "fault");
}

/** The last event of a run that an invariant stopped, or else the last completed operation. */
function last(run: Run): number {
  const healed = run.events.some((event) => kind(event) === "heal");
  return run.events.findLastIndex((event) => (healed ? isCompletion(run, event) : !ASIDE.has(kind(event))));
}

/** Returns the index of the event that best explains the violation, or -1 if there is none. */
export function decisiveEvent(run: Run): number {
  if (run.verdict !== "violated") return -1;
  for (const find of [inDecisiveStep, inEvidence, inVerdict, firstFault, last]) {
    const index = find(run);
    if (index >= 0) return index;
  }
  return -1;
}
