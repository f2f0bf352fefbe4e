/**
 * Group commit: lets the adds or the finishes of a queue that are ready at the same moment share one
 * transaction, and so one marker and one revision.
 *
 * The shared transaction has the conditions and the writes of all its parts. So it takes effect as a whole or
 * not at all, and its one marker tells the outcome of each part. If a condition fails, or the cluster refuses
 * it, each part is committed alone and gets its own response.
 *
 * A part depends on no key that it doesn't write, and no two parts write the same key. So the result is that
 * of one part after the other.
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
 * An internal option that lets the first commit of a `transact` join a group commit. It is a symbol, so that
 * applications can't set it.
 */
export const SHARING = Symbol("sharing");

export interface Sharing {
  readonly commits: SharedCommits | undefined;
  /**
   * How many of the commit's conditions are on keys that only this call writes. A commit with more conditions
   * is sent alone.
   */
  readonly ownConditionsMax: number;
}

export interface SharedCommitsDependencies extends CommitDependencies {
  readonly scheduler?: Scheduler;
  readonly spans: Pick<ClientSpans, "context">;
}

interface Part {
  readonly plan: TransactionPlan;
  /** The keys that it writes, as binary strings. */
  readonly keys: readonly string[];
  readonly signal: AbortSignal | undefined;
}

type WaitingPart = Part & PromiseWithResolvers<Decision | undefined>;

const BYTES_MAX = 256 * 1024;

export class SharedCommits {
  #waiting: WaitingPart[] = [];
  /** The most writes of a shared transaction. It is lowered if the cluster's limits are below the default. */
  #writesMax = WRITES_MAX;

  constructor(private readonly dependencies: SharedCommitsDependencies) {}

  /**
   * Adds a part to the group commit that is sent at the end of this event loop turn.
   *
   * @returns `undefined` if the part has had no effect, and must be committed alone.
   * @throws As {@link commitWithKnownOutcome} does.
   */
  commit(part: Part): Promise<Decision | undefined> | undefined {
    const { scheduler = systemScheduler, spans } = this.dependencies;
    // A call has only one trace, so a sampled job needs a call of its own.
    if (isSampled(spans.context())) return undefined;
    const waiting = { ...part, ...Promise.withResolvers<Decision | undefined>() };
    if (this.#waiting.push(waiting) === 1) scheduler.post(this.#flush);
    return waiting.promise;
  }

  readonly #flush = (): void => {
    let group: WaitingPart[] = [];
    let keys = new Set<string>();
    let bytes = 0;
    for (const part of this.#waiting.splice(0)) {
      const size = estimatePartBytes(part);
      if (part.signal?.aborted === true || size > BYTES_MAX / 2 || part.keys.some((key) => keys.has(key))) {
        part.resolve(undefined);
        continue;
      }
      if (keys.size + part.keys.length > this.#writesMax || bytes + size > BYTES_MAX) {
        void this.#send(group);
        group = [];
        keys = new Set();
        bytes = 0;
      }
      group.push(part);
      for (const key of part.keys) keys.add(key);
      bytes += size;
    }
    void this.#send(group);
  };

  async #send(parts: readonly WaitingPart[]): Promise<void> {
    let decision: Decision | undefined;
    const then = parts.flatMap(({ plan }) => plan.then);
    try {
      if (parts.length > 1) {
        using aborts = new SharedAborts(parts);
        const plan = { conditions: parts.flatMap((part) => part.plan.conditions), then, otherwise: [] };
        decision = await commitWithKnownOutcome(plan, aborts.options, this.dependencies);
      }
    } catch (error) {
      if (isOversized(error)) this.#writesMax = Math.min(this.#writesMax, Math.floor(then.length / 2));
      const mayBeCausedByOnePart = hasHadNoEffect(error) && !isTemporary(error);
      if (!mayBeCausedByOnePart) for (const { reject } of parts) reject(errorForOtherParts(error, parts));
    }
    const isApplied =
      decision?.kind === "answered" ? decision.result.succeeded : decision?.kind === "applied";
    for (const { resolve } of parts) resolve(isApplied ? decision : undefined);
  }
}

/**
 * Combines the abort signals of a group commit. The first aborted part ends the shared call, because only
 * that shows whether the call was sent. If it was, the search for its outcome continues as long as one part
 * waits.
 */
class SharedAborts implements Disposable {
  readonly #first = new AbortController();
  readonly #all = new AbortController();
  readonly #signals: ReadonlySet<AbortSignal>;
  #isResponseLost = false;

  constructor(private readonly parts: readonly WaitingPart[]) {
    this.#signals = new Set(parts.flatMap(({ signal }) => signal ?? []));
    for (const signal of this.#signals) signal.addEventListener("abort", this.#onAbort);
  }

  get options(): CommitOptions {
    const unanswered = (): AbortSignal => {
      this.#isResponseLost = true;
      this.#onAbort();
      return this.#all.signal;
    };
    return { signal: this.#first.signal, unanswered };
  }

  [Symbol.dispose](): void {
    for (const signal of this.#signals) signal.removeEventListener("abort", this.#onAbort);
  }

  readonly #onAbort = (): void => {
    if (!this.#isResponseLost) return this.#first.abort();
    const aborted = this.parts.filter(({ signal }) => signal?.aborted === true);
    for (const { signal, reject } of aborted)
      reject(new QuorateError("CANCELLED", "context canceled", "unknown", { cause: signal!.reason }));
    if (aborted.length === this.parts.length) this.#all.abort();
  };
}

/**
 * Returns the error for the parts that were not aborted. To them, a call that another part cancelled with an
 * unknown outcome is an outage.
 */
function errorForOtherParts(error: unknown, parts: readonly Part[]): unknown {
  const isAbort =
    error instanceof QuorateError &&
    error.code === "CANCELLED" &&
    parts.some(({ signal }) => signal?.aborted);
  return isAbort
    ? new QuorateError("UNAVAILABLE", "the cluster has not told the outcome in time", "unknown")
    : error;
}

function estimatePartBytes({ plan, keys }: Part): number {
  const values = plan.then.reduce((sum, { message }) => sum + (message.requestPut?.value?.length ?? 0), 0);
  return keys.reduce((sum, key) => sum + key.length, values);
}
