/**
 * Notices that the store behind a watch has been replaced, as by a restore.
 *
 * A watch continues at a revision. In a restored store that revision means something else, or lies in the future: the watch would stay
 * silent for a while, and then deliver changes to a state that its reader has never seen.
 *
 * Another cluster id or lineage mark shows the restore at once. If both are the same, or the store has no mark, only
 * a lower revision shows it. A fan-out that lags has a lower revision too, so the leader is asked if that lasts.
 */
import type { Clock } from "@quorate/base";
import type { WatchOrigin } from "@quorate/protocol";
import type { ResponseHeader } from "../values/results";

/** What a client and all its watches know of the store. */
export class KnownStore {
  /** From the last response. It need not be the newest, but the store has reached it. */
  last: Pick<ResponseHeader, "clusterId" | "revision"> | undefined;
  /** The read that isn't sent yet, so that more watches can share it. */
  #next: Promise<number> | undefined;
  #reading: Promise<unknown> = Promise.resolve();

  /** @param readRevision Linearizable. */
  constructor(private readonly readRevision: () => Promise<number>) {}

  /** Returns the store's revision at some time after this call. */
  revision(): Promise<number> {
    if (this.#next !== undefined) return this.#next;
    const next = (this.#next = this.#reading.then(() => {
      this.#next = undefined;
      return this.readRevision();
    }));
    this.#reading = next.catch(() => undefined);
    return next;
  }
}

/** A fan-out is often a few milliseconds behind a read. That is no reason to ask. */
const LAG_MS = 500;

export class RestoreCheck {
  #origin: Pick<WatchOrigin, "clusterId" | "lineageMark"> | undefined;
  /** The store has reached this revision. */
  #reached = 0;
  #behindSince: number | undefined;
  #isAsking = false;
  /** The leader has confirmed that the store is at this revision or later, since the stream began. */
  #confirmed = 0;

  /** @param restored Gets the revision of the new store. */
  constructor(
    private readonly store: KnownStore,
    private readonly clock: Clock,
    private readonly restored: (revision: number) => void,
  ) {}

  /** Called for each new watcher. Its start may lie in the future by mistake, so it counts only as far as this client has seen the store get. */
  watchesFrom(next: number): void {
    const { last } = this.store;
    if (next === 0 || last === undefined) return;
    this.#origin ??= { clusterId: last.clusterId };
    this.#reached = Math.max(this.#reached, Math.min(next - 1, last.revision));
  }

  /** Called when the stream has lost its fan-out. */
  interrupted(): void {
    this.#confirmed = 0;
  }

  /** Called for each delivery, before its items are used. Returns false if they are of another store. */
  accepts(origin: WatchOrigin, revision: number): boolean {
    const known = this.#origin;
    if (differ(known?.clusterId, origin.clusterId) || differ(known?.lineageMark, origin.lineageMark)) {
      this.#report(origin, revision);
      return false;
    }
    this.#origin = origin;
    const now = this.clock.now();
    this.#behindSince = revision < this.#reached ? (this.#behindSince ?? now) : undefined;
    this.#reached = Math.max(this.#reached, revision);
    const isBehind = now - (this.#behindSince ?? now) >= LAG_MS;
    if (isBehind && !this.#isAsking && this.#confirmed < this.#reached) this.#ask(origin);
    return true;
  }

  /** After a failure, the next heartbeat asks again. */
  #ask(origin: WatchOrigin): void {
    const reached = this.#reached;
    this.#isAsking = true;
    this.store
      .revision()
      .then((revision) =>
        revision < reached ? this.#report(origin, revision) : (this.#confirmed = revision),
      )
      .catch(() => undefined)
      .finally(() => (this.#isAsking = false));
  }

  #report({ clusterId }: WatchOrigin, revision: number): void {
    this.store.last = { clusterId, revision };
    this.restored(revision);
  }
}

/** 0 and `undefined` mean that it isn't known. */
function differ<Id extends bigint | number>(one: Id | undefined, other: Id | undefined): boolean {
  return Boolean(one) && Boolean(other) && one !== other;
}
