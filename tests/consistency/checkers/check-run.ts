import { isSerializable, stepsOf, type Change, type Operation } from "./history";
import { checkDurable, checkHashes } from "./durability";
import { checkLeases, type RecordedLease } from "./leases";
import {
  checkLinearizable,
  SEARCH_LIMITS,
  type LeaseExpiry,
  type SearchLimits,
} from "./linearizability/check-linearizable";
import { checkListAppend } from "./list-append/check-list-append";
import type { RecordedRun } from "./recorded-run";
import { checkRevisions, checkRevisionsWithoutLog } from "./revision-replay";
import { HistoryViolation, NotCheckedError, toReadableJson, reportViolation } from "./violation";
import { checkWatches } from "./watches";

/**
 * The result of one checker: the guarantee was kept, was broken, or could not be checked. "not checked"
 * doesn't mean success.
 */
export interface Verdict {
  readonly checker: string;
  readonly kind: "kept" | "broken" | "not checked";
  readonly text: string;
}

/** Runs all checkers for which the run has enough data. */
export function checkRun(run: RecordedRun, limits = SEARCH_LIMITS): readonly Verdict[] {
  const [log] = run.logs;
  const isForeign = (key: string): boolean =>
    run.prefixes?.every((prefix) => !key.startsWith(prefix)) ?? false;
  const areAllWritesKnown =
    run.operations.every(({ outcome }) => outcome.kind !== "unknown") &&
    run.leases.length === 0 &&
    run.prefixes === undefined;
  const checks: readonly (readonly [string, boolean, () => unknown])[] = [
    ["logs agree", run.logs.length > 1, () => checkLogsAgree(run.logs)],
    ["revisions", log !== undefined, () => checkRevisions(run.operations, log!, { isForeign })],
    ["revisions without log", areAllWritesKnown, () => checkRevisionsWithoutLog(run.operations)],
    ["linearizability", true, () => checkLinearizability(run, limits)],
    ["list-append", run.listPrefix !== undefined, () => checkListAppend(listOperations(run))],
    [
      "watches",
      log !== undefined && run.watches.length > 0,
      () => checkWatches(run.watches, log!, run.compactRevision),
    ],
    ["leases", log !== undefined && run.leases.length > 0, () => checkRunLeases(run, log!)],
    ["durability", run.contents !== undefined, () => checkRunDurability(run)],
    ["hashes", run.hashes.length > 1, () => ({ compared: checkHashes(run.hashes) })],
  ];
  return checks.filter(([, applies]) => applies).map(([checker, , check]) => runChecker(checker, check));
}

/**
 * Checks that all members have the same history. A member may lack the end of it.
 *
 * @throws {HistoryViolation}
 */
export function checkLogsAgree(logs: readonly (readonly Change[])[]): void {
  const [first, ...others] = logs;
  for (const other of others) {
    const common = Math.min(first!.length, other.length);
    for (let index = 0; index < common; index += 1) {
      if (toReadableJson(changeFields(first![index]!)) !== toReadableJson(changeFields(other[index]!)))
        reportViolation("two members have different histories", {
          at: index,
          one: first![index],
          other: other[index],
        });
    }
  }
}

/** The earliest time at which a lease may expire. */
export function earliestExpiry({ id, ttlMs, acknowledged }: RecordedLease): LeaseExpiry {
  return { lease: id, notBefore: acknowledged.length === 0 ? 0 : Math.max(...acknowledged) + ttlMs };
}

/** The operations on lists only. */
function listOperations({ operations, listPrefix }: RecordedRun): readonly Operation[] {
  return operations.filter(
    (operation) =>
      !isSerializable(operation) &&
      stepsOf(operation.request).every(({ key }) => key.startsWith(listPrefix!)),
  );
}

function changeFields({ revision, key, value, lease }: Change): readonly unknown[] {
  return [revision, key, value, lease];
}

/**
 * Checks linearizability in two passes, because every write with an unknown outcome multiplies the orders to
 * try. The first search leaves out the unknown writes whose values are not in the log. Any order may omit
 * such writes, so the log needn't be trusted. Only the second, full search can find a violation.
 */
function checkLinearizability({ operations, logs, leases }: RecordedRun, limits: SearchLimits): unknown {
  const expiries = leases.map(earliestExpiry);
  const loggedValues = new Set(logs[0]?.map(({ value }) => value));
  const likelyApplied = operations.filter(({ request, outcome }) => {
    const puts = stepsOf(request).filter((step) => step.kind === "put");
    return (
      outcome.kind !== "unknown" || puts.length === 0 || puts.some(({ value }) => loggedValues.has(value))
    );
  });
  try {
    if (logs.length > 0 && likelyApplied.length < operations.length)
      return checkLinearizable(likelyApplied, expiries, limits);
  } catch (error) {
    if (!(error instanceof HistoryViolation || error instanceof NotCheckedError)) throw error;
  }
  return checkLinearizable(operations, expiries, limits);
}

function checkRunLeases(run: RecordedRun, log: readonly Change[]): unknown {
  const seenAt = new Map(run.appliedAt);
  return checkLeases(run.leases, log, (revision) => seenAt.get(revision) ?? Infinity);
}

function checkRunDurability(run: RecordedRun): void {
  checkDurable(run.operations, run.contents!, new Set(run.leases.flatMap(({ keys }) => keys)));
}

function runChecker(checker: string, check: () => unknown): Verdict {
  try {
    const statistics = check();
    return { checker, kind: "kept", text: statistics === undefined ? "" : toReadableJson(statistics) };
  } catch (error) {
    if (error instanceof HistoryViolation) return { checker, kind: "broken", text: error.message };
    if (error instanceof NotCheckedError) return { checker, kind: "not checked", text: error.message };
    throw error;
  }
}
