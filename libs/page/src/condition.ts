import { problemsOf, verdictOf, type Overview } from "@quorate/inspection";
import type { Loaded } from "./loading";

export type Tone = "ok" | "warning" | "error" | "unknown";

/** The state of the cluster in two words, for the heading and the browser's tab. */
export interface Condition {
  readonly tone: Tone;
  readonly title: string;
}

export function conditionOf({ value, error }: Loaded<Overview | undefined>): Condition {
  if (error !== undefined) return { tone: "error", title: "No answer" };
  if (value === undefined) return { tone: "unknown", title: "Asking…" };
  const { state } = verdictOf(value);
  const [worst] = problemsOf(value);
  if (state === "error") return { tone: "error", title: "Failing" };
  // A lone member is meant to be one, and a warning that never ends hides the others.
  const isAtRisk = state === "warning" && value.members.length > 1;
  const tone = worst?.state ?? (isAtRisk ? "warning" : "ok");
  return { tone, title: isAtRisk ? "At risk" : worst ? "Needs attention" : "Healthy" };
}
