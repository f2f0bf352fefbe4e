import { CombinedSignal } from "../calls/abort";
import { exactly } from "../values/key-range";
import { WatchCompactedError } from "../watch/watch";
import type { QueueContext } from "./queue-context";

/**
 * Waits until a paused queue may have been resumed, or the signal is aborted. The function also returns if no
 * fan-out has served its watch for some seconds. So the caller must read the queue again to learn its state.
 *
 * @param pausedRevision A revision at which the queue was paused.
 */
export async function waitForResume(
  pausedRevision: number,
  { client, keys }: QueueContext,
  signal: AbortSignal,
): Promise<void> {
  const interruptionController = new AbortController();
  using combinedSignal = new CombinedSignal([signal, interruptionController.signal]);
  const options = {
    fromRevision: pausedRevision + 1,
    signal: combinedSignal.signal,
    onInterrupted: () => interruptionController.abort(),
  };
  try {
    for await (const { type } of client.watch(exactly(keys.pauseKey), options)) if (type === "delete") return;
  } catch (error) {
    if (!(error instanceof WatchCompactedError)) throw error;
  }
}
