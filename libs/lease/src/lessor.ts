import { invariant, Heap, type HeapItem } from "@quorate/base";
import { spreadDeadlines } from "./spread";
import type { LeaseCheckpoint, LeaseId, LeaseRecord } from "./types";

export interface LessorOptions {
  /**
   * The minimum election timeout in milliseconds. A newly elected leader extends every lease by this time.
   */
  readonly electionTimeoutMs: number;
  /**
   * The interval between two checkpoints of a lease, in milliseconds. A lease with less time left than this
   * is not checkpointed.
   */
  readonly checkpointEveryMs: number;
  /** The maximum number of leases that expire in one second after a change of leader. */
  readonly expiriesPerSecondMax: number;
}

/**
 * The lessor's default options. `expiriesPerSecondMax` is the same as in etcd. `checkpointEveryMs` differs,
 * because etcd writes no checkpoints by default.
 */
export const LESSOR_DEFAULTS = { checkpointEveryMs: 60_000, expiriesPerSecondMax: 750 } as const;

/** A lease as the leader sees it. */
export interface LeaseView {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  /** The index of the log entry that granted the lease. It distinguishes leases that have had the same id. */
  readonly sequence: number;
  /** When the lease expires unless it is renewed, on the lessor's clock. */
  readonly deadline: number;
  /**
   * True if the lease's remaining TTL has been checkpointed, or a checkpoint was requested. A renewal must
   * then clear the checkpoint before the client gets its confirmation.
   */
  readonly checkpointed: boolean;
}

interface Lease extends LeaseView {
  deadline: number;
  checkpointed: boolean;
  /** The time of the next checkpoint. */
  checkpointAt: number;
  /** The lease's entry in the heap of expiry timers. */
  readonly expiry: LeaseTimer;
  /** The lease's entry in the heap of checkpoint timers. */
  readonly checkpoint: LeaseTimer;
}

/**
 * A heap entry with the time at which the lessor next checks a lease. Renewing the lease doesn't move the
 * entry in the heap, so renewals, the most frequent operation, cost O(1).
 */
interface LeaseTimer extends HeapItem {
  readonly id: LeaseId;
  dueAt: number;
}

/**
 * The deadlines of leases. Only the leader has them, in memory. Every call passes the time of a monotonic
 * clock in milliseconds.
 *
 * Invariants:
 * - A deadline only moves to later times, so no lease expires before its TTL has passed since the grant or
 *   the last renewal.
 * - There are no deadlines before `promote` and after `demote`.
 */
export class Lessor {
  readonly #leases = new Map<LeaseId, Lease>();
  #expiryTimers = new Heap(isEarlier);
  #checkpointTimers = new Heap(isEarlier);
  #isPrimary = false;

  constructor(private readonly options: LessorOptions) {}

  /** True if this lessor is the leader's, and so decides when leases expire. */
  get primary(): boolean {
    return this.#isPrimary;
  }

  get size(): number {
    return this.#leases.size;
  }

