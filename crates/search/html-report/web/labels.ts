// Sizes the timeline's lanes and places its labels, so that no label runs out of view.

import type { Run } from "./data";
import type { Row } from "./model";
import { telling } from "./words";

/** The distance from an event's dot to its label, in pixels. */
const GAP = 11;
/** The space between a label and the edge of the view. */
const MARGIN = 8;
const MIN_LANE = 72;
/** A name that is wider than this does not widen the lanes further. */
const MAX_NAME = 150;
/** The limits of the space to the right of the last lane. */
const [MIN_TAIL, MAX_TAIL] = [130, 440];

const context = document.createElement("canvas").getContext("2d")!;

/** Measures text in the style sheet's font. */
function textWidth(text: string, weight: number, size = 12): number {
  context.font = `${weight} ${size}px system-ui, sans-serif`;
  return context.measureText(text).width;
}

/** Shortens text to `width` pixels, with an ellipsis. */
function truncate(text: string, width: number, weight: number): string {
  let [low, high] = [0, text.length];
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (textWidth(`${text.slice(0, middle)}…`, weight) <= width) low = middle;
    else high = middle - 1;
  }
  return `${text.slice(0, low)}…`;
}

/** Returns an event's label. The invocation of a transaction in the evidence starts with its name. */
export function labelText(run: Run, { event, index }: Row): string {
  const transactions = run.evidence?.kind === "phenomena" ? run.evidence.found[0]?.transactions : undefined;
  const transaction = event[3] === "invoke" ? transactions?.find(({ did }) => did[1] === index) : undefined;
  return transaction ? `${transaction.name} = ${telling(run, event)}` : telling(run, event);
}

export interface Lanes {
  /** The distance between two lanes. */
  spacing: number;
  /** The width of all lanes, including the last lane's labels. */
  width: number;
}

/** Divides `available` pixels among the lanes of `machines`, leaving room for the last one's labels. */
export function layOutLanes(run: Run, machines: number[], rows: Row[], available: number): Lanes {
  // Measuring every label of a long run is too slow, so pick the longest by its raw text.
  let longest: Row | undefined;
  const lastMachine = machines.at(-1);
  for (const row of rows) {
    if (row.event[1] !== lastMachine) continue;
    const [, , , what, , , , text] = row.event;
    if (what === "receive" || what === "request") continue;
    if (text.length > (longest?.event[7].length ?? -1)) longest = row;
  }
  const label = longest ? textWidth(labelText(run, longest), 600) : 0;
  const tail = Math.min(Math.max(label + 16 + GAP + MARGIN, MIN_TAIL), MAX_TAIL);
  const names = machines.map((machine) => Math.min(textWidth(run.names[machine], 600, 14), MAX_NAME) + 10);
  const gaps = Math.max(1, machines.length - 1);
  const even = available / Math.max(1, machines.length);
  const spacing = Math.floor(Math.max(MIN_LANE, ...names, Math.min(even, (available - tail) / gaps)));
  return { spacing, width: Math.max(available, spacing * (machines.length - 1) + MIN_TAIL) };
}

export interface Label {
  text: string;
  x: number;
  anchor: "start" | "end";
}

/**
 * Places a label to the right of the dot at `x`. If it would cross `right`, it goes on the side with
 * more room, and is truncated only if it does not fit there either.
 */
export function placeLabel(text: string, weight: number, x: number, left: number, right: number): Label {
  const width = textWidth(text, weight);
  const [before, after] = [x - GAP - left, right - MARGIN - x - GAP];
  // The label of a lane that is scrolled out of view stays out of view.
  if (width <= after || x > right) return { text, x: x + GAP, anchor: "start" };
  const room = Math.max(before, after);
  const shown = width <= room ? text : truncate(text, room, weight);
  return before > after ? { text: shown, x: x - GAP, anchor: "end" } : { text: shown, x: x + GAP, anchor: "start" };
}
