import { CombinedSignal } from "../calls/abort";
import { exactly } from "../values/key-range";
import { WatchCompactedError } from "../watch/watch";
import type { QueueContext } from "./queue-context";

/**
 * Waits until a paused queue may have been resumed, or the signal is aborted. The caller must then read the
 * queue again. So this also returns when nobody has served the watch for some seconds.
 *
 * @param pausedAt A revision at which the queue was paused.
 */
export async function waitForResume(
  pausedAt: number,
  { client, keys }: QueueContext,
  signal: AbortSignal,
): Promise<void> {
  const interrupted = new AbortController();
  using end = new CombinedSignal([signal, interrupted.signal]);
  const options = {
    fromRevision: pausedAt + 1,
    signal: end.signal,
    onInterrupted: () => interrupted.abort(),
  };
  try {
    for await (const { type } of client.watch(exactly(keys.pauseKey), options)) if (type === "delete") return;
  } catch (error) {
    if (!(error instanceof WatchCompactedError)) throw error;
  }
}
