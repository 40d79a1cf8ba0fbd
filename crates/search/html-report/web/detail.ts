// What is known of the event under the cursor: the event, and every node before and after its step.

import type { Run, Seen } from "./data";
import { element, list } from "./dom";
import type { Row } from "./model";
import { named, said, saying, terse, time } from "./words";

/** Records of a log that are listed; more stand before them. */
const RECORDS = 8;

/** Kinds of events, for who does not know the engine's words. */
const KINDS: Record<string, string> = {
  boot: "node starts",
  request: "request received",
  receive: "message received",
  timer: "timer fired",
  drop: "message lost",
  persist: "record written, not yet synced",
  force: "record forced to disk",
  snapshot: "snapshot replaces the log",
  synced: "sync completed",
  send: "message sent",
  settimer: "timer set",
  canceltimer: "timer cancelled",
  reply: "reply sent",
  mark: "coverage mark reached",
  log: "log line",
  panic: "panic while handling",
  invoke: "operation invoked",
  ok: "operation succeeded",
  fail: "operation failed",
  info: "operation's outcome unknown",
  fault: "fault, or its effect",
  lifted: "fault ended",
  heal: "all faults ended",
};

/** What a node is at some moment. */
interface State {
  up: boolean;
  state: string | null;
  log: string[];
}

export class Detail {
  /** The looks at each node, in order. */
  private readonly looks: Seen[][];

  constructor(
    private readonly run: Run,
    private readonly place: HTMLElement,
  ) {
    this.looks = run.names.map(() => []);
    for (const seen of run.states ?? []) this.looks[seen[2]]?.push(seen);
  }

  show({ event, index }: Row): void {
    const [when, node, life, what, peer, , origin, text, source] = event;
    const { run } = this;
    const told = saying(run, what, text);
    const name = run.names[node] ?? "";
    const futures = run.why?.futures.findLast(([events]) => events <= index + 1);
    const parts: HTMLElement[] = [element("h2", "", told || KINDS[what] || what)];
    if (node >= 0) {
      const facts: [string, string][] = [
        [run.kind === "history" ? "position" : "time", run.kind === "history" ? `line ${when}` : time(when)],
        ["machine", life > 1 ? `${name}, incarnation ${life}` : name],
        ["event", run.kind === "history" && what === "mark" ? "fault injector's action" : (KINDS[what] ?? what)],
        ["peer", run.names[peer] ?? ""],
        ["caused by", run.kind === "run" ? origin : ""],
      ];
      if (futures) facts.push(["continuations", `${futures[1]} of ${futures[2]} fail from here`]);
      parts.push(list(facts));
    }
    if (source) {
      const line = run.sources?.[source];
      const code = element("pre", "", line ?? "");
      parts.push(element("p", "from", `Source: ${source}`), ...(line ? [code] : []));
    }
    if (!run.verbatim && what !== "log" && said(what, text) !== text) parts.push(element("pre", "", text));
    this.place.replaceChildren(...parts, ...this.nodes(index, node));
  }

  /** Each node, the one of the event first. */
  private nodes(index: number, first: number): HTMLElement[] {
    const servers = this.looks.map((_, node) => node).filter((node) => node < this.run.servers);
    servers.sort((a, b) => Number(b === first) - Number(a === first) || a - b);
    return servers.filter((node) => this.looks[node].length > 0).map((node) => this.node(index, node));
  }

  private node(index: number, node: number): HTMLElement {
    const looks = this.looks[node];
    const last = looks.findLastIndex(([from]) => from <= index);
    const changes = last >= 0 && index < looks[last][1];
    const after = this.state(node, last);
    const before = changes ? this.state(node, last - 1) : after;
    const made = element("section", changes ? "node changes" : "node");
    const note = changes ? " changes in this step" : "";
    made.append(element("h3", "", this.run.names[node], element("small", "", note)));
    if (before.up !== after.up || !after.up) {
      made.append(element("p", "", after.up ? "starts" : before.up ? "goes down in this step" : "is down"));
    }
    if (after.state !== null) made.append(...difference(this.tell(before.state), this.tell(after.state)!));
    made.append(log(before.log.map(this.tell), after.log.map(this.tell)));
    return made;
  }

  /** A state or a record, with the names of machines. */
  private readonly tell = <T extends string | null>(text: T): T =>
    (text === null ? null : named(this.run, terse(text))) as T;

  private state(node: number, at: number): State {
    const log: string[] = [];
    for (const [, , , , , kept, added] of this.looks[node].slice(0, at + 1)) {
      log.length = kept;
      log.push(...added);
    }
    const [, , , up, state] = this.looks[node][at] ?? [0, 0, 0, false, null];
    return { up, state, log };
  }
}

/** A state, and what it was before where that differs: the words that changed are marked. */
function difference(before: string | null, after: string): HTMLElement[] {
  const now = after.split(" ");
  if (before === null || before === after) return [element("pre", "", now.join(" "))];
  const old = before.split(" ");
  let from = 0;
  while (from < now.length && from < old.length && now[from] === old[from]) from++;
  let end = 0;
  const most = Math.min(now.length, old.length) - from;
  while (end < most && now[now.length - 1 - end] === old[old.length - 1 - end]) end++;
  const marked = (all: string[], name: "del" | "ins") => {
    const [begin, changed, rest] = [all.slice(0, from), all.slice(from, all.length - end), all.slice(all.length - end)];
    const line = element("pre", "", begin.join(" "), " ", element(name, "", changed.join(" ")));
    line.append(" ", rest.join(" "));
    return line;
  };
  return [marked(old, "del"), marked(now, "ins")];
}

/** The records that no power loss can take; those of this step are marked. */
function log(before: string[], after: string[]): HTMLElement {
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  const lost = before.length - same;
  const first = Math.max(0, after.length - RECORDS);
  const head = after.length === 0 ? "durable log: empty" : "durable log:";
  const made = element("div", "log", element("p", "", head));
  if (lost > 0) made.append(element("p", "", element("del", "", `${lost} removed`)));
  if (first > 0) made.append(element("p", "", `⋯ ${first} earlier`));
  const items = after.slice(first).map((record, at) => {
    return element("li", "", first + at < same ? record : element("ins", "", record));
  });
  const records = element("ol", "", ...items);
  records.start = first + 1;
  if (items.length > 0) made.append(records);
  return made;
}
