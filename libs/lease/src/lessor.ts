import { invariant, Heap, type HeapItem } from "@quorate/base";
import { spreadDeadlines } from "./spread";
import type { LeaseCheckpoint, LeaseId, LeaseRecord } from "./types";

export interface LessorOptions {
  /** The minimum election timeout in milliseconds. Every lease gets it as extra time when a leader begins. */
  readonly electionTimeoutMs: number;
  /** The interval of checkpoints in milliseconds. Leases with less time left than this get none. */
  readonly checkpointEveryMs: number;
  /** The maximum number of leases that expire in one second after a change of leader. */
  readonly expiriesPerSecondMax: number;
}

/**
 * The lessor's default options. The limit of expiries is the same as in etcd. The checkpoint interval
 * differs: etcd writes no checkpoints by default.
 */
export const LESSOR_DEFAULTS = { checkpointEveryMs: 60_000, expiriesPerSecondMax: 750 } as const;

/** A lease as the leader sees it. */
export interface LeaseView {
  readonly id: LeaseId;
  readonly ttlSeconds: number;
  readonly sequence: number;
  /** When the lease expires unless it is renewed, on the lessor's clock. */
  readonly deadline: number;
  /**
   * True if there is a checkpoint, or one was requested. Then a renewal must clear it before it is confirmed.
   */
  readonly checkpointed: boolean;
}

interface Lease extends LeaseView {
  deadline: number;
  checkpointed: boolean;
  /** The time of the next checkpoint. */
  checkpointAt: number;
  readonly expiry: LeaseTimer;
  readonly checkpoint: LeaseTimer;
}

/**
 * A heap entry with the time at which the lessor next checks a lease. A renewal doesn't move it, so the most
 * frequent operation costs O(1).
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
  #deadlines = new Heap(isEarlier);
  #checkpoints = new Heap(isEarlier);
  #primary = false;

  constructor(private readonly options: LessorOptions) {}

  /** True if this lessor decides about expiries. */
  get primary(): boolean {
    return this.#primary;
  }

  get size(): number {
    return this.#leases.size;
  }

  /**
   * Takes over as leader. Every lease gets its full TTL, or the remaining time of its checkpoint, plus the
   * election timeout, because nobody could renew it without a leader. O(n log n).
   *
   * @param now When this leader could first accept renewals.
   */
  promote(records: readonly LeaseRecord[], now: number): void {
    invariant(!this.#primary, "a lessor is promoted once per leadership");
    this.#primary = true;
    const secondsLeft = ({ remainingSeconds, ttlSeconds }: LeaseRecord): number =>
      remainingSeconds || ttlSeconds;
    const ordered = [...records].sort((a, b) => secondsLeft(a) - secondsLeft(b));
    const startTime = now + this.options.electionTimeoutMs;
    const deadlines = spreadDeadlines(
      ordered.map((record) => startTime + secondsLeft(record) * 1000),
      this.options.expiriesPerSecondMax,
    );
    for (const [index, record] of ordered.entries()) this.#add(record, deadlines[index]!, now);
  }

  /** Stops being the leader and drops all deadlines. */
  demote(): void {
    this.#primary = false;
    this.#leases.clear();
    this.#deadlines = new Heap(isEarlier);
    this.#checkpoints = new Heap(isEarlier);
  }

  find(id: LeaseId): LeaseView | undefined {
    return this.#leases.get(id);
  }

  /** Adds a lease that was granted at `now`. */
  grant(record: LeaseRecord, now: number): void {
    if (!this.#primary) return;
    this.end(record.id);
    this.#add(record, now + record.ttlSeconds * 1000, now);
  }

  /** Removes a lease that was revoked or has expired. Unknown ids are ignored. */
  end(id: LeaseId): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#leases.delete(id);
    this.#deadlines.delete(lease.expiry);
    this.#checkpoints.delete(lease.checkpoint);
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
   * Returns at most `countMax` expired leases, earliest first. Each is returned once: the caller must end it
   * or call `postpone`.
   */
  takeExpired(now: number, countMax: number): LeaseView[] {
    const expired: LeaseView[] = [];
    while (expired.length < countMax) {
      const lease = this.#takeDue(this.#deadlines, now);
      if (lease === undefined) break;
      // The lease was renewed after it was added to the heap.
      if (lease.deadline > lease.expiry.dueAt) this.#armExpiryTimer(lease);
      else expired.push(lease);
    }
    return expired;
  }

  /**
   * Schedules a lease again that `takeExpired` returned but that was not ended. It is due again at once,
   * unless it was renewed meanwhile.
   */
  postpone(id: LeaseId): void {
    const lease = this.#leases.get(id);
    if (lease !== undefined) this.#armExpiryTimer(lease);
  }

  /** Returns the checkpoints that are due now, at most `countMax`. */
  takeCheckpoints(now: number, countMax: number): LeaseCheckpoint[] {
    const { checkpointEveryMs } = this.options;
    const due: LeaseCheckpoint[] = [];
    while (due.length < countMax) {
      const lease = this.#takeDue(this.#checkpoints, now);
      if (lease === undefined) break;
      const remainingMs = lease.deadline - now;
      if (lease.checkpointAt <= now) {
        // The call came late and too little time is left. If the lease were added again, it would be due at
        // once, for ever.
        if (remainingMs <= checkpointEveryMs) continue;
        // Rounded up, so that the next leader never shortens the lease.
        due.push({ id: lease.id, sequence: lease.sequence, remainingSeconds: Math.ceil(remainingMs / 1000) });
        lease.checkpointed = true;
        lease.checkpointAt = now + checkpointEveryMs;
      }
      this.#armCheckpointTimer(lease);
    }
    return due;
  }

  #takeDue(heap: Heap<LeaseTimer>, now: number): Lease | undefined {
    const first = heap.items[0];
    if (first === undefined || first.dueAt > now) return undefined;
    heap.delete(first);
    return this.#leases.get(first.id);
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
    schedule(this.#deadlines, lease.expiry, lease.deadline);
  }

  #scheduleCheckpoint(lease: Lease, now: number): void {
    lease.checkpointAt = now + this.options.checkpointEveryMs;
    this.#armCheckpointTimer(lease);
  }

  /** Schedules the lease's next checkpoint. A lease with little time left gets none until it is renewed. */
  #armCheckpointTimer(lease: Lease): void {
    if (lease.deadline - lease.checkpointAt > this.options.checkpointEveryMs)
      schedule(this.#checkpoints, lease.checkpoint, lease.checkpointAt);
  }
}

/** Adds a timer to the heap. A timer that is already in the heap keeps its time. */
function schedule(heap: Heap<LeaseTimer>, timer: LeaseTimer, dueAt: number): void {
  if (timer.heapIndex >= 0) return;
  timer.dueAt = dueAt;
  heap.set(timer);
}

function isEarlier(a: LeaseTimer, b: LeaseTimer): boolean {
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.id < b.id);
}
