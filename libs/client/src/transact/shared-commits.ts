/**
 * Group commit for a work queue: calls that add or finish jobs at the same moment share one transaction. Each
 * such call is a *part* of the transaction. The parts share one revision and one commit marker (the key that
 * shows the outcome if the response is lost).
 *
 * The shared transaction has the conditions and the writes of all its parts. So it takes effect as a whole or
 * not at all, and its marker tells the outcome of each part. If a condition fails, or the cluster refuses the
 * transaction, each part is committed alone and gets its own response.
 *
 * A part depends only on keys that it writes, and no two parts write the same key. So the result is the same
 * as if the parts ran one after the other.
 */
import { systemScheduler, type Scheduler } from "@quorate/base";
import type { ClientSpans } from "../calls/client-spans";
import { hasHadNoEffect, isOversized } from "../calls/refusals";
import { isTemporary } from "../calls/retry-with-backoff";
import { isSampled } from "../calls/traces";
import { QuorateError } from "../errors";
import type { TransactionPlan } from "../kv/transaction";
import {
  commitWithKnownOutcome,
  type CommitDependencies,
  type CommitOptions,
  type Decision,
} from "./commit-with-known-outcome";
import { WRITES_MAX } from "./transaction-scope";

/**
 * The key of an internal option that lets the first commit of a `transact` call join a group commit. The key
 * is a symbol, so that applications can't set this option.
 */
export const SHARING = Symbol("sharing");

/** The settings with which a `transact` call joins a group commit. */
export interface Sharing {
  /** Collects the calls of a group commit. If it is `undefined`, the call is committed alone. */
  readonly commits: SharedCommits | undefined;
  /**
   * How many of the commit's conditions are on keys that only this call writes. A commit with more conditions
   * than this can't join a group commit, and is sent alone.
   */
  readonly ownConditionsMax: number;
}

export interface SharedCommitsDependencies extends CommitDependencies {
  readonly scheduler?: Scheduler;
  readonly spans: Pick<ClientSpans, "context">;
}

interface GroupCommitPart {
  readonly plan: TransactionPlan;
  /** The keys that this part writes, as binary strings. */
  readonly keys: readonly string[];
  readonly signal: AbortSignal | undefined;
}

type WaitingPart = GroupCommitPart & PromiseWithResolvers<Decision | undefined>;

const GROUP_BYTES_MAX = 256 * 1024;

export class SharedCommits {
  #waitingParts: WaitingPart[] = [];
  /**
   * The maximum number of writes in a group commit. The number is lowered if the cluster's limits turn out to
   * be below the default.
   */
  #writesMax = WRITES_MAX;

  constructor(private readonly dependencies: SharedCommitsDependencies) {}

  /**
   * Adds a part to the group commit that is sent at the end of this event loop turn.
   *
   * @returns `undefined` if the part has had no effect, and must be committed alone.
   * @throws As {@link commitWithKnownOutcome} does.
   */
  commit(part: GroupCommitPart): Promise<Decision | undefined> | undefined {
    const { scheduler = systemScheduler, spans } = this.dependencies;
    // A request carries only one trace context, so a job whose trace is sampled is committed alone.
    if (isSampled(spans.context())) return undefined;
    const waitingPart = { ...part, ...Promise.withResolvers<Decision | undefined>() };
    if (this.#waitingParts.push(waitingPart) === 1) scheduler.post(this.#flush);
    return waitingPart.promise;
  }

  readonly #flush = (): void => {
    let group: WaitingPart[] = [];
    let groupKeys = new Set<string>();
    let groupBytes = 0;
    for (const part of this.#waitingParts.splice(0)) {
      const partBytes = estimatePartBytes(part);
      if (
        part.signal?.aborted === true ||
        partBytes > GROUP_BYTES_MAX / 2 ||
        part.keys.some((key) => groupKeys.has(key))
      ) {
        part.resolve(undefined);
        continue;
      }
      if (groupKeys.size + part.keys.length > this.#writesMax || groupBytes + partBytes > GROUP_BYTES_MAX) {
        void this.#send(group);
        group = [];
        groupKeys = new Set();
        groupBytes = 0;
      }
      group.push(part);
      for (const key of part.keys) groupKeys.add(key);
      groupBytes += partBytes;
    }
    void this.#send(group);
  };

