import { inspect } from "node:util";
import { messageOf } from "@quorate/base";
import { ignoreErrors } from "../calls/traces";

/**
 * Returns a description of any value that a job handler may throw. Several formats are tried, because a plain
 * object has no useful string form, and a getter may throw.
 */
export function describeThrown(thrown: unknown, toText: (thrown: unknown) => unknown = messageOf): string {
  for (const format of [toText, inspect]) {
    try {
      const text = String(format(thrown));
      if (text !== "[object Object]") return text;
    } catch {
      continue;
    }
  }
  return "a value that has no text";
}

/** Why an attempt has failed. */
export interface JobFailure {
  readonly reason: string;
  readonly stack?: string | undefined;
}

export function jobFailureOf(thrown: unknown): JobFailure {
  const stack = ignoreErrors(() => (thrown as Partial<Error>).stack);
  return { reason: describeThrown(thrown), stack: typeof stack === "string" ? stack : undefined };
}
