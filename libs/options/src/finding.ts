import type { Advice } from "./cluster-advice";

/** The result of one check. */
export interface Finding {
  /** The object of the check, in a word or two. */
  readonly subject: string;
  readonly state: "ok" | "warning" | "error";
  /** The fact. A warning or an error also says why it matters. */
  readonly text: string;
  /** The solution. */
  readonly remedy?: string;
}

export function ok(subject: string, text: string): Finding {
  return { subject, state: "ok", text };
}

/** The process would work, but the operator should know this. */
export function warning(subject: string, { text, remedy }: Advice): Finding {
  return { subject, state: "warning", text, remedy };
}

/** The process would not start, or could not serve. */
export function failure(subject: string, { text, remedy }: Advice): Finding {
  return { subject, state: "error", text, remedy };
}
