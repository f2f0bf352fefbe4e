import {
  hasChanged,
  isOk,
  isSerializable,
  mayChange,
  stepsOf,
  relevantOperations,
  type Change,
  type OkOperation,
  type Operation,
  type Version,
} from "./history";
import {
  applyEffects,
  endOfLease,
  execute,
  sameInAllFields,
  sameResult,
  versionFactoryAt,
  type Effect,
} from "./naive-contents";
import { checkRealTime, type OrderedOperation } from "./real-time";
import { NotCheckedError, reportViolation } from "./violation";

/** The revision of an empty store. */
const FIRST_REVISION = 1;

export interface ReplayOptions {
  /** True if others write this key too. Revisions that only change such keys need no explanation. */
  readonly isForeign?: (key: string) => boolean;
}

/**
 * Checks that `operations` are linearizable in the order of their revisions. Replays `log` in a simple
 * model of the store, in about linear time:
 *
 * - every revision was created by exactly one operation (acknowledged with this revision, or with an unknown
 *   outcome), or by the end of a lease. No refused operation took effect, and no acknowledged one is missing;
 * - every response is exactly what the store contained at its revision;
 * - no operation comes before another one that had returned before its call, except serializable reads;
 * - the same holds for serializable reads among the operations of one gateway.
 *
 * @param log All changes since the first one, from a member. It shows which writes with an unknown outcome
 *   took effect.
 * @throws {HistoryViolation}
 */
export function checkRevisions(
  operations: readonly Operation[],
  log: readonly Change[],
  options: ReplayOptions = {},
): void {
  new RevisionReplay(operations, log, options).run();
}

/**
 * Like {@link checkRevisions}, but builds the log from the acknowledged writes. Only for histories without
 * unknown outcomes and without expired leases.
 *
 * @throws {HistoryViolation}
 * @throws {NotCheckedError} The outcome of a write is unknown.
 */
export function checkRevisionsWithoutLog(operations: readonly Operation[]): void {
  if (relevantOperations(operations).some(({ outcome }) => outcome.kind === "unknown"))
    throw new NotCheckedError("only a log tells which unknown writes took effect");
  const contents = new Map<string, Version>();
  const log: Change[] = [];
  const writes = operations.filter(isOk).filter(({ outcome }) => hasChanged(outcome.result));
  for (const { request, outcome } of writes.sort((a, b) => a.outcome.revision - b.outcome.revision)) {
    const stamp = versionFactoryAt(outcome.revision);
    const { effects } = execute(contents, request, stamp);
    applyEffects(contents, effects, stamp);
    for (const effect of effects) log.push({ revision: outcome.revision, ...effect });
  }
  checkRevisions(operations, log);
}

class RevisionReplay {
  readonly #contents = new Map<string, Version>();
  readonly #revisions: ReadonlyMap<number, readonly Change[]>;
  readonly #lastRevision: number;
  /** The successful operations by revision: those that created it, and those that only read it. */
  readonly #writesByRevision: ReadonlyMap<number, readonly OkOperation[]>;
  readonly #readsByRevision: ReadonlyMap<number, readonly OkOperation[]>;
  /** All writes, by the key and the value that they put. */
  readonly #writers: ReadonlyMap<string, Operation>;
  readonly #unknown: Set<Operation>;
  readonly #ordered: OrderedOperation[] = [];

