import {
  type Comparison,
  type KeySpan,
  spanContains,
  type StepResult,
  type StoreRequest,
  type StoreResult,
  type TxnStep,
  type Version,
} from "./history";

/** All keys with their versions. */
export type Contents = ReadonlyMap<string, Version>;

/** A change that a request makes to a key. */
export interface Effect {
  readonly key: string;
  /** `undefined`: the key is deleted. */
  readonly value?: string;
  readonly lease?: string;
}

/** Creates the new version for `effect`, which replaces `old`. */
export type VersionFactory = (
  effect: Effect & { readonly value: string },
  old: Version | undefined,
) => Version;

export interface Execution {
  readonly result: StoreResult;
  readonly effects: readonly Effect[];
}

/** Returns a `VersionFactory` that assigns revisions as a store does for a write at `revision`. */
export function versionFactoryAt(revision: number): VersionFactory {
  return ({ key, value, lease }, old) => ({
    key,
    value,
    createRevision: old?.createRevision ?? revision,
    modRevision: revision,
    version: (old?.version ?? 0) + 1,
    ...(lease === undefined ? {} : { lease }),
  });
}

/**
 * Returns the effects and the result of `request` with these contents. This is the simplest possible
 * implementation of the API, and all recorded histories are compared with it. Doesn't change `contents`.
 */
export function execute(contents: Contents, request: StoreRequest, stamp: VersionFactory): Execution {
  switch (request.kind) {
    case "grant":
      return { result: { kind: "lease" }, effects: [] };
    case "revoke":
      return { result: { kind: "lease" }, effects: endOfLease(contents, request.lease) };
    case "txn": {
      const succeeded = request.compare.every((comparison) => isSatisfied(contents, comparison));
      const steps = succeeded ? request.success : request.failure;
      const { results, effects } = executeSteps(contents, steps, stamp);
      return { result: { kind: "txn", succeeded, results }, effects };
    }
    default: {
      const { results, effects } = executeSteps(contents, [request], stamp);
      return { result: results[0]!, effects };
    }
  }
}

/** The deletions at the end of a lease, ordered by key. */
export function endOfLease(contents: Contents, lease: string): Effect[] {
  return [...contents.values()]
    .filter((version) => version.lease === lease)
    .map(({ key }) => ({ key }))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}

/** Applies `effects` to `contents`. */
export function applyEffects(
  contents: Map<string, Version>,
  effects: readonly Effect[],
  stamp: VersionFactory,
): void {
  for (const effect of effects) {
    const { key, value } = effect;
    if (value === undefined) contents.delete(key);
    else contents.set(key, stamp({ ...effect, value }, contents.get(key)));
  }
}

function executeSteps(
  before: Contents,
  steps: readonly TxnStep[],
  stamp: VersionFactory,
): { readonly results: readonly StepResult[]; readonly effects: readonly Effect[] } {
  const effects: Effect[] = [];
  // Later steps see the effects of earlier ones. Most requests have only one step and need no copy.
  const contents = steps.length > 1 ? new Map(before) : before;
  const results = steps.map((step): StepResult => {
    if (step.kind === "range") return { kind: "range", kvs: versionsInSpan(contents, step) };
    const stepEffects: Effect[] =
      step.kind === "put" ? [effectOf(step)] : versionsInSpan(contents, step).map(({ key }) => ({ key }));
    effects.push(...stepEffects);
    if (steps.length > 1) applyEffects(contents as Map<string, Version>, stepEffects, stamp);
    return step.kind === "put" ? { kind: "put" } : { kind: "delete", deleted: stepEffects.length };
  });
  return { results, effects };
}

function effectOf({ key, value, lease }: Extract<TxnStep, { kind: "put" }>): Effect {
  return { key, value, ...(lease === undefined ? {} : { lease }) };
}

/** Returns the versions of the keys in `span`, ordered by key. */
function versionsInSpan(contents: Contents, span: KeySpan): Version[] {
  if (span.rangeEnd === undefined) {
    const version = contents.get(span.key);
    return version === undefined ? [] : [version];
  }
  return [...contents.values()]
    .filter(({ key }) => spanContains(span, key))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}

function isSatisfied(contents: Contents, comparison: Comparison): boolean {
  const current = contents.get(comparison.key);
  switch (comparison.target) {
    case "value":
      return current?.value === comparison.equals;
    case "mod":
      return (current?.modRevision ?? 0) === comparison.equals;
    case "create":
      return (current?.createRevision ?? 0) === comparison.equals;
    case "version":
      return (current?.version ?? 0) === comparison.equals;
  }
}

export type SameVersion = (a: Version, b: Version) => boolean;

export const sameInAllFields: SameVersion = (a, b) =>
  a.value === b.value &&
  a.modRevision === b.modRevision &&
  a.createRevision === b.createRevision &&
  a.version === b.version &&
  a.lease === b.lease;

/** True if two responses are equal. `same` compares two versions of a key. */
export function sameResult(a: StoreResult, b: StoreResult, same: SameVersion): boolean {
  switch (a.kind) {
    case "range":
      return (
        b.kind === "range" &&
        a.kvs.length === b.kvs.length &&
        a.kvs.every((version, index) => version.key === b.kvs[index]!.key && same(version, b.kvs[index]!))
      );
    case "delete":
      return b.kind === "delete" && a.deleted === b.deleted;
    case "txn":
      return (
        b.kind === "txn" &&
        a.succeeded === b.succeeded &&
        a.results.length === b.results.length &&
        a.results.every((result, index) => sameResult(result, b.results[index]!, same))
      );
    default:
      return a.kind === b.kind;
  }
}
