// `Debug` texts for people who do not know the types, as the story on the command line has them.

import type { Event, Run } from "./data";

/** What each kind of event says before its text. */
const SAYS: Record<string, string> = {
  boot: "starts,",
  fault: "FAULT",
  lifted: "fault ends:",
  heal: "HEAL",
  drop: "NOT DELIVERED,",
  force: "forces",
  persist: "writes",
  snapshot: "writes snapshot",
  timer: "timer fires:",
  invoke: "invokes",
  ok: "returns",
  fail: "failed:",
  settimer: "sets timer",
  canceltimer: "cancels timer",
};
/** What arrows say in a drawing. */
const ARROWS: Record<string, string> = {
  send: "sends",
  reply: "replies",
  receive: "receives",
  request: "receives request",
};
/** What a recorded history says. */
const RECORDED: Record<string, string> = { ok: "returns", fail: "failed:" };

/** The words of a text, without commas and braces. A string is a word, and stays as it is. */
function words(text: string): string[] {
  const found: string[] = [];
  let word = "";
  let quoted = false;
  let before = " ";
  for (const c of text) {
    if (!quoted && " ,\n".includes(c)) {
      if (word) found.push(word);
      word = "";
    } else if (!quoted && c === "}" && before === "{") {
      word += "{}";
    } else if (quoted || !"{}".includes(c)) {
      if (c === '"' && before !== "\\") quoted = !quoted;
      word += c;
    }
    before = before === "\\" ? " " : c;
  }
  if (word) found.push(word);
  return found;
}

/** A number that is too long to be anything but a name, by its last digits; a time to a tenth. */
const short = (word: string) =>
  word
    .replace(/^([^\d"]*)\d{12,}(?!\d000)(\d{4})(?=\D*$)/, "$1…$2")
    .replace(/(\d+\.\d)\d{3,}(?=(s|ms|µs)[)\]]*$)/, "$1");

/** Whether a value needs its name: a number, a boolean, a list, an option or an empty value. */
function isBare(word: string): boolean {
  const bare = word.replace(/[)\]]+$/, "");
  return /^([\d…[]|Some\()/.test(bare) || ["true", "false", "None", "{}"].includes(bare);
}

/** `Vote { tx: t1, yes: true }` is `Vote t1 yes=true`: names stay where values say nothing alone. */
export function terse(text: string): string {
  let line = "";
  let field = "";
  for (const word of words(text)) {
    if (/^[a-z0-9_]+:$/.test(word)) {
      field = word.replace(":", "=");
      continue;
    }
    const value = short(word);
    // What closes a bracket stays with what stands in it.
    if (line && !/^[)\]]/.test(value)) line += " ";
    line += (isBare(value) ? field : "") + value;
    field = "";
  }
  return line;
}

/** Texts know a machine by its number, and a call by its client's: `n4#1`. People know names. What
 * stands in quotes is a user's, and stays. */
export function named({ kind, names, servers }: Run, text: string): string {
  if (kind === "history" || !/\bn\d/.test(text)) return text;
  const parts = text.split(/("(?:[^"\\]|\\.)*")/);
  const name = (whole: string, machine: string, call?: string) => {
    if (call && Number(machine) >= servers) return `call ${call.slice(1)}`;
    return names[Number(machine)] === undefined ? whole : names[Number(machine)] + (call ?? "");
  };
  const told = parts.map((part, at) => (at % 2 ? part : part.replace(/\b(?:the role of )?n(\d+)(#\d+)?\b(?!\.\d)/g, name)));
  return told.join("");
}

/** What an event says. */
export const saying = (run: Run, what: string, text: string) =>
  run.verbatim || what === "log" ? text : named(run, said(what, text));

/** An event in a line, as its machine would say it; a client's operation says which call it is. */
export function telling(run: Run, [, node, , what, , , origin, text, , damage]: Event): string {
  const told = saying(run, what, text);
  if (run.kind === "history") {
    if (!told) return what === "ok" ? "done" : what === "fail" ? "failed" : what;
    return what in RECORDED ? `${RECORDED[what]} ${told}` : told;
  }
  if (what === "invoke" && node >= run.servers) return `${origin}: ${told}`;
  // What a crash took with it is no fault of its own.
  if (damage?.prevented) return told.replace(/^[^:]*/, (words) => words.toUpperCase());
  return what in SAYS ? `${SAYS[what]} ${told}` : told;
}

/** An event in a list: when, where and what. */
export function listed(run: Run, event: Event): string {
  const [at, node, , what] = event;
  const does = what in ARROWS ? `${ARROWS[what]} ` : "";
  return `${time(at)}, ${run.names[node]}: ${does}${telling(run, event)}`;
}

/** The engine's own words, with what they are about behind a colon. */
export function said(what: string, text: string): string {
  if (["note", "verdict", "holds"].includes(what)) return text;
  if (!["fault", "lifted", "heal", "boot", "drop"].includes(what)) return terse(text);
  const at = text.indexOf(": ");
  return at < 0 ? text : `${text.slice(0, at)}: ${terse(text.slice(at + 2))}`;
}

/** Virtual time for people. */
export function time(nanos: number): string {
  const micros = Math.floor(nanos / 1000);
  if (micros >= 10_000_000) return `${(Math.floor(micros / 1000) / 1000).toFixed(micros % 1_000_000 === 0 ? 0 : 3)} s`;
  return micros % 1000 === 0 ? `${micros / 1000} ms` : `${(Math.floor(micros / 100) / 10).toFixed(1)} ms`;
}
