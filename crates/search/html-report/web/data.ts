// What the page is given: the command line writes it as JSON, and the two are changed together.

/** An event: when (virtual ns; the line of a recorded history), where, which life, what, the other
 * machine (-1: none), the number of its message, what it goes back to, what it says, and the line of
 * source that asked for it. */
export type Event = [
  at: number,
  node: number,
  life: number,
  what: string,
  peer: number,
  nth: number,
  origin: string,
  text: string,
  source: string,
  damage?: Damage,
];

/** What a fault has destroyed or prevented. */
export interface Damage {
  prevented?: true;
  lostRecords?: number;
  write?: { kept: boolean; file: string; label: string };
}

/** A line of the terminal's story, and the index of the event that it describes. */
export interface StoryLine {
  text: string;
  event: number | null;
}

/** A run, or a history that somebody recorded. */
export interface Run {
  kind: "run" | "history";
  /** The scenario, with its planted bug; the file. */
  title: string;
  /** `violated`, `holds` or `unknown`. */
  verdict: string;
  /** What is wrong, in a sentence. */
  message: string;
  /** The command that shows it again. */
  command: string;
  /** What else is worth knowing: names and values. */
  facts: [string, string][];
  /** Machines; the first `servers` of them are nodes, the others clients. */
  names: string[];
  servers: number;
  /** Whether events have programs' own texts, which are not shortened like `Debug` texts. */
  verbatim?: boolean;
  events: Event[];
  story?: StoryLine[];
  /** Texts that events have more than once: there stands the number of each. */
  texts?: string[];
  /** What nodes believed and had written, wherever that changed. */
  states?: Seen[];
  /** Lines of source, by their places. */
  sources?: Record<string, string>;
  why?: Why;
  evidence?: Evidence;
}

/** A node after a step: the events of the step, what it believed, how many records of its log were
 * still there, and those that came. `state` is null where nobody tells. */
export type Seen = [
  from: number,
  to: number,
  node: number,
  up: boolean,
  state: string | null,
  kept: number,
  added: string[],
];

/** Why a run fails. */
export interface Why {
  /** Operations and faults, without each of which the run passes. */
  needs: string[];
  /** The nearest run that passes: its events from the first that differs. */
  nearest?: { change: string; first: number; events: Event[] };
  /** After so many events: how many other futures fail alike, of how many. */
  futures: [events: number, failed: number, tried: number][];
  /** Where that share jumps: the places in `futures` before and after. */
  turning?: [before: number, after: number];
}

/** Why a history is wrong. */
export type Evidence = NoOrder | Phenomena;

/** An operation: what it says, and the event that begins it (-1: not on the page). */
export type Operation = [said: string, event: number];

/** Operations that have no order. */
export interface NoOrder {
  kind: "order";
  culprit: Operation;
  /** The end of the longest order that holds, and how many stand before it. */
  order: Operation[];
  before: number;
  /** What the state could be while the culprit ran. */
  states: string[];
  /** What ended the last state in which it was possible. */
  endedBy: Operation | null;
  /** What shows it. */
  core: Operation[];
  reason: string;
}

/** Transactions that cannot all have happened so. */
export interface Phenomena {
  kind: "phenomena";
  found: Phenomenon[];
  /** Levels that hold, and those that are violated. */
  standing: [string, string][];
}

export interface Phenomenon {
  name: string;
  message: string;
  transactions: { name: string; by?: string; did: Operation }[];
  /** For a cycle: why each comes before the next. */
  steps: { before: string; after: string; dependency: string; because: string }[];
}

/** What a campaign came to. */
export interface Campaign {
  kind: "campaign";
  title: string;
  command: string;
  facts: [string, string][];
  scenarios: Scenario[];
}

export interface Scenario {
  name: string;
  verdict: string;
  /** Whether that is what must come out. */
  expected: boolean;
  message: string;
  cases: number;
  speed: number;
  operations: [begun: number, ok: number];
  /** Kinds of faults: cases that had them, and cases in which they changed something. */
  faults: [kind: string, drawn: number, effective: number][];
  marks: [mark: string, cases: number][];
  /** What was measured: in words, and how many samples were up to each value. */
  metrics: { name: string; told: string; buckets: [upTo: string, count: number][] }[];
  /** Failures by signature, with the file of the page, if there is one. */
  failures: { signature: string; message: string; cases: number; seed: string; page: string }[];
  /** Why it proves nothing. */
  vacuous: string[];
}

export type Data = Run | Campaign;

/** Puts the texts of events in their places, where `texts` has them. */
export function unpack(data: Data): Data {
  if (data.kind === "campaign" || !data.texts) return data;
  const { texts } = data;
  for (const event of [...data.events, ...(data.why?.nearest?.events ?? [])]) {
    for (const at of [6, 7, 8] as const) {
      const text: string | number = event[at];
      if (typeof text === "number") event[at] = texts[text]!;
    }
  }
  return data;
}
