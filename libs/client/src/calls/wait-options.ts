import { MILLISECONDS, SIGNAL, type OptionsOf } from "./options";

export const WAIT_OPTIONS = {
  /** Ends the wait. A contender for a lock or a leadership then deletes its key. */
  signal: SIGNAL,
  /** Milliseconds after which the wait ends with DEADLINE_EXCEEDED. Default: no limit. */
  timeoutMs: MILLISECONDS,
};
export type WaitOptions = OptionsOf<typeof WAIT_OPTIONS>;
