import { isOk, mayChange, type Change, type Operation } from "../consistency/checkers/history";
import type { WatchRecord } from "../consistency/checkers/watches";
import type { ReachedStates } from "./rare-states";

/** The recorded calls and watches of all clients. */
export interface ObservedHistory {
  readonly operations: readonly Operation[];
  readonly log: readonly Change[];
  readonly watches: readonly WatchRecord[];
  readonly watchesResumed: number;
  /** The time when the first leader of each new term was seen. */
  readonly leadersSeenAt: readonly number[];
}

/** Records states that are only visible in histories. Called after the histories have passed all checks. */
export function recordRareStatesInHistory(rareStates: ReachedStates, history: ObservedHistory): void {
  const { operations, log, watches } = history;
  const changesAt = history.leadersSeenAt.slice(1);
  const written = new Set(log.flatMap((change) => ("value" in change ? [change.value] : [])));
  for (const operation of operations) {
    const { request, outcome, calledAt, returnedAt } = operation;
    if (isOk(operation) && changesAt.some((changedAt) => changedAt > calledAt && changedAt < returnedAt)) {
      const rareState = mayChange(request)
        ? ("a write was acknowledged across a change of leader" as const)
        : ("a read was pending across a change of leader" as const);
      rareStates.record(rareState);
    }
    if (outcome.kind === "unknown" && request.kind === "put" && written.has(request.value))
      rareStates.record("a write of unknown outcome took effect");
    if (outcome.kind === "refused" && outcome.code === "no-space")
      rareStates.record("a write was refused because of the quota");
    if (outcome.kind === "refused" && outcome.code === "quota-exceeded")
      rareStates.record("a write was refused by the quota of a prefix");
  }
  if (watches.some(({ compactRevision }) => compactRevision !== undefined))
    rareStates.record("compaction ended a watcher");
  if (history.watchesResumed > 0) rareStates.record("a watch stream was reopened");
}