  constructor(
    operations: readonly Operation[],
    log: readonly Change[],
    private readonly options: ReplayOptions,
  ) {
    this.#revisions = byRevision(log);
    this.#lastRevision = log.at(-1)?.revision ?? FIRST_REVISION;
    const relevant = relevantOperations(operations);
    const successful = relevant.filter(isOk);
    const changed = (operation: OkOperation): boolean => hasChanged(operation.outcome.result);
    this.#writesByRevision = Map.groupBy(successful.filter(changed), ({ outcome }) => outcome.revision);
    this.#readsByRevision = Map.groupBy(
      successful.filter((operation) => !changed(operation)),
      ({ outcome }) => outcome.revision,
    );
    this.#writers = writersOf([
      ...relevant,
      ...operations.filter(({ outcome }) => outcome.kind === "refused"),
    ]);
    // If several operations could have created a revision, the one that was called first has the fewest
    // real-time constraints.
    const unknown = relevant.filter(({ outcome }) => outcome.kind === "unknown");
    this.#unknown = new Set(unknown.sort((a, b) => a.calledAt - b.calledAt));
  }

  run(): void {
    for (const operation of [...this.#writesByRevision.values(), ...this.#readsByRevision.values()].flat()) {
      const { revision } = operation.outcome;
      const revisionMin = hasChanged(operation.outcome.result) ? FIRST_REVISION + 1 : FIRST_REVISION;
      if (revision > this.#lastRevision || revision < revisionMin)
        reportViolation("an answer has a revision that the store never reached", {
          operation,
          last: this.#lastRevision,
        });
    }
    for (let revision = FIRST_REVISION; revision <= this.#lastRevision; revision += 1) {
      if (revision > FIRST_REVISION) this.#replayRevision(revision);
      for (const read of this.#readsByRevision.get(revision) ?? []) this.#checkRead(read);
    }
    checkRealTime(this.#ordered.filter(({ operation }) => !isSerializable(operation)));
    for (const [gateway, ordered] of Map.groupBy(this.#ordered, ({ operation }) => operation.gateway))
      if (gateway !== undefined) checkRealTime(ordered, `the revisions of gateway ${gateway} fall`);
  }

  #replayRevision(revision: number): void {
    const changes = this.#revisions.get(revision) ?? [];
    const writes = this.#writesByRevision.get(revision) ?? [];
    if (writes.length > 1)
      reportViolation("one revision was acknowledged to two writes", { revision, makers: writes });
    const [write] = writes;
    if (write !== undefined) this.#checkAcknowledged(write, changes);
    else this.#checkUnacknowledged(revision, changes);
    const stamp = versionFactoryAt(revision);
    applyEffects(this.#contents, changes, stamp);
  }

  /** Checks the effects and the response of an acknowledged write. */
  #checkAcknowledged(operation: OkOperation, changes: readonly Change[]): void {
    const { request, outcome } = operation;
    const { result, effects } = execute(this.#contents, request, versionFactoryAt(outcome.revision));
    if (!sameEffects(effects, changes)) {
      const actualRevision = this.#revisionOf(operation);
      if (actualRevision !== undefined && actualRevision !== outcome.revision)
        reportViolation("a write took effect at another revision than was acknowledged", {
          operation,
          elsewhere: actualRevision,
        });
      reportViolation("an acknowledged write is missing", { operation, changes, expected: effects });
    }
    if (!sameResult(result, outcome.result, sameInAllFields))
      reportViolation("the answer to a write does not fit the state", { operation, expected: result });
    this.#ordered.push({ operation, revision: outcome.revision, isChange: true });
  }

  /**
   * Checks a revision without an acknowledged write. It must come from the end of a lease, from another
   * workload, or from a write with an unknown outcome.
   */
  #checkUnacknowledged(revision: number, changes: readonly Change[]): void {
    const put = changes.find(({ value }) => value !== undefined);
    if (put === undefined && this.#isEndOfLease(changes)) return;
    const { isForeign } = this.options;
    if (isForeign !== undefined && changes.every(({ key }) => isForeign(key))) return;
    const stamp = versionFactoryAt(revision);
    const fits = (operation: Operation): boolean =>
      this.#unknown.has(operation) &&
      sameEffects(execute(this.#contents, operation.request, stamp).effects, changes);
    const write =
      put === undefined ? [...this.#unknown].find(fits) : this.#writers.get(writerKey(put.key, put.value!));
    if (write === undefined)
      reportViolation("a revision has changes that nobody wrote", { revision, changes });
    if (write.outcome.kind === "refused")
      reportViolation("a write that was refused took effect", { revision, maker: write });
    if (write.outcome.kind === "ok")
      reportViolation("a write took effect at another revision than was acknowledged", {
        revision,
        maker: write,
      });
    if (!this.#unknown.has(write)) reportViolation("a write took effect twice", { revision, maker: write });
    if (!fits(write))
      reportViolation("a write took effect only in part, or although its conditions failed", {
        revision,
        maker: write,
        changes,
      });
    this.#unknown.delete(write);
    this.#ordered.push({ operation: write, revision, isChange: true });
  }

  #checkRead(operation: OkOperation): void {
    const { request, outcome } = operation;
    const { result, effects } = execute(this.#contents, request, versionFactoryAt(outcome.revision + 1));
    if (effects.length > 0)
      reportViolation("the answer to a write says that it changed nothing, but it had to", {
        operation,
        effects,
      });
    if (!sameResult(result, outcome.result, sameInAllFields))
      reportViolation("a read does not show the state at its revision", { operation, expected: result });
    this.#ordered.push({ operation, revision: outcome.revision, isChange: false });
  }

  #isEndOfLease(changes: readonly Change[]): boolean {
    const lease = this.#contents.get(changes[0]!.key)?.lease;
    return lease !== undefined && sameEffects(endOfLease(this.#contents, lease), changes);
  }

  /** Returns the revision of a put in the log. */
  #revisionOf({ request }: Operation): number | undefined {
    const puts = stepsOf(request).filter((step) => step.kind === "put");
    for (const [revision, changes] of this.#revisions) {
      if (changes.some(({ key, value }) => puts.some((put) => put.key === key && put.value === value)))
        return revision;
    }
    return undefined;
  }
}

function byRevision(log: readonly Change[]): Map<number, Change[]> {
  let last = FIRST_REVISION;
  for (const change of log) {
    if (change.revision !== last && change.revision !== last + 1)
      reportViolation(`revision ${change.revision} follows ${last}`, change);
    last = change.revision;
  }
  return Map.groupBy(log, ({ revision }) => revision);
}

/**
 * The writer of each key and value. With two equal writes, it would be unknown which one took effect.
 *
 * @throws {TypeError} Two requests write the same value to a key.
 */
function writersOf(operations: readonly Operation[]): Map<string, Operation> {
  const writers = new Map<string, Operation>();
  for (const operation of operations) {
    if (!mayChange(operation.request)) continue;
    for (const step of stepsOf(operation.request)) {
      if (step.kind !== "put") continue;
      const key = writerKey(step.key, step.value);
      if (writers.has(key)) throw new TypeError(`Cannot check a history in which two puts write ${key}`);
      writers.set(key, operation);
    }
  }
  return writers;
}

function writerKey(key: string, value: string): string {
  return JSON.stringify([key, value]);
}

function sameEffects(effects: readonly Effect[], changes: readonly Effect[]): boolean {
  return (
    effects.length === changes.length &&
    effects.every(({ key, value, lease }, index) => {
      const change = changes[index]!;
      return key === change.key && value === change.value && lease === change.lease;
    })
  );
}
