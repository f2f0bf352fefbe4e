import { executedSteps, isOk, type Operation } from "../history";
import { reportViolation } from "../violation";

/**
 * Collects from the responses which value had which mod revision, and when written values were first seen. If
 * a transaction compares a mod revision, it means the version that was read with it.
 */
export class VersionIdentities {
  readonly #revisions = new Map<string, number>();
  readonly #knownRevisions = new Set<string>();
  /** The time when a read of a version, or a comparison with it, first returned. */
  readonly #observedAt = new Map<string, number>();

  /** @throws {HistoryViolation} The same version has two revisions. */
  constructor(operations: readonly Operation[]) {
    for (const operation of operations) {
      for (const comparison of operation.request.kind === "txn" ? operation.request.compare : []) {
        if (comparison.target === "value")
          this.#observe(comparison.key, comparison.equals, operation.calledAt);
      }
      if (!isOk(operation)) continue;
      for (const [step, result] of executedSteps(operation)) {
        if (step.kind === "put") this.#identify(step.key, step.value, operation.outcome.revision, operation);
        if (result.kind !== "range") continue;
        for (const { key, value, modRevision } of result.kvs) {
          this.#identify(key, value, modRevision, operation);
          this.#observe(key, value, operation.returnedAt);
        }
      }
    }
  }

  /** Returns the mod revision of a value, or `undefined` if no response contains it. */
  revisionOf(key: string, value: string): number | undefined {
    return this.#revisions.get(versionKey(key, value));
  }

  /** Returns the time when a client first saw a value, or Infinity if none did. */
  observedAt(key: string, value: string): number {
    return this.#observedAt.get(versionKey(key, value)) ?? Infinity;
  }

  /** True if a response contains a version of `key` with this revision. */
  knows(key: string, revision: number): boolean {
    return this.#knownRevisions.has(versionKey(key, revision));
  }

  #identify(key: string, value: string, revision: number, operation: Operation): void {
    const name = versionKey(key, value);
    const knownRevision = this.#revisions.get(name);
    if (knownRevision !== undefined && knownRevision !== revision)
      reportViolation("one version has two revisions", {
        key,
        value,
        known: knownRevision,
        revision,
        operation,
      });
    this.#revisions.set(name, revision);
    this.#knownRevisions.add(versionKey(key, revision));
  }

  #observe(key: string, value: string, time: number): void {
    const name = versionKey(key, value);
    this.#observedAt.set(name, Math.min(time, this.#observedAt.get(name) ?? Infinity));
  }
}

function versionKey(key: string, value: string | number): string {
  return JSON.stringify([key, value]);
}
