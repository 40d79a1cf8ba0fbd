// From events to what is drawn: rows, arrows and bands. Nothing here touches the page.

import type { Event, Run } from "./data";

/** An event's place: one row each, in the order in which they happened. */
export interface Row {
  /** Its number in the run. */
  index: number;
  event: Event;
  rank: Rank;
  /** What it wrote is gone from the log when the node starts again. */
  gone?: boolean;
}

/** How strongly an event is drawn. */
export enum Rank {
  /** Clients' operations, faults, and what they did. */
  Vital,
  /** What follows from a call or a fault. */
  Caused,
  /** What nodes do by themselves. */
  Own,
  /** Bookkeeping: timers that are set, syncs. */
  Aside,
}

/** A message: from row to row; `end` is -1 if it never arrived. */
export interface Arrow {
  begin: number;
  end: number;
  lost: boolean;
  /** A second copy. */
  copy: boolean;
}

/** Something that lasts: an operation, a fault, a node that is down. */
export interface Band {
  kind: "ok" | "fail" | "info" | "fault" | "down";
  lane: number;
  begin: number;
  end: number;
  /** The event that it begins with. */
  event: Event;
}

/** A line of the page's own, before the event of this number. */
export interface Note {
  before: number;
  what: "note" | "verdict" | "holds";
  text: string;
}

export interface Model {
  rows: Row[];
  arrows: Arrow[];
  bands: Band[];
}

const VITAL = new Set(["invoke", "ok", "fail", "info", "fault", "lifted", "heal", "log", "panic"]);
/** What a machine does for itself. */
export const ASIDE = new Set(["settimer", "canceltimer", "synced"]);

function rank([, , life, what, , , origin]: Event): Rank {
  if (VITAL.has(what) || (what === "boot" && life > 1)) return Rank.Vital;
  if (ASIDE.has(what)) return Rank.Aside;
  return origin.startsWith("call") || origin.startsWith("fault") ? Rank.Caused : Rank.Own;
}

/** Finds the lost messages that are news: the first on each link since something arrived there. */
function news(): (event: Event) => boolean {
  const silent = new Set<number>();
  return ([, node, , what, peer]) => {
    const link = peer * 65536 + node;
    if (what === "receive" && silent.size > 0) silent.delete(link);
    if (what !== "drop" || silent.has(link)) return false;
    silent.add(link);
    return true;
  };
}

/** Everything that is drawn of the events that are wanted, with the notes between them. */
export function model(run: Run, notes: Note[], wanted: (row: Row) => boolean): Model {
  const rows: Row[] = [];
  let next = 0;
  const note = (index: number) => {
    for (; next < notes.length && notes[next].before <= index; next++) {
      const { what, text } = notes[next];
      const at = run.events[Math.min(index, run.events.length - 1)]?.[0] ?? 0;
      rows.push({ index, event: [at, -1, 0, what, -1, 0, "", text, ""], rank: Rank.Vital });
    }
  };
  const isNews = news();
  const lost = gone(run);
  run.events.forEach((event, index) => {
    note(index);
    const row = { index, event, rank: isNews(event) ? Rank.Vital : rank(event), gone: lost.has(index) };
    if (wanted(row)) rows.push(row);
  });
  note(run.events.length);
  return { rows, arrows: arrows(rows), bands: bands(rows, run.servers) };
}

/** Returns the indices of the writes that a fault has removed from a log. */
function gone({ events, names }: Run): Set<number> {
  const written = names.map((): number[] => []);
  const lost = events.flatMap(({ 1: node, 3: what, 9: damage }, index) => {
    if (what === "boot" || what === "snapshot") written[node] = [];
    if (what === "force" || what === "persist") written[node].push(index);
    return damage?.lostRecords ? written[node].splice(-damage.lostRecords) : [];
  });
  return new Set(lost);
}

/** A message is known by its link, by what caused it there, and by its number; a request has left its
 * client when the call began. */
function arrows(rows: Row[]): Arrow[] {
  // Numbers are found sooner than texts, and there may be many messages.
  const origins = new Map<string, number>();
  const link = (from: number, to: number, origin: string) => {
    let number = origins.get(origin);
    if (number === undefined) origins.set(origin, (number = origins.size));
    return (number * 65536 + from) * 65536 + to;
  };
  const sent = new Map<number, Arrow[]>();
  const begun = new Map<string, number>();
  const answers = new Map<string, Arrow>();
  const found: Arrow[] = [];
  rows.forEach(({ event: [, node, , what, peer, nth, origin] }, at) => {
    if (what === "invoke") begun.set(`${node} ${origin}`, at);
    if (what === "ok" || what === "fail") {
      const answer = answers.get(`${node} ${origin}`);
      if (answer && answer.end < 0) answer.end = at;
    }
    if (peer < 0) return;
    if (what === "send" || what === "reply") {
      const key = link(node, peer, origin);
      const arrow = { begin: at, end: -1, lost: false, copy: false };
      const all = sent.get(key);
      if (all) all.push(arrow);
      else sent.set(key, [arrow]);
      if (what === "reply") answers.set(`${peer} ${origin}`, arrow);
      found.push(arrow);
      return;
    }
    if (nth === 0) return;
    const arrow = sent.get(link(peer, node, origin))?.[nth - 1];
    const lost = what === "drop";
    if (arrow && arrow.end < 0) {
      arrow.end = at;
      arrow.lost = lost;
      return;
    }
    const begin = arrow?.begin ?? begun.get(`${peer} ${origin}`);
    if (begin !== undefined) found.push({ begin, end: at, lost, copy: arrow !== undefined || nth > 1 });
  });
  return found;
}

const ENDS = new Set(["ok", "fail", "info"]);
/** What happens to a node, and is nothing that it does. */
const SUFFERED = new Set(["fault", "lifted", "drop", "boot", "heal"]);

function bands(rows: Row[], servers: number): Band[] {
  const open = new Map<string, Band>();
  // The first fault of each node since it has last done something.
  const struck = new Map<number, number>();
  const found: Band[] = [];
  const begin = (key: string, band: Band) => {
    open.set(key, band);
    found.push(band);
  };
  rows.forEach(({ event }, at) => {
    const [, node, life, what, , , origin] = event;
    if (!SUFFERED.has(what)) struck.delete(node);
    else if (what === "fault" && !struck.has(node)) struck.set(node, at);
    if (what === "invoke" && node >= servers) {
      begin(`${node} ${origin}`, { kind: "info", lane: node, begin: at, end: rows.length - 1, event });
    } else if (ENDS.has(what) && node >= servers) {
      const band = open.get(`${node} ${origin}`);
      if (band) [band.kind, band.end] = [what as Band["kind"], at];
    } else if (what === "fault") {
      if (open.has(origin)) return;
      begin(origin, { kind: "fault", lane: -1, begin: at, end: at, event });
    } else if (what === "lifted") {
      const band = open.get(origin);
      if (band) band.end = at;
    } else if (what === "boot" && life > 1 && struck.has(node)) {
      found.push({ kind: "down", lane: node, begin: struck.get(node)!, end: at, event });
    }
  });
  return found;
}
