// Elements out of texts. Whatever users have written goes through here, and stays text.

const SVG = "http://www.w3.org/2000/svg";

export type Child = Node | string;

/** An element of the page. */
export function element<K extends keyof HTMLElementTagNameMap>(
  name: K,
  className = "",
  ...children: Child[]
): HTMLElementTagNameMap[K] {
  const made = document.createElement(name);
  if (className) made.className = className;
  made.append(...children);
  return made;
}

/** An element of a drawing. */
export function shape(
  name: string,
  attributes: Record<string, string | number>,
  text = "",
): SVGElement {
  const made = document.createElementNS(SVG, name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, String(value));
  if (text) made.textContent = text;
  return made;
}

/** A button, and what it does. */
export function button(text: string, press: () => void): HTMLButtonElement {
  const made = element("button", "", text);
  made.type = "button";
  made.addEventListener("click", press);
  return made;
}

/** Names and values; those without a value are left out. */
export function list(pairs: [string, Child][]): HTMLDListElement {
  const made = element("dl");
  for (const [name, value] of pairs) {
    if (value) made.append(element("dt", "", name), element("dd", "", value));
  }
  return made;
}

/** The element of that id. */
export const by = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;

/** `1 case`, `2 cases`. */
export const count = (n: number, word: string) => `${n.toLocaleString("en")} ${word}${n === 1 ? "" : "s"}`;
