// A run as a drawing: time goes down, a column is a machine. Only the rows that are seen are drawn.

import type { Operation, Run } from "./data";
import { element, shape } from "./dom";
import { labelText, layOutLanes, placeLabel } from "./labels";
import { type Band, type Model, type Note, Rank, type Row, model } from "./model";
import { saying, time } from "./words";

const ROW = 22;
/** Room for times and faults, and for how many other futures fail. */
const TIMES = 104;
const FUTURES = 46;
/** Room for what the last machine says. */
const LAST = 130;

/** Columns that most windows have room for. */
const FEW = 7;

export class Timeline {
  /** The row under the cursor. */
  selected = -1;
  shown: Model = { rows: [], arrows: [], bands: [] };
  private wide = 200;
  private readonly gutter: number;
  private readonly heads = element("div", "heads");
  private readonly drawing = element("div", "drawing");
  private readonly svg: SVGElement;
  private readonly lanes: number[] = [];
  /** The operations that show that a history is wrong, by who ran them and their calls. */
  private readonly core: Set<string>;
  /** Clients stand left, as in stories. */
  private readonly order: number[];

  constructor(
    private readonly run: Run,
    private readonly notes: Note[],
    private readonly view: HTMLElement,
    private readonly wanted: (row: Row) => boolean,
    private readonly onSelect: (row: Row) => void,
  ) {
    const events = core(run.evidence).flatMap(([, event]) => (run.events[event] ? [run.events[event]] : []));
    this.core = new Set(events.map(([, node, , , , , origin]) => `${node} ${origin}`));
    this.gutter = TIMES + (run.why?.futures.length ? FUTURES : 0);
    // Who has no part in it has no column.
    const busy = new Set<number>();
    for (const event of run.events) busy.add(event[1]).add(event[4]);
    this.order = run.names.map((_, machine) => machine).filter((machine) => busy.has(machine));
    const isServer = (machine: number) => Number(machine < run.servers);
    // Of many, those who show what is wrong are seen first.
    const shows = new Set(this.order.length > FEW ? events.map(([, node]) => node) : []);
    const place = (machine: number) => isServer(machine) - Number(shows.has(machine));
    this.order.sort((a, b) => place(a) - place(b) || a - b);
    this.order.forEach((machine, place) => (this.lanes[machine] = place));
    this.svg = shape("svg", { role: "img", "aria-label": "Timeline with one row for each event" });
    this.drawing.append(this.svg);
    view.replaceChildren(this.heads, this.drawing);
    view.addEventListener("scroll", () => requestAnimationFrame(() => this.draw()));
  }

  /** Looks again at what is wanted. */
  update(): void {
    const before = this.shown.rows[this.selected]?.index;
    this.shown = model(this.run, this.notes, this.wanted);
    this.selected = before === undefined ? -1 : this.at(before);
    this.resize();
  }

  resize(): void {
    const { names } = this.run;
    // The height comes first, because a scroll bar takes from the width.
    this.drawing.style.height = `${this.shown.rows.length * ROW + 8}px`;
    const lanes = layOutLanes(this.run, this.order, this.shown.rows, this.view.clientWidth - this.gutter);
    this.wide = lanes.spacing;
    const width = this.gutter + lanes.width;
    this.drawing.style.width = this.heads.style.width = `${width}px`;
    const heads = this.order.map((machine) => {
      const name = element("span", "", names[machine]);
      name.style.left = `${this.x(machine) - 12}px`;
      name.style.maxWidth = `${this.wide - 8}px`;
      return name;
    });
    if (this.gutter > TIMES) {
      const name = element("span", "share", "fail %");
      name.title = "Share of random continuations that fail when branched at this event";
      heads.unshift(name);
    }
    this.heads.replaceChildren(...heads);
    this.draw();
  }

  /** The row of an event, or the next one that is shown. */
  at(index: number): number {
    const found = this.shown.rows.findIndex((row) => row.index >= index && row.event[1] >= 0);
    return found < 0 ? this.shown.rows.length - 1 : found;
  }

  select(at: number): void {
    const { rows } = this.shown;
    if (rows.length === 0) return;
    this.selected = Math.min(Math.max(at, 0), rows.length - 1);
    const { view } = this;
    const [top, bottom] = [this.selected * ROW, (this.selected + 1) * ROW];
    if (top < view.scrollTop + 2 * ROW) view.scrollTop = top - 4 * ROW;
    if (bottom > view.scrollTop + view.clientHeight - 2 * ROW) {
      view.scrollTop = bottom - view.clientHeight + 4 * ROW;
    }
    const node = rows[this.selected].event[1];
    const left = node < 0 ? 0 : this.x(node);
    if (left < view.scrollLeft + 30 || left + LAST > view.scrollLeft + view.clientWidth) {
      view.scrollLeft = left + LAST + 30 - view.clientWidth;
    }
    this.draw();
    this.onSelect(rows[this.selected]);
  }

