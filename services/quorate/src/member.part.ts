import { runMember } from "@quorate/member";
import { reportFailure } from "./run-program";

/** Runs `quorate member` in this process. */
export function startMember(flags: readonly string[]): Promise<void> {
  return runMember(flags, process.env).catch((error: unknown) => reportFailure(error));
}
