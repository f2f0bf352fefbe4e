import { MILLISECONDS, SIGNAL, type OptionsOf } from "./options";

export const WAIT_OPTIONS = {
  /**
   * Cancels the wait. If the caller was waiting for a lock or to win an election, its key is then deleted.
   */
  signal: SIGNAL,
  /** Milliseconds after which the wait ends with DEADLINE_EXCEEDED. Default: no limit. */
  timeoutMs: MILLISECONDS,
};
export type WaitOptions = OptionsOf<typeof WAIT_OPTIONS>;