  /** Selects a row where what came before it is seen, and more of what came of it. */
  begin(at: number): void {
    this.select(at);
    this.view.scrollTop = this.selected * ROW - this.view.clientHeight / 3;
    this.draw();
  }

  /** What the drawing's signs mean, as far as it has them. */
  legend(): HTMLElement {
    const { rows, arrows, bands } = this.shown;
    const made = element("span");
    const sign = (is: boolean, means: string, ...parts: SVGElement[]) => {
      if (!is) return;
      const svg = shape("svg", { width: 26, height: 14, "aria-hidden": "true" });
      svg.append(...parts);
      made.append(element("span", "", svg, means));
    };
    const square = { x: 7, y: 1, width: 12, height: 12, rx: 3 };
    const bar = (kind: Band["kind"]) => shape("rect", { ...square, class: `band ${kind}` });
    const arrow = (name: string, tip: string) => {
      const ends = { x1: 0, x2: tip === "tip" ? 25 : 19, y1: 7, y2: 7 };
      return shape("line", { ...ends, class: `arrow ${name}`, "marker-end": `url(#${tip})` });
    };
    const has = (kind: Band["kind"]) => bands.some((band) => band.kind === kind);
    const share = { x: 4, y: 0, width: 14, height: 14, class: "share" };
    sign(has("ok"), "successful operation", bar("ok"));
    sign(has("fail"), "failed operation", bar("fail"));
    sign(has("info"), "outcome unknown", bar("info"));
    sign(arrows.some(({ lost, copy }) => !lost && !copy), "message", arrow("", "tip"));
    sign(arrows.some(({ copy }) => copy), "duplicate message", arrow("copy", "tip"));
    sign(arrows.some(({ lost }) => lost), "lost message", arrow("lost", "cross"));
    const disk = shape("circle", { cx: 13, cy: 7, r: 4, class: "disk" });
    sign(rows.some(({ event, gone }) => event[3] === "force" && !gone), "forced to disk", disk);
    const lost = shape("circle", { cx: 13, cy: 7, r: 4, class: "lost" });
    sign(rows.some(({ gone }) => gone), "lost write", lost);
    sign(has("down"), "node down", bar("down"));
    sign(this.gutter > TIMES, "share of random continuations that fail", shape("rect", share));
    return made;
  }

  /** On paper all rows are seen. */
  whole(): void {
    this.view.style.height = `${(this.shown.rows.length + 2) * ROW}px`;
    this.resize();
  }

  private x(machine: number): number {
    return this.gutter + (this.lanes[machine] ?? 0) * this.wide + 16;
  }

  private y(row: number): number {
    return row * ROW + ROW / 2;
  }

  /** Draws what can be seen now. */
  private draw(): void {
    const { rows, arrows, bands } = this.shown;
    const first = Math.max(0, Math.floor(this.view.scrollTop / ROW) - 8);
    const last = Math.min(rows.length, first + Math.ceil(this.view.clientHeight / ROW) + 16);
    const [top, height] = [first * ROW, Math.max(0, last - first) * ROW];
    const width = parseFloat(this.drawing.style.width);
    this.svg.style.top = `${top}px`;
    this.svg.setAttribute("width", String(width));
    this.svg.setAttribute("height", String(height));
    this.svg.setAttribute("viewBox", `0 ${top} ${width} ${height}`);
    const seen = (begin: number, end: number) =>
      Math.max(begin, end) >= first && Math.min(begin, end) < last;
    const parts: SVGElement[] = [];
    if (this.selected >= 0) {
      const place = { x: 0, y: this.selected * ROW, width: "100%", height: ROW };
      parts.push(shape("rect", { ...place, class: "under" }));
    }
    for (let at = first; at < last; at++) parts.push(...this.share(at));
    for (const machine of this.order) {
      const x = this.x(machine);
      parts.push(shape("line", { x1: x, x2: x, y1: top, y2: top + height, class: "lane" }));
    }
    let side = 0;
    for (const band of bands) {
      if (band.kind === "fault") side += 1;
      if (seen(band.begin, band.end)) parts.push(this.bar(band, side));
    }
    for (const { begin, end, lost, copy } of arrows) {
      if (end < 0 || !seen(begin, end)) continue;
      const [from, to] = [rows[begin].event[1], rows[end].event[1]];
      const strong = begin === this.selected || end === this.selected;
      const name = `arrow${lost ? " lost" : ""}${copy ? " copy" : ""}${strong ? " strong" : ""}`;
      const ends = { x1: this.x(from), y1: this.y(begin), x2: this.x(to), y2: this.y(end) };
      const tip = `url(#${lost ? "cross" : "tip"})`;
      parts.push(shape("line", { ...ends, class: name, "marker-end": tip }));
    }
    for (let at = first; at < last; at++) parts.push(this.row(at));
    this.svg.replaceChildren(...parts);
  }

