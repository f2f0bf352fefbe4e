/**
 * Detects that the store behind a watch has been replaced, for example by a restore from a backup.
 *
 * A watch resumes at a revision. In a restored store that revision means something else, or lies in the
 * future. The watch would deliver nothing for a while, and then deliver changes to a state that the
 * application has never seen.
 *
 * A different cluster id or `lineageMark` (a nonce that identifies the cluster's history) reveals the restore
 * at once. If both are unchanged, or the store has no `lineageMark`, only a lower revision reveals the
 * restore. A lagging fan-out (the process that serves watches) reports a lower revision too, so the leader is
 * asked if the revision stays low.
 */
import type { Clock } from "@quorate/base";
import type { WatchOrigin } from "@quorate/protocol";
import type { ResponseHeader } from "../values/results";

/**
 * The cluster id and revision of the store, as far as a client knows them. All watches of the client share
 * this object.
 */
export class KnownStore {
  /**
   * The cluster id and revision of the last response. That revision need not be the newest, but the store has
   * reached it.
   */
  last: Pick<ResponseHeader, "clusterId" | "revision"> | undefined;
  /**
   * The next read of the store's revision, which is not sent yet. All callers that arrive before it is sent
   * share its result.
   */
  #unsentRead: Promise<number> | undefined;
  #latestRevisionRead: Promise<unknown> = Promise.resolve();

  /** @param readRevision Reads the store's current revision with a linearizable read. */
  constructor(private readonly readRevision: () => Promise<number>) {}

  /** Returns the store's revision at some time after this call. */
  revision(): Promise<number> {
    if (this.#unsentRead !== undefined) return this.#unsentRead;
    const revisionRead = (this.#unsentRead = this.#latestRevisionRead.then(() => {
      this.#unsentRead = undefined;
      return this.readRevision();
    }));
    this.#latestRevisionRead = revisionRead.catch(() => undefined);
    return revisionRead;
  }
}

/**
 * How long a watch fan-out may report an old revision before the client asks the leader whether the store was
 * restored. A healthy fan-out often lags by a few milliseconds.
 */
const LAG_TOLERANCE_MS = 500;

export class RestoreCheck {
  #knownStoreIdentity: Pick<WatchOrigin, "clusterId" | "lineageMark"> | undefined;
  /** The highest revision that the store is known to have reached. */
  #highestRevision = 0;
  #laggingSince: number | undefined;
  #isCheckingWithLeader = false;
  /** The highest revision that the leader has confirmed since the watch stream last connected. */
  #confirmedRevision = 0;

  /** @param restored Called when a restore is detected, with the revision of the restored store. */
  constructor(
    private readonly store: KnownStore,
    private readonly clock: Clock,
    private readonly restored: (revision: number) => void,
  ) {}

  /**
   * Records that the store has reached the revision just before a new watcher's start. The caller may have
   * passed a future revision by mistake, so the value is clamped to the last revision that this client has
   * seen.
   */
  recordStartRevision(startRevision: number): void {
    const { last } = this.store;
    if (startRevision === 0 || last === undefined) return;
    this.#knownStoreIdentity ??= { clusterId: last.clusterId };
    this.#highestRevision = Math.max(this.#highestRevision, Math.min(startRevision - 1, last.revision));
  }

  /** Called when the watch stream has lost the connection to its fan-out process. */
  interrupted(): void {
    this.#confirmedRevision = 0;
  }

  /**
   * Checks a batch of watch events before the events are used. Returns false if the batch comes from a
   * different store than earlier batches.
   */
  accepts(origin: WatchOrigin, revision: number): boolean {
    const knownOrigin = this.#knownStoreIdentity;
    if (
      areKnownAndDifferent(knownOrigin?.clusterId, origin.clusterId) ||
      areKnownAndDifferent(knownOrigin?.lineageMark, origin.lineageMark)
    ) {
      this.#reportRestore(origin, revision);
      return false;
    }
    this.#knownStoreIdentity = origin;
    const now = this.clock.now();
    this.#laggingSince = revision < this.#highestRevision ? (this.#laggingSince ?? now) : undefined;
    this.#highestRevision = Math.max(this.#highestRevision, revision);
    const hasLaggedTooLong = now - (this.#laggingSince ?? now) >= LAG_TOLERANCE_MS;
    if (hasLaggedTooLong && !this.#isCheckingWithLeader && this.#confirmedRevision < this.#highestRevision)
      this.#checkWithLeader(origin);
    return true;
  }

  /**
   * Reads the leader's revision, to distinguish a restored store from a lagging fan-out. If the read fails,
   * the watch stream's next heartbeat triggers another read.
   */
  #checkWithLeader(origin: WatchOrigin): void {
    const highestSeenRevision = this.#highestRevision;
    this.#isCheckingWithLeader = true;
    this.store
      .revision()
      .then((revision) =>
        revision < highestSeenRevision
          ? this.#reportRestore(origin, revision)
          : (this.#confirmedRevision = revision),
      )
      .catch(() => undefined)
      .finally(() => (this.#isCheckingWithLeader = false));
  }

  #reportRestore({ clusterId }: WatchOrigin, revision: number): void {
    this.store.last = { clusterId, revision };
    this.restored(revision);
  }
}

/** Returns whether two ids are both known and differ. 0 and `undefined` mean unknown. */
function areKnownAndDifferent<Id extends bigint | number>(a: Id | undefined, b: Id | undefined): boolean {
  return Boolean(a) && Boolean(b) && a !== b;
}
