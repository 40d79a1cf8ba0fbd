// The page of a campaign: what was tried, what had an effect, and what was found.

import type { Campaign, Scenario } from "./data";
import { count, element } from "./dom";
import { firstLine } from "./headline";

export function campaign({ scenarios }: Campaign): HTMLElement {
  const head = ["scenario", "verdict", "cases", "cases/s", "effective faults", "marks reached"];
  const table = element("table", "", element("tr", "", ...head.map((name) => element("th", "", name))));
  for (const scenario of scenarios) table.append(row(scenario));
  return element("article", "", table, ...scenarios.map(section));
}

const anchor = (name: string) => `scenario-${name}`;

function row(scenario: Scenario): HTMLElement {
  const { name, verdict, expected, cases, speed, faults, marks } = scenario;
  const link = element("a", "", name);
  link.href = `#${encodeURIComponent(anchor(name))}`;
  const effective = faults.filter(([, , effective]) => effective > 0).length;
  const reached = marks.filter(([, cases]) => cases > 0).length;
  const word = `${verdict}${expected ? "" : " (unexpected)"}`;
  const cells = [
    element("td", "", link),
    element("td", expected ? "" : "unexpected", word),
    ...[cases.toLocaleString("en"), speed.toLocaleString("en")].map((n) => element("td", "number", n)),
    element("td", "", `${effective} of ${faults.length} kinds`),
    element("td", "", marks.length ? `${reached} of ${marks.length}` : ""),
  ];
  return element("tr", "", ...cells);
}

function section(scenario: Scenario): HTMLElement {
  const { name, message, cases, operations, faults, marks, metrics, failures, vacuous } = scenario;
  const made = element("section", "scenario", element("h2", "", name));
  made.id = anchor(name);
  const [begun, ok] = operations;
  made.append(element("p", "", `${count(cases, "case")}, ${count(begun, "operation")}, ${ok.toLocaleString("en")} successful. ${firstLine(message)}`));
  for (const reason of vacuous) made.append(element("p", "unexpected", reason));
  if (failures.length > 0) made.append(element("h3", "", "Failures"), element("ul", "", ...failures.map(failure)));
  const tables = element("div", "tables");
  if (faults.length > 0) {
    const bars = faults.map(([kind, drawn, effective]) => bar(kind.replaceAll("_", " "), effective, drawn));
    tables.append(bars_of("Faults: cases in which each had an effect, out of those that injected it", bars));
  }
  if (marks.length > 0) tables.append(bars_of("Marks: cases that reached each", marks.map(([mark, n]) => bar(mark, n, cases))));
  for (const { name, told, buckets } of metrics) {
    const most = Math.max(1, ...buckets.map(([, n]) => n));
    tables.append(bars_of(`${name}: ${told}`, buckets.map(([upTo, n]) => bar(`up to ${upTo}`, n, most, true))));
  }
  made.append(tables);
  return made;
}

function failure({ signature, message, cases, seed, page }: Scenario["failures"][number]): HTMLElement {
  const name = element(page ? "a" : "b", "", signature);
  if (name instanceof HTMLAnchorElement) name.href = page;
  return element("li", "", name, ` in ${count(cases, "case")}, first with seed ${seed}: ${page ? firstLine(message) : message}`);
}

function bars_of(title: string, rows: HTMLElement[]): HTMLElement {
  return element("table", "bars", element("caption", "", title), ...rows);
}

/** A name, a bar and its number; `alone` where the whole says nothing. */
function bar(name: string, part: number, whole: number, alone = false): HTMLElement {
  const filled = element("div", part === 0 ? "none" : "");
  filled.style.width = `${(100 * part) / Math.max(1, whole)}%`;
  const number = alone ? part.toLocaleString("en") : `${part.toLocaleString("en")} of ${whole.toLocaleString("en")}`;
  return element("tr", "", element("th", "", name), element("td", "bar", filled), element("td", "number", number));
}