  /**
   * Makes this lessor the primary one, when its member has become leader. Every lease gets its full TTL, or
   * the remaining time from its checkpoint. The election timeout is added, because no client could renew a
   * lease while there was no leader. Takes O(n log n) time.
   *
   * @param now When this leader could first accept renewals.
   */
  promote(records: readonly LeaseRecord[], now: number): void {
    invariant(!this.#isPrimary, "a lessor is promoted once per leadership");
    this.#isPrimary = true;
    const secondsLeft = ({ remainingSeconds, ttlSeconds }: LeaseRecord): number =>
      remainingSeconds || ttlSeconds;
    const recordsByTimeLeft = [...records].sort((a, b) => secondsLeft(a) - secondsLeft(b));
    const startTime = now + this.options.electionTimeoutMs;
    const deadlines = spreadDeadlines(
      recordsByTimeLeft.map((record) => startTime + secondsLeft(record) * 1000),
      this.options.expiriesPerSecondMax,
    );
    for (const [index, record] of recordsByTimeLeft.entries()) this.#add(record, deadlines[index]!, now);
  }

  /** Stops being the leader and drops all deadlines. */
  demote(): void {
    this.#isPrimary = false;
    this.#leases.clear();
    this.#expiryTimers = new Heap(isEarlier);
    this.#checkpointTimers = new Heap(isEarlier);
  }

  find(id: LeaseId): LeaseView | undefined {
    return this.#leases.get(id);
  }

  /** Adds a lease that was granted at `now`. */
  grant(record: LeaseRecord, now: number): void {
    if (!this.#isPrimary) return;
    this.end(record.id);
    this.#add(record, now + record.ttlSeconds * 1000, now);
  }

  /** Removes a lease that was revoked or has expired. Unknown ids are ignored. */
  end(id: LeaseId): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#leases.delete(id);
    this.#expiryTimers.delete(lease.expiry);
    this.#checkpointTimers.delete(lease.checkpoint);
  }

  /**
   * Starts the TTL again, in O(1).
   *
   * @returns False if there is no such lease.
   */
  renew(id: LeaseId, now: number): boolean {
    const lease = this.#leases.get(id);
    if (lease === undefined) return false;
    lease.deadline = Math.max(lease.deadline, now + lease.ttlSeconds * 1000);
    this.#scheduleCheckpoint(lease, now);
    return true;
  }

  /** Records that the lease's checkpoint was cleared in the replicated state. */
  checkpointCleared(id: LeaseId): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined) lease.checkpointed = false;
  }

  /**
   * Returns at most `countMax` expired leases, earliest first. Each lease is returned only once, so the
   * caller must then call `end` or `postpone` for it.
   */
  takeExpired(now: number, countMax: number): LeaseView[] {
    const expired: LeaseView[] = [];
    while (expired.length < countMax) {
      const lease = this.#takeDue(this.#expiryTimers, now);
      if (lease === undefined) break;
      // The lease was renewed after it was added to the heap.
      if (lease.deadline > lease.expiry.dueAt) this.#armExpiryTimer(lease);
      else expired.push(lease);
    }
    return expired;
  }

  /**
   * Puts an expired lease back on the expiry heap. Call this if `takeExpired` has returned a lease that then
   * could not be ended. The lease is due again at once, unless it was renewed meanwhile.
   */
  postpone(id: LeaseId): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined) this.#armExpiryTimer(lease);
  }

  /** Returns the checkpoints that are due now, at most `countMax`. */
  takeCheckpoints(now: number, countMax: number): LeaseCheckpoint[] {
    const { checkpointEveryMs } = this.options;
    const dueCheckpoints: LeaseCheckpoint[] = [];
    while (dueCheckpoints.length < countMax) {
      const lease = this.#takeDue(this.#checkpointTimers, now);
      if (lease === undefined) break;
      const remainingMs = lease.deadline - now;
      if (lease.checkpointAt <= now) {
        // `takeCheckpoints` was called late, so the lease has too little time left to need a checkpoint. The
        // lease's checkpoint timer is not armed again: it would be due at once, and this loop would never
        // end.
        if (remainingMs <= checkpointEveryMs) continue;
        // Rounded up, so that the next leader never shortens the lease.
        dueCheckpoints.push({
          id: lease.id,
          sequence: lease.sequence,
          remainingSeconds: Math.ceil(remainingMs / 1000),
        });
        lease.checkpointed = true;
        lease.checkpointAt = now + checkpointEveryMs;
      }
      this.#armCheckpointTimer(lease);
    }
    return dueCheckpoints;
  }

  #takeDue(heap: Heap<LeaseTimer>, now: number): Lease | undefined {
    const earliestTimer = heap.items[0];
    if (earliestTimer === undefined || earliestTimer.dueAt > now) return undefined;
    heap.delete(earliestTimer);
    return this.#leases.get(earliestTimer.id);
  }

  #add(record: LeaseRecord, deadline: number, now: number): void {
    const { id, ttlSeconds, sequence, remainingSeconds } = record;
    invariant(!this.#leases.has(id), "a lease is added once", { id });
    const lease: Lease = {
      id,
      ttlSeconds,
      sequence,
      deadline,
      checkpointed: remainingSeconds > 0,
      checkpointAt: 0,
      expiry: { id, dueAt: 0, heapIndex: -1 },
      checkpoint: { id, dueAt: 0, heapIndex: -1 },
    };
    this.#leases.set(id, lease);
    this.#armExpiryTimer(lease);
    this.#scheduleCheckpoint(lease, now);
  }

  #armExpiryTimer(lease: Lease): void {
    scheduleTimer(this.#expiryTimers, lease.expiry, lease.deadline);
  }

  #scheduleCheckpoint(lease: Lease, now: number): void {
    lease.checkpointAt = now + this.options.checkpointEveryMs;
    this.#armCheckpointTimer(lease);
  }

  /** Schedules the lease's next checkpoint. A lease with little time left gets none until it is renewed. */
  #armCheckpointTimer(lease: Lease): void {
    if (lease.deadline - lease.checkpointAt > this.options.checkpointEveryMs)
      scheduleTimer(this.#checkpointTimers, lease.checkpoint, lease.checkpointAt);
  }
}

/** Adds a timer to the heap. A timer that is already in the heap keeps its time. */
function scheduleTimer(heap: Heap<LeaseTimer>, timer: LeaseTimer, dueAt: number): void {
  if (timer.heapIndex >= 0) return;
  timer.dueAt = dueAt;
  heap.set(timer);
}

function isEarlier(a: LeaseTimer, b: LeaseTimer): boolean {
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.id < b.id);
}
