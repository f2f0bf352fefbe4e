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
  return {
    tone: worst?.state ?? state,
    title: state === "warning" ? "At risk" : worst ? "Needs attention" : "Healthy",
  };
}