  async #send(parts: readonly WaitingPart[]): Promise<void> {
    let outcome: Decision | undefined;
    const writeOperations = parts.flatMap(({ plan }) => plan.then);
    try {
      if (parts.length > 1) {
        using aborts = new SharedAborts(parts);
        const plan = {
          conditions: parts.flatMap((part) => part.plan.conditions),
          then: writeOperations,
          otherwise: [],
        };
        outcome = await commitWithKnownOutcome(plan, aborts.options, this.dependencies);
      }
    } catch (error) {
      if (isOversized(error))
        this.#writesMax = Math.min(this.#writesMax, Math.floor(writeOperations.length / 2));
      const mayBeCausedByOnePart = hasHadNoEffect(error) && !isTemporary(error);
      if (!mayBeCausedByOnePart) for (const { reject } of parts) reject(errorForOtherParts(error, parts));
    }
    const isApplied = outcome?.kind === "answered" ? outcome.result.succeeded : outcome?.kind === "applied";
    for (const { resolve } of parts) resolve(isApplied ? outcome : undefined);
  }
}

/**
 * Combines the abort signals of the calls (the parts) in a group commit. The first abort cancels the shared
 * request, because only cancelling shows whether the request was already sent. If it was sent, the search for
 * its outcome continues as long as any part is still waiting.
 */
class SharedAborts implements Disposable {
  readonly #firstAbortController = new AbortController();
  readonly #allAbortedController = new AbortController();
  readonly #signals: ReadonlySet<AbortSignal>;
  #isResponseLost = false;

  constructor(private readonly parts: readonly WaitingPart[]) {
    this.#signals = new Set(parts.flatMap(({ signal }) => signal ?? []));
    for (const signal of this.#signals) signal.addEventListener("abort", this.#onAbort);
  }

  get options(): CommitOptions {
    const onResponseLost = (): AbortSignal => {
      this.#isResponseLost = true;
      this.#onAbort();
      return this.#allAbortedController.signal;
    };
    return { signal: this.#firstAbortController.signal, unanswered: onResponseLost };
  }

  [Symbol.dispose](): void {
    for (const signal of this.#signals) signal.removeEventListener("abort", this.#onAbort);
  }

  readonly #onAbort = (): void => {
    if (!this.#isResponseLost) return this.#firstAbortController.abort();
    const abortedParts = this.parts.filter(({ signal }) => signal?.aborted === true);
    for (const { signal, reject } of abortedParts)
      reject(new QuorateError("CANCELLED", "context canceled", "unknown", { cause: signal!.reason }));
    if (abortedParts.length === this.parts.length) this.#allAbortedController.abort();
  };
}

/**
 * Returns the error for the callers in a group commit that did not abort. All callers share one request, so
 * one caller's abort can cancel it for all. The others never asked for that, so they get UNAVAILABLE with an
 * unknown outcome instead of CANCELLED. Any other error is returned unchanged.
 */
function errorForOtherParts(error: unknown, parts: readonly GroupCommitPart[]): unknown {
  const isAbort =
    error instanceof QuorateError &&
    error.code === "CANCELLED" &&
    parts.some(({ signal }) => signal?.aborted);
  return isAbort
    ? new QuorateError("UNAVAILABLE", "the cluster has not told the outcome in time", "unknown")
    : error;
}

function estimatePartBytes({ plan, keys }: GroupCommitPart): number {
  const valueBytes = plan.then.reduce(
    (sum, { message }) => sum + (message.requestPut?.value?.length ?? 0),
    0,
  );
  return keys.reduce((sum, key) => sum + key.length, valueBytes);
}
