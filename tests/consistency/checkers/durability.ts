import {
  executedSteps,
  isOk,
  mayChange,
  spanContains,
  stepsOf,
  type Operation,
  type Version,
} from "./history";
import { toReadableJson, reportViolation } from "./violation";

/**
 * Checks that all acknowledged writes are in the final store, or were replaced by a later write. Needs only
 * the final contents, not the store's history.
 *
 * @param contents All keys of the history, read after all operations had ended.
 * @param leasedKeys Keys that a lease may have deleted.
 * @throws {HistoryViolation}
 */
export function checkDurable(
  operations: readonly Operation[],
  contents: readonly Version[],
  leasedKeys: ReadonlySet<string> = new Set(),
): void {
  const stored = new Map(contents.map((version) => [version.key, version]));
  const newest = new Map<
    string,
    { readonly revision: number; readonly value: string; readonly by: Operation }
  >();
  for (const by of operations.filter(isOk)) {
    const { revision } = by.outcome;
    for (const [step] of executedSteps(by)) {
      if (step.kind === "put" && revision > (newest.get(step.key)?.revision ?? 0))
        newest.set(step.key, { revision, value: step.value, by });
    }
  }
  const lost: object[] = [];
  for (const [key, { revision, value, by }] of newest) {
    const current = stored.get(key);
    if (current === undefined) {
      if (!leasedKeys.has(key) && !operations.some((other) => mayHaveDeleted(other, key, revision)))
        lost.push({ key, acknowledged: by });
    } else if (
      current.modRevision < revision ||
      (current.modRevision === revision && current.value !== value)
    ) {
      lost.push({ key, acknowledged: by, found: current });
    } else if (
      current.modRevision > revision &&
      !operations.some((other) => mayHaveWritten(other, current))
    ) {
      lost.push({ key, acknowledged: by, found: current, replacedBy: "nobody" });
    }
  }
  if (lost.length > 0)
    reportViolation(`${lost.length} acknowledged writes are not in the store`, lost.slice(0, SHOWN_MAX));
}

/** A member's hash of its data at a revision. */
export interface MemberHash {
  readonly member: string;
  readonly revision: number;
  readonly compactRevision: number;
  readonly hash: number;
}

/**
 * Checks that members have equal hashes for the same revisions.
 *
 * @returns The number of comparisons. The caller must check that there were enough.
 * @throws {HistoryViolation}
 */
export function checkHashes(hashes: readonly MemberHash[]): number {
  const byRevision = Map.groupBy(hashes, ({ revision, compactRevision }) => `${revision} ${compactRevision}`);
  let compared = 0;
  for (const group of byRevision.values()) {
    if (new Set(group.map(({ hash }) => hash)).size > 1)
      reportViolation("members have different data at one revision", group);
    compared += new Set(group.map(({ member }) => member)).size - 1;
  }
  return compared;
}

/** A revision in a response of a member. */
export interface SeenRevision {
  readonly client: number;
  /** The member that answered; "" if it is unknown, as in a linearizable call. */
  readonly member: string;
  readonly revision: number;
}

/**
 * Checks that a member never answers a client with a lower revision than before.
 *
 * @param observations In the order of the responses to each client.
 * @throws {HistoryViolation}
 */
export function checkMonotonicRevisions(observations: readonly SeenRevision[]): void {
  const newest = new Map<string, number>();
  for (const observation of observations) {
    const pair = toReadableJson([observation.client, observation.member]);
    const before = newest.get(pair) ?? 0;
    if (observation.revision < before)
      reportViolation("a member answered with a lower revision than before", { ...observation, before });
    newest.set(pair, observation.revision);
  }
}

const SHOWN_MAX = 5;

function mayHaveDeleted({ request, outcome }: Operation, key: string, since: number): boolean {
  if (outcome.kind === "refused" || !mayChange(request)) return false;
  if (outcome.kind === "ok" && outcome.revision <= since) return false;
  return stepsOf(request).some((step) => step.kind === "delete" && spanContains(step, key));
}

function mayHaveWritten({ request, outcome }: Operation, { key, value, modRevision }: Version): boolean {
  if (outcome.kind === "refused" || (outcome.kind === "ok" && outcome.revision !== modRevision)) return false;
  return stepsOf(request).some((step) => step.kind === "put" && step.key === key && step.value === value);
}
