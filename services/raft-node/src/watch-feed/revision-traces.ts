import { tracesOfEntry, type RevisionTraces } from "@quorate/protocol";
import type { CommandOutcome } from "@quorate/state-machine";
import type { ApplyMessage } from "../messages/applier-messages";

/**
 * Maps each revision that a traced write has created to that write's trace context. A request that changed
 * nothing has no revision.
 *
 * @param outcomes One list for each log entry in `messages`.
 * @param previousRevision The store's revision before these entries.
 */
export function revisionTraces(
  messages: readonly Pick<ApplyMessage, "entries">[],
  outcomes: readonly (readonly CommandOutcome[])[],
  previousRevision: number,
): RevisionTraces | undefined {
  let traceparentByOutcome: Map<CommandOutcome | undefined, string> | undefined;
  let entryOffset = 0;
  for (const { entries } of messages) {
    for (const { type, data } of entries) {
      const traces = type === "command" ? tracesOfEntry(data) : undefined;
      if (traces !== undefined)
        for (const { position, traceparent } of traces)
          (traceparentByOutcome ??= new Map()).set(outcomes[entryOffset]?.[position], traceparent);
      entryOffset += 1;
    }
  }
  if (traceparentByOutcome === undefined) return undefined;
  const traces = new Map<number, string>();
  let newestRevision = previousRevision;
  for (const outcome of outcomes.flat()) {
    const response = outcome.ok ? outcome.response.response : undefined;
    if (response === undefined || !("revision" in response) || response.revision <= newestRevision) continue;
    newestRevision = response.revision;
    const traceparent = traceparentByOutcome.get(outcome);
    if (traceparent !== undefined) traces.set(newestRevision, traceparent);
  }
  return traces;
}
