import { setImmediate as yieldToOthers } from "node:timers/promises";
import {
  StateLoader,
  StateMachine,
  type AppliedPosition,
  type CommittedEntry,
  type LoadedPosition,
} from "@quorate/state-machine";
import { openState } from "./open-state";

type Change = Parameters<StateLoader["load"]>[0];
type Leases = ReturnType<StateMachine["leases"]>;

/** The contents of a store that another program has written. */
export interface LoadStateRequest {
  /** The member's data directory. The state is written to `state/` in it, which must not exist. */
  readonly directory: string;
  /** -1: the store was never compacted. */
  readonly compactRevision: number;
  /** The cluster version of the membership that `rest` returns. */
  readonly clusterVersion: number;
  /** The whole history, by revision. */
  readonly changes: Iterable<Change>;
  /** Called after the last change. */
  readonly rest: () => LoadedPosition;
  /** The log entries behind the position of the store, without a gap. `leases` returns the leases before the next entry. */
  readonly entries: (leases: () => Leases) => Iterable<CommittedEntry>;
}

/** Changes that are loaded before other work of the process continues. */
const CHANGES_PER_TURN = 1000;
const ENTRIES_PER_BATCH = 100;
const COMPACTION_BUDGET = 10_000;

/**
 * Makes the state of a member from the store of another program, and applies the rest of its log. The state is on disk when this
 * resolves.
 *
 * @throws Also the errors of `changes` and `entries`. After any error, delete `directory`.
 */
export async function loadState(request: LoadStateRequest): Promise<AppliedPosition> {
  const { directory, clusterVersion, changes, rest, entries } = request;
  const compactRevision = request.compactRevision as AppliedPosition["compactRevision"];
  await using storage = await openState(directory);
  const { store } = storage;
  const loader = new StateLoader({ compactRevision, clusterVersion }, { store });
  let loaded = 0;
  for (const change of changes) {
    loader.load(change);
    loaded += 1;
    if (loaded % CHANGES_PER_TURN === 0) await yieldToOthers();
  }
  loader.finish(rest());

  const machine = new StateMachine({}, { view: store });
  const write = (fill: (batch: ReturnType<typeof store.batch>) => void, sync = false): void => {
    const batch = store.batch();
    fill(batch);
    batch.write({ sync });
  };
  let waiting: CommittedEntry[] = [];
  const apply = (): void => {
    if (waiting.length > 0) write((batch) => machine.apply(waiting, batch));
    waiting = [];
  };
  const leases = (): Leases => {
    apply();
    return machine.leases();
  };
  for (const entry of entries(leases)) {
    waiting.push(entry);
    if (waiting.length < ENTRIES_PER_BATCH) continue;
    apply();
    await yieldToOthers();
  }
  apply();
  let isMore = true;
  while (isMore) {
    write((batch) => (isMore = machine.compactStep(batch, COMPACTION_BUDGET)));
    await yieldToOthers();
  }
  // This sync also makes all writes before it durable.
  write((batch) => machine.storePosition(batch), true);
  return machine.position;
}
