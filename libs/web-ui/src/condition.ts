import { findProblems, getRemedyContext, summarizeHealth, type Overview } from "@quorate/inspection";
import type { Live, Outage } from "./loading";

export type Severity = "ok" | "warning" | "error" | "unknown";

/** The cluster's health in a word or two, for the heading and the browser's tab. */
export interface Condition {
  /** The severity, which selects the colour and the icon. */
  readonly tone: Severity;
  readonly title: string;
}

export function describeCondition({ value, error }: Live<Overview>): Condition {
  if (error !== undefined) return { tone: "error", title: "No answer" };
  if (value === undefined) return { tone: "unknown", title: "Asking…" };
  const { state } = summarizeHealth(value);
  const [worstProblem] = findProblems(value);
  if (state === "error") return { tone: "error", title: "Failing" };
  const tone = worstProblem?.state ?? state;
  if (state === "warning") return { tone, title: "At risk" };
  return { tone, title: worstProblem ? "Needs attention" : "Healthy" };
}

/**
 * Returns what the cluster overview shows to be unavailable (the gateway, a leader or watches), or
 * `undefined` if there is no outage.
 */
export function detectOutage({ value, error }: Live<Overview>): Omit<Outage, "since"> | undefined {
  if (error !== undefined) return { lacks: "gateway", error };
  if (value === undefined) return undefined;
  if (!getRemedyContext(value).hasLeader) {
    const symptom = value.isWithoutBroker === true ? "has no broker" : "sees no leader";
    return { lacks: "leader", error: new Error(`this gateway ${symptom}`) };
  }
  return value.watchFault === undefined
    ? undefined
    : { lacks: "watches", error: new Error(value.watchFault) };
}
