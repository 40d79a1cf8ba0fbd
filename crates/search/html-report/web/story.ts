// Shows the story that the terminal prints. Its lines lead to their events in the timeline.

import type { Run, StoryLine } from "./data";
import { button, by, element } from "./dom";

/** The keys that move between the story's lines, and their directions. */
const STEPS: Partial<Record<string, number>> = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1 };

/** Scrolls the window to the timeline, and gives it the keyboard. */
export function enterTimeline(): void {
  by("view").scrollIntoView({ block: "nearest" });
  by("view").focus({ preventScroll: true });
}

/** Returns whether a key should scroll the window, because the reader is above the timeline. */
export function scrollsWindow({ key }: KeyboardEvent): boolean {
  const isTimelineCut = by("view").getBoundingClientRect().bottom > innerHeight + 1;
  return key.startsWith("Arrow") && isTimelineCut && !by("run").contains(document.activeElement);
}

export class Story {
  private readonly links: HTMLElement[] = [];
  /** The line that last had the focus. It is the story's only tab stop. */
  private current: HTMLElement | undefined;

  constructor(
    private readonly run: Run,
    private readonly go: (event: number) => void,
  ) {
    for (const line of run.story ?? []) by("lines").append(this.render(line));
    if (this.links.length > 0) this.setCurrent(this.links[0]);

    by("story").hidden = by("back").hidden = !run.story?.length;
    by("story").addEventListener("keydown", (key) => this.step(key));
    by("back").addEventListener("click", () => this.enter());
  }

  /** Returns to the line at which the reader left the story. */
  enter(): void {
    scrollTo(0, 0);
    this.current?.focus();
  }

  private render({ text, event }: StoryLine): HTMLElement {
    if (event === null) return element("div", "", text);

    const link = button(text, () => {
      this.setCurrent(link);
      this.go(event);
    });
    // The event of a delayed or duplicated message is an ordinary arrival.
    link.dataset.kind = text.includes("  FAULT ") ? "fault" : this.run.events[event]?.[3];
    link.tabIndex = -1;
    this.links.push(link);
    return link;
  }

  private setCurrent(link: HTMLElement): void {
    if (this.current) this.current.tabIndex = -1;
    link.tabIndex = 0;
    this.current = link;
  }

  private step(key: KeyboardEvent): void {
    const step = STEPS[key.key];
    if (!step || !this.current || key.ctrlKey || key.metaKey || key.altKey) return;

    // The timeline uses the same keys.
    key.stopPropagation();
    key.preventDefault();
    const next = this.links[this.links.indexOf(this.current) + step] ?? this.current;
    this.setCurrent(next);
    next.focus();
  }
}
