// The page: what it is about, what is on it, and its keys.

import { campaign } from "./campaign";
import { type Campaign, type Data, type Run, unpack } from "./data";
import { decisiveEvent } from "./decisive";
import { Detail } from "./detail";
import { diskSections } from "./disk";
import { by, count, list } from "./dom";
import { evidence } from "./evidence";
import { showHeadline, summarize } from "./headline";
import { type Note, type Row } from "./model";
import { Story, enterTimeline, scrollsWindow } from "./story";
import { Timeline, matters } from "./timeline";
import * as reasons from "./why";
import { said } from "./words";

const data = unpack(JSON.parse(by("data").textContent!) as Data);

function head({ title, command, facts }: Data): void {
  by("title").textContent = title;
  by("command").textContent = command;
  by("facts").replaceWith(list(facts));
  by("copy").addEventListener("click", () => {
    getSelection()?.selectAllChildren(by("command"));
    document.execCommand("copy");
    by("copy").textContent = "Copied";
  });
}

function showCampaign(shown: Campaign): void {
  document.title = shown.title;
  by("message").textContent = shown.title;
  by("title").textContent = "";
  by("run").replaceWith(campaign(shown));
}

function showRun(run: Run): void {
  const message = summarize(run).headline;
  document.title = `${run.title}: ${message}`;
  showHeadline(run);
  addEventListener("resize", () => showHeadline(run));
  by("verdict").textContent = run.verdict.toUpperCase();
  by("verdict").classList.add(run.verdict);
  const [filter, all] = [by<HTMLInputElement>("filter"), by<HTMLInputElement>("all")];
  const logs = by<HTMLSelectElement>("logs");
  const loggers = new Set(run.events.filter((event) => event[3] === "log").map((event) => event[1]));
  for (const node of loggers) logs.add(new Option(run.names[node], String(node)));
  logs.parentElement!.hidden = loggers.size === 0;

  let words: string[] = [];
  let everything = false;
  /** Whether a row is of interest to who filters. */
  const wanted = (row: Row) => {
    if (!everything && !matters(row)) return false;
    if (row.event[3] === "log" && logs.value !== "all" && logs.value !== String(row.event[1])) return false;
    if (words.length === 0) return true;
    const [, node, , what, peer, , origin, text] = row.event;
    const names = [node, peer].map((machine) => run.names[machine] ?? "");
    const line = [...names, what, origin, said(what, text), text].join(" ").toLowerCase();
    return words.every((word) => line.includes(word));
  };

  const verdict: Note = { before: run.events.length, what: "verdict", text: `${run.verdict}: ${message}` };
  const notes = [...reasons.notes(run), verdict];
  const detail = new Detail(run, by("detail"));
  const timeline = new Timeline(run, notes, by("view"), wanted, (row) => detail.show(row));
  let other: Timeline | undefined;

  const update = () => {
    words = filter.value.toLowerCase().split(/\s+/).filter(Boolean);
    everything = all.checked;
    timeline.update();
    other?.update();
    const shown = timeline.shown.rows.filter((row) => row.event[1] >= 0).length;
    by("count").textContent = `${shown.toLocaleString("en")} of ${count(run.events.length, "event")}`;
  };
  /** Leads to an event, also if it is one that is left out. */
  const go = (event: number) => {
    const row = timeline.shown.rows[timeline.at(event)];
    if (row?.index !== event && (!all.checked || filter.value || logs.value !== "all")) {
      [all.checked, filter.value, logs.value] = [true, "", "all"];
      update();
    }
    timeline.select(timeline.at(event));
  };
  const beside = () => {
    const both = document.body.classList.toggle("both");
    if (both && !other) {
      const passing = reasons.passing(run);
      notes.push({ before: run.why!.nearest!.first, what: "note", text: reasons.DIFFERS });
      notes.sort((a, b) => a.before - b.before);
      other = new Timeline(passing.run, passing.notes, by("other"), wanted, () => {});
    }
    update();
    if (both) {
      const { first } = run.why!.nearest!;
      timeline.begin(timeline.at(first));
      other!.begin(other!.at(first));
    }
  };

  const follow = (event: number) => {
    go(event);
    timeline.begin(timeline.selected);
    enterTimeline();
  };
  const story = new Story(run, follow);
  // The explanation and the tools can be in view while the timeline is still below the window.
  by("run").addEventListener("click", ({ target }) => {
    if (target instanceof HTMLButtonElement && target.id !== "back") by("view").scrollIntoView({ block: "nearest" });
  });

  if (run.evidence) by("why").append(...evidence(run, go));
  by("why").append(...diskSections(run, go));
  if (run.why) by("why").append(...reasons.why(run, { go, beside }));
  by("why").hidden = by("why").childElementCount === 0;

  const culprit = run.evidence?.kind === "order" ? run.evidence.culprit[1] : -1;
  // A recorded history goes on behind what is wrong in it.
  const last = () => (culprit < 0 ? timeline.select(timeline.shown.rows.length - 1) : go(culprit));
  const step = (by: number) => () => timeline.select(timeline.selected + by);
  const keys: Record<string, () => void> = {
    ArrowDown: step(1),
    j: step(1),
    ArrowUp: step(-1),
    k: step(-1),
    v: last,
    End: () => timeline.select(timeline.shown.rows.length - 1),
    Home: () => timeline.select(0),
    "/": () => filter.focus(),
  };
  if (run.story?.length) keys.s = () => story.enter();
  if (run.why?.nearest) keys.b = beside;
  if (run.why?.turning) keys.r = () => go(run.why!.futures[run.why!.turning![0]][0]);
  addEventListener("keydown", (key) => {
    if (key.target === filter || key.target === logs || key.ctrlKey || key.metaKey || key.altKey) return;
    const act = keys[key.key];
    if (!act || scrollsWindow(key)) return;
    key.preventDefault();
    enterTimeline();
    act();
  });
  filter.addEventListener("input", update);
  all.addEventListener("change", update);
  logs.addEventListener("change", update);
  by("previous").addEventListener("click", step(-1));
  by("next").addEventListener("click", step(1));
  by("end").addEventListener("click", last);
  addEventListener("resize", update);
  addEventListener("beforeprint", () => timeline.whole());

  if (run.kind === "history") all.parentElement!.hidden = true;
  update();
  by("legend").append(timeline.legend());
  by("legend").hidden = !by("legend").textContent;
  const decisive = decisiveEvent(run);
  // Going to the decisive step first reveals its events, if they are background events.
  keys.r?.();
  if (decisive >= 0) go(decisive);
  timeline.begin(Math.max(0, timeline.selected));
}

head(data);
if (data.kind === "campaign") showCampaign(data);
else showRun(data);
