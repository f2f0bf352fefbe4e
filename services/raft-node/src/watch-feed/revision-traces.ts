import { tracesOfEntry, type RevisionTraces } from "@quorate/protocol";
import type { CommandOutcome } from "@quorate/state-machine";
import type { ApplyMessage } from "../messages/applier-messages";

/**
 * Finds the revision that each sampled write has made. A request that changed nothing made none.
 *
 * @param outcomes One list for each entry of `messages`.
 * @param before The revision before these entries.
 */
export function revisionTraces(
  messages: readonly Pick<ApplyMessage, "entries">[],
  outcomes: readonly (readonly CommandOutcome[])[],
  before: number,
): RevisionTraces | undefined {
  let sampled: Map<CommandOutcome | undefined, string> | undefined;
  let entryOffset = 0;
  for (const { entries } of messages) {
    for (const { type, data } of entries) {
      const traces = type === "command" ? tracesOfEntry(data) : undefined;
      if (traces !== undefined)
        for (const { position, traceparent } of traces)
          (sampled ??= new Map()).set(outcomes[entryOffset]?.[position], traceparent);
      entryOffset += 1;
    }
  }
  if (sampled === undefined) return undefined;
  const traces = new Map<number, string>();
  let newest = before;
  for (const outcome of outcomes.flat()) {
    const response = outcome.ok ? outcome.response.response : undefined;
    if (response === undefined || !("revision" in response) || response.revision <= newest) continue;
    newest = response.revision;
    const traceparent = sampled.get(outcome);
    if (traceparent !== undefined) traces.set(newest, traceparent);
  }
  return traces;
}
