// Why a recorded history is wrong: the longest order that holds and where it ends, or the cycle.

import { drawCycle } from "./cycle";
import type { NoOrder, Operation, Phenomena, Phenomenon, Run } from "./data";
import { type Child, button, element, list } from "./dom";

/** Operations that are seen of a long order. */
const SEEN = 5;

/** What names of phenomena mean. */
const PHENOMENA: [RegExp, string][] = [
  [/^G0/, "Write cycle: the order of the transactions' writes is contradictory."],
  [/^G1a/, "Aborted read: a transaction read a value that an aborted transaction wrote."],
  [/^G1b/, "Intermediate read: a transaction read a value that was not its writer's final one."],
  [/^G1c/, "Circular information flow: a dependency cycle without anti-dependencies."],
  [/^G-single/, "A cycle with one anti-dependency, such as read skew: a transaction missed a write that precedes it."],
  [/^(G-nonadjacent|long fork)/, "Transactions observed writes in incompatible orders."],
  [/^G2/, "A cycle of anti-dependencies, such as write skew: transactions missed each other's writes."],
  [/^lost update/, "Two transactions read the same version and both overwrote it."],
  [/^dirty update/, "A committed write builds on an aborted one."],
  [/^internal/, "A transaction did not observe its own writes."],
  [/^phantom/, "A read returned a value that no transaction wrote."],
];

/** What the page can be asked to show. */
export type Go = (event: number) => void;

export function evidence(run: Run, go: Go): HTMLElement[] {
  const found = run.evidence!;
  return found.kind === "order" ? order(run, found, go) : phenomena(found, go);
}

/** What the operation that begins with an event came to. */
function answer({ events }: Run, begin: number): string {
  if (begin < 0) return "";
  const [, node, , , , , origin] = events[begin];
  const end = events.slice(begin + 1).find((event) => event[1] === node && event[6] === origin);
  return end?.[3] === "ok" && end[7] ? ` → ${end[7]}` : "";
}

const or = (states: string[]) =>
  states.length < 2 ? (states[0] ?? "nothing") : `${states.slice(0, -1).join(", ")} or ${states.at(-1)}`;

/** An operation, which leads to its event where the page has that. */
const link = ([said, event]: Operation, go: Go): Child =>
  event < 0 ? said : button(said, () => go(event));

function order(run: Run, found: NoOrder, go: Go): HTMLElement[] {
  const { culprit, before, states, endedBy, reason, core } = found;
  const item = (operation: Operation) => element("li", "", link(operation, go));
  const longest = element("section", "", element("h2", "", "Longest valid linearization"));
  const ordered = found.order.slice(-SEEN);
  const more = before + found.order.length - ordered.length;
  if (more > 0) longest.append(element("p", "", `⋯ ${more} earlier`));
  const whole = ([said, event]: Operation): Operation => [
    said.replace(/(?= \(lines? )/, () => answer(run, event)),
    event,
  ];
  const listed = element("ol", "", ...ordered.map(whole).map(item));
  listed.start = more + 1;
  longest.append(listed, element("p", "end", ordered.length > 0 ? "It cannot be extended." : "No operation can be linearized first."));
  const place = element("section", "", element("h2", "", "Operation that cannot be linearized"));
  place.append(element("p", "end", link(culprit, go)));
  if (states.length > 0) {
    const could = element("b", "", or(states));
    place.append(element("p", "", "While it ran, the state could only be ", could, "."));
  }
  if (endedBy) {
    place.append(element("p", "", "Its result was possible until this operation completed: ", link(endedBy, go)));
  }
  if (reason) place.append(element("p", "", reason));
  // Who is no client breaks things, or mends them.
  const last = run.events.slice(0, culprit[1] + 1).findLastIndex((event) => event[3] === "mark");
  if (last >= 0) {
    const [, who, , , , , , did] = run.events[last];
    place.append(element("p", "end", `Last action of ${run.names[who]} before it: `, link([did.trim(), last], go)));
  }
  if (core.length < 2) return [place, longest];
  const shows = element("ul", "", ...core.map(item));
  return [place, element("section", "", element("h2", "", "Conflicting operations"), shows), longest];
}

function phenomena({ found, standing }: Phenomena, go: Go): HTMLElement[] {
  const levels = element("section", "", element("h2", "", "Isolation levels"));
  levels.append(list(standing));
  return [...found.slice(0, 3).flatMap((one) => phenomenon(one, go)), ...(standing.length > 0 ? [levels] : [])];
}

/** What one transaction or a cycle of them shows. */
function phenomenon({ name, message, transactions, steps }: Phenomenon, go: Go): HTMLElement[] {
  const did = transactions.map(({ name, by, did }) =>
    element("li", "", element("b", "", `${name} `), by ? `by ${by}: ` : "", link(did, go)),
  );
  const because = steps.map(({ before, after, dependency, because }) =>
    element("li", "", element("b", "", `${before} → ${after} (${dependency}): `), `${because}.`),
  );
  const told = element("section", "phenomenon", element("h2", "", name));
  const means = PHENOMENA.find(([known]) => known.test(name));
  if (means) told.append(element("p", "", means[1]));
  told.append(element("ul", "", ...did));
  if (message) told.append(element("p", "", message));
  if (steps.length === 0) return [told];
  told.append(element("p", "", "No serial order satisfies all of these dependencies:"), element("ul", "", ...because));
  return [element("section", "cycle", drawCycle(steps)), told];
}
