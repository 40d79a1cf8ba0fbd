// Draws a dependency cycle: transactions on a ring, with a labelled arrow for each dependency.

import type { Phenomenon } from "./data";
import { shape } from "./dom";

type Point = [x: number, y: number];

const WIDTH = 300;
const RADIUS = 18;
/** A longer cycle labels its arrows with the kind of dependency alone. */
const MAX_VERBOSE = 3;

/** How the source of each kind of arrow relates to its target. */
const RELATIONS: Record<string, string> = {
  ww: "overwritten by",
  wr: "read by",
  rw: "missed a write of",
  process: "precedes",
  realtime: "precedes",
};

/** Returns the point at `distance` from `from` in the direction of `to`. */
function toward([x, y]: Point, to: Point, distance: number): Point {
  const angle = Math.atan2(to[1] - y, to[0] - x);
  return [x + distance * Math.cos(angle), y + distance * Math.sin(angle)];
}

export function drawCycle(steps: Phenomenon["steps"]): SVGElement {
  const names = steps.map(({ before }) => before);
  const isPair = names.length === 2;
  const height = isPair ? 130 : 220;
  // A pair sits side by side, which leaves room for labels above and below.
  const onRing = (position: number, scale = 1): Point => {
    const angle = (2 * Math.PI * position) / names.length - (isPair ? Math.PI : Math.PI / 2);
    return [WIDTH / 2 + scale * 100 * Math.cos(angle), height / 2 + scale * (isPair ? 62 : 80) * Math.sin(angle)];
  };
  const description = steps.map(({ before, after }) => `${before} before ${after}`).join(", ");
  const svg = shape("svg", { width: WIDTH, height, role: "img", "aria-label": `Dependency cycle: ${description}` });
  const labels: SVGElement[] = [];
  steps.forEach(({ dependency }, position) => {
    const control = onRing(position + 0.5);
    const start = toward(onRing(position), control, RADIUS);
    const end = toward(onRing(position + 1), control, RADIUS + 3);
    const d = `M${start.join(" ")} Q${control.join(" ")} ${end.join(" ")}`;
    svg.append(shape("path", { d, class: "dependency", "marker-end": "url(#head)" }));
    const [x, y] = onRing(position + 0.5, isPair ? 0.8 : 1);
    const text = names.length > MAX_VERBOSE ? dependency : `${dependency}: ${RELATIONS[dependency]}`;
    labels.push(shape("text", { x, y: y + 4, class: "edge" }, text));
  });
  names.forEach((name, position) => {
    const [cx, cy] = onRing(position);
    svg.append(shape("circle", { cx, cy, r: RADIUS, class: "transaction" }));
    svg.append(shape("text", { x: cx, y: cy + 4, class: "name" }, name));
  });
  svg.append(...labels);
  return svg;
}
