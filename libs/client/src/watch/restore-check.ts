/**
 * Notices that the store behind a watch has been replaced, as by a restore.
 *
 * A watch continues at a revision. In a restored store that revision means something else, or lies in the
 * future: the watch would stay silent for a while, and then deliver changes to a state that its reader has
 * never seen.
 *
 * Another cluster id or `lineageMark` (the nonce of the cluster's lineage) shows the restore at once. If both
 * are the same, or the store has no mark, only a lower revision shows it. A fan-out that lags has a lower
 * revision too, so the leader is asked if that lasts.
 */
import type { Clock } from "@quorate/base";
import type { WatchOrigin } from "@quorate/protocol";
import type { ResponseHeader } from "../values/results";

/** What a client and all its watches know of the store. */
export class KnownStore {
  /**
   * The cluster id and revision of the last response. That revision need not be the newest, but the store has
   * reached it.
   */
  last: Pick<ResponseHeader, "clusterId" | "revision"> | undefined;
  /** The read that isn't sent yet, so that more watches can share it. */
  #unsentRead: Promise<number> | undefined;
  #lastRead: Promise<unknown> = Promise.resolve();

  /** @param readRevision Reads the store's revision linearizably. */
  constructor(private readonly readRevision: () => Promise<number>) {}

  /** Returns the store's revision at some time after this call. */
  revision(): Promise<number> {
    if (this.#unsentRead !== undefined) return this.#unsentRead;
    const next = (this.#unsentRead = this.#lastRead.then(() => {
      this.#unsentRead = undefined;
      return this.readRevision();
    }));
    this.#lastRead = next.catch(() => undefined);
    return next;
  }
}

/** How long a fan-out may lag before the leader is asked. It is often a few milliseconds behind a read. */
const LAG_TOLERANCE_MS = 500;

export class RestoreCheck {
  #origin: Pick<WatchOrigin, "clusterId" | "lineageMark"> | undefined;
  /** The highest revision that the store is known to have reached. */
  #highestRevision = 0;
  #behindSince: number | undefined;
  #isChecking = false;
  /** The leader has confirmed that the store is at this revision or later, since the stream began. */
  #confirmedRevision = 0;

  /** @param restored Gets the revision of the new store. */
  constructor(
    private readonly store: KnownStore,
    private readonly clock: Clock,
    private readonly restored: (revision: number) => void,
  ) {}

  /**
   * Called for each new watcher. Its start revision may lie in the future by mistake, so it counts only up to
   * the revision that this client has seen.
   */
  watchesFrom(next: number): void {
    const { last } = this.store;
    if (next === 0 || last === undefined) return;
    this.#origin ??= { clusterId: last.clusterId };
    this.#highestRevision = Math.max(this.#highestRevision, Math.min(next - 1, last.revision));
  }

  /** Called when the stream has lost its fan-out. */
  interrupted(): void {
    this.#confirmedRevision = 0;
  }

  /** Called for each delivery, before its items are used. Returns false if they are of another store. */
  accepts(origin: WatchOrigin, revision: number): boolean {
    const knownOrigin = this.#origin;
    if (
      differ(knownOrigin?.clusterId, origin.clusterId) ||
      differ(knownOrigin?.lineageMark, origin.lineageMark)
    ) {
      this.#reportRestore(origin, revision);
      return false;
    }
    this.#origin = origin;
    const now = this.clock.now();
    this.#behindSince = revision < this.#highestRevision ? (this.#behindSince ?? now) : undefined;
    this.#highestRevision = Math.max(this.#highestRevision, revision);
    const isBehind = now - (this.#behindSince ?? now) >= LAG_TOLERANCE_MS;
    if (isBehind && !this.#isChecking && this.#confirmedRevision < this.#highestRevision)
      this.#checkWithLeader(origin);
    return true;
  }

  /**
   * Reads the leader's revision to tell a restore from a lagging fan-out. After a failure, the next heartbeat
   * retries.
   */
  #checkWithLeader(origin: WatchOrigin): void {
    const reached = this.#highestRevision;
    this.#isChecking = true;
    this.store
      .revision()
      .then((revision) =>
        revision < reached ? this.#reportRestore(origin, revision) : (this.#confirmedRevision = revision),
      )
      .catch(() => undefined)
      .finally(() => (this.#isChecking = false));
  }

  #reportRestore({ clusterId }: WatchOrigin, revision: number): void {
    this.store.last = { clusterId, revision };
    this.restored(revision);
  }
}

/** Returns whether two ids are both known and differ. 0 and `undefined` mean unknown. */
function differ<Id extends bigint | number>(a: Id | undefined, b: Id | undefined): boolean {
  return Boolean(a) && Boolean(b) && a !== b;
}
