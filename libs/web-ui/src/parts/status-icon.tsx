import type { VNode } from "preact";
import type { Severity } from "../condition";

const CIRCLE_PATH = "M8 0a8 8 0 1 0 0 16A8 8 0 0 0 8 0";
/**
 * The icon for each severity. The icons differ in shape as well as colour, for colour-blind users. `colour`
 * is used for the browser tab's icon.
 */
const ICONS: Readonly<Record<Severity, { readonly path: string; readonly colour: string }>> = {
  ok: { path: `${CIRCLE_PATH}M3.5 8.4l1.2-1.2 2.1 2.1 4.5-4.5 1.2 1.2-5.7 5.7z`, colour: "#1f9d4d" },
  warning: { path: "M8 .5l8 14.5H0zM7.1 5.5v5h1.8v-5zm0 6v1.8h1.8v-1.8z", colour: "#e59500" },
  error: {
    path: "M4.7 0h6.6L16 4.7v6.6L11.3 16H4.7L0 11.3V4.7zM7 3.5v6h2v-6zm0 7.2v2h2v-2z",
    colour: "#e02d3c",
  },
  unknown: { path: `${CIRCLE_PATH}M4 7h8v2H4z`, colour: "#7b8595" },
};

export function StatusIcon({ tone }: { readonly tone: Severity }): VNode {
  return (
    <svg class={`sign ${tone}`} viewBox="0 0 16 16" aria-hidden>
      <path fill-rule="evenodd" d={ICONS[tone].path} />
    </svg>
  );
}

export function iconUrl(tone: Severity): string {
  const { path, colour } = ICONS[tone];
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 16 16"><path fill="${colour}" fill-rule="evenodd" d="${path}"/></svg>`;
  return `data:image/svg+xml,${encodeURIComponent(svg)}`;
}
