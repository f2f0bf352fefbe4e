import { QuorateError } from "../errors";
import { copyIfBytes, type Bytes } from "../values/bytes";
import type { KeyValue } from "../values/key-value";
import { PLAIN_CALL, type CallOptions } from "../calls/pending-call";
import { retryWithBackoff } from "../calls/retry-with-backoff";
import { acquireClaim } from "./acquire-claim";
import { Claim } from "./claim";
import { contenderKeys, FIRST_CONTENDER, proclaimPlan } from "./contender-queue";
import { isContender, readContenders, type Contenders } from "./contenders";
import { leaderEvents, type LeaderEvent, type LeaderEventSource } from "./leader-events";
import type { RecipeDependencies, RecipeOptions } from "./recipe-dependencies";
import type { WaitOptions } from "../calls/wait-options";
import { commitPlan } from "./retrying-store";
import { callback, CallDeclaration, SIGNAL, type OptionsOf } from "../calls/options";

export const OBSERVE_OPTIONS = {
  /** Aborting this signal ends the loop over `observe()` without an error. */
  signal: SIGNAL,
  /** Called whenever the election has no leader. */
  onNoLeader: callback<() => void>(),
};
export type ObserveOptions = OptionsOf<typeof OBSERVE_OPTIONS>;
const OBSERVE_CALL = new CallDeclaration("observe", OBSERVE_OPTIONS);

/** Elects one leader among all clients that campaign under a name. Made by `QuorateClient.election`. */
export class Election {
  readonly #name: Bytes;

  constructor(
    name: Bytes,
    private readonly options: RecipeOptions,
    private readonly dependencies: RecipeDependencies,
  ) {
    this.#name = copyIfBytes(name);
  }

  /**
   * Waits until the caller leads or the signal is aborted. The wait survives failures of the cluster that are
   * shorter than the TTL.
   *
   * @param value Shown to observers, such as the leader's address.
   * @throws {ClaimLostError} A failure lasted longer than the TTL, or somebody deleted the candidate's key.
   * @throws {QuorateError} CANCELLED: the signal was aborted. The candidate's key is deleted, at the latest
   *   after the TTL.
   */
  async campaign(value: Bytes, options: WaitOptions = {}): Promise<Leadership> {
    const request = { ...this.options, name: this.#name, value };
    const claim = await acquireClaim(request, options, this.dependencies);
    return new Leadership(claim!, this.dependencies);
  }

  /** Returns the leader's key with its value, or `undefined` if there is no leader. */
  async leader(options: CallOptions = {}): Promise<KeyValue | undefined> {
    PLAIN_CALL.check(options);
    const { keyValues } = await this.#readFirstContender(options);
    return keyValues[0];
  }

  /**
   * Yields the current leader, then every new leader and every proclaimed value:
   * `for await (const leader of election.observe())`. After a compaction, values in between may be missing.
   * The iteration ends when the loop exits, the signal is aborted or the client is closed.
   *
   * @param options.onNoLeader Called when nobody leads: at the start, or after the last leader has left.
   */
  async *observe(options: ObserveOptions = {}): AsyncGenerator<KeyValue, undefined> {
    OBSERVE_CALL.check(options);
    const { client, clock, failure } = this.dependencies;
    const { signal, onNoLeader } = options;
    const contenderRange = contenderKeys(this.#name);
    const source: LeaderEventSource<LeaderEvent> = {
      first: async () => {
        const { header, keyValues } = await retryWithBackoff(() => this.#readFirstContender({ signal }), {
          clock,
          signal,
        });
        const [keyValue] = keyValues;
        return {
          revision: header.revision,
          leader: keyValue === undefined ? undefined : { type: "put", keyValue },
        };
      },
      watch: (range, fromRevision) => client.watch(range, { fromRevision, signal }),
      isContender: (keyValue) => isContender(contenderRange, keyValue),
      onNoLeader,
    };
    try {
      for await (const { keyValue } of leaderEvents(contenderRange, source)) yield keyValue;
    } catch (error) {
      if (!(error instanceof QuorateError && error.code === "CANCELLED")) throw error;
    }
    const connectionError = failure?.();
    if (connectionError !== undefined) throw connectionError;
  }

  async #readFirstContender({ signal, timeoutMs, onHeader }: CallOptions): Promise<Contenders> {
    const { client } = this.dependencies;
    const contenderRange = contenderKeys(this.#name);
    const oldestKeyResult = await client.range(contenderRange, {
      ...FIRST_CONTENDER,
      signal,
      timeoutMs,
      onHeader,
    });
    const isRealContender = oldestKeyResult.keyValues.every((keyValue) =>
      isContender(contenderRange, keyValue),
    );
    return isRealContender ? oldestKeyResult : readContenders(client, contenderRange, { signal, timeoutMs });
  }
}

/** A won election. It lasts until it is resigned, disposed of or lost. */
export class Leadership extends Claim {
  /**
   * Changes the value that observers see. The write is not retried. If its outcome is unknown, the caller may
   * repeat it.
   *
   * @throws {ClaimLostError} The caller doesn't lead any more.
   */
  async proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    const contender = { key: this.key, createRevision: this.fencingToken, lease: this.leaseId };
    const { succeeded } = await commitPlan(this.client, proclaimPlan(contender, value), options);
    if (!succeeded) throw this.lose("its key was deleted");
  }

  /**
   * Ends the leadership. Idempotent, and does nothing if it was lost.
   *
   * @throws {QuorateError} The cluster didn't answer in time. The leadership then ends with its TTL at the
   *   latest.
   */
  resign(): Promise<void> {
    return this.release();
  }
}
