import type { Advice } from "./cluster-advice";

/**
 * The result of one check that `quorate check`, `quorate doctor` or the takeover of an etcd cluster performs.
 */
export interface Finding {
  /** What was checked, in a word or two. */
  readonly subject: string;
  readonly state: "ok" | "warning" | "error";
  /** What the check has found. A warning or an error also says why it matters. */
  readonly text: string;
  /** What the operator should do. */
  readonly remedy?: string;
}

export function ok(subject: string, text: string): Finding {
  return { subject, state: "ok", text };
}

/** Returns a finding about something that works, but that the operator should know. */
export function warning(subject: string, { text, remedy }: Advice): Finding {
  return { subject, state: "warning", text, remedy };
}

/** Returns a finding about something that keeps the process from starting or serving. */
export function failure(subject: string, { text, remedy }: Advice): Finding {
  return { subject, state: "error", text, remedy };
}