  /** How many other futures from this row fail, as a bar. */
  private share(at: number): SVGElement[] {
    const futures = this.run.why?.futures ?? [];
    const { index, event } = this.shown.rows[at];
    const known = futures.findLast(([events]) => events <= index + 1);
    if (!known || event[1] < 0) return [];
    const [, failed, tried] = known;
    const width = Math.max(1, ((FUTURES - 10) * failed) / tried);
    return [shape("rect", { x: 4, y: at * ROW, width, height: ROW, class: "share" })];
  }

  private bar({ kind, lane, begin, end, event }: Band, side: number): SVGElement {
    const left = lane < 0 ? this.gutter - 8 - (side % 3) * 5 : this.x(lane) - (kind === "down" ? 4 : 6);
    const size = { width: lane < 0 ? 4 : kind === "down" ? 8 : 12, rx: 3 };
    const long = Math.max(ROW * (end - begin), 10);
    const place = { x: left, y: this.y(begin) - 5, height: long + 10, ...size };
    const made = shape("rect", { ...place, class: `band ${kind}` });
    made.append(shape("title", {}, kind === "down" ? "down" : saying(this.run, event[3], event[7])));
    return made;
  }

  private row(at: number): SVGElement {
    const { event, rank, gone } = this.shown.rows[at];
    const [when, node, , what, peer, , origin] = event;
    const own = node < 0 || what === "heal";
    const before = at > 0 ? this.shown.rows[at - 1].event[0] : -1;
    const isCore = this.core.has(`${node} ${origin}`);
    const names = `row ${gone ? "lost" : what} rank${rank}${at === this.selected ? " selected" : ""}${isCore ? " core" : ""}`;
    const made = shape("g", { class: names, "data-event": this.shown.rows[at].index });
    made.append(shape("rect", { x: 0, y: at * ROW, width: "100%", height: ROW, class: "hit" }));
    if (when !== before && !own) {
      const place = { x: this.gutter - 26, y: this.y(at) + 4, class: "time" };
      made.append(shape("text", place, this.run.kind === "history" ? `line ${when}` : time(when)));
    }
    const client = node >= this.run.servers;
    const arrives = ["receive", "request"].includes(what) || (client && peer >= 0 && !["drop", "send", "fault", "mark"].includes(what));
    const place = own ? this.gutter : this.x(node);
    if (!own) made.append(shape("circle", { cx: place, cy: this.y(at), r: arrives ? 2.5 : 4 }));
    const line = arrives && at !== this.selected ? "" : labelText(this.run, this.shown.rows[at]);
    const isBold = own || ["invoke", "ok", "fault", "drop"].includes(what);
    const { scrollLeft, clientWidth } = this.view;
    const left = Math.max(this.gutter, scrollLeft);
    const label = placeLabel(line, isBold ? 600 : 400, place, left, scrollLeft + clientWidth);
    // What leaves to the right goes below its text.
    const asks = what === "invoke" && client && this.run.kind === "run";
    const over = asks || (["send", "reply"].includes(what) && this.lanes[peer] > this.lanes[node]);
    made.append(shape("text", { x: label.x, y: this.y(at) + (over ? 0 : 4), "text-anchor": label.anchor }, label.text));
    if (label.text !== line) made.append(shape("title", {}, line));
    made.addEventListener("click", () => this.select(at));
    return made;
  }
}

/** The operations that show what is wrong. */
function core(evidence: Run["evidence"]): Operation[] {
  if (!evidence) return [];
  if (evidence.kind === "order") return [evidence.culprit, ...evidence.core];
  return evidence.found.flatMap(({ transactions }) => transactions.map(({ did }) => did));
}

/** Whether a row is told to somebody who has not asked for everything. */
export const matters = (row: Row) => row.rank <= Rank.Caused;
