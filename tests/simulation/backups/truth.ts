/**
 * The ground truth: what the clusters have really written. The agents never see these objects, only the rows
 * that `rows.ts` makes of them.
 */
import { isSameCluster, type Lineage } from "@quorate/lineage";

/** One revision. No two writes are alike, so a write stands for all keys at that revision. */
export interface Write {
  readonly id: number;
  readonly revision: number;
  readonly before: Write | undefined;
  /** The simulated time of the write, in milliseconds, without skipped time. */
  readonly at: number;
  /**
   * False for the empty store, and for the jump of the revision with which a recovery or a restore begins.
   */
  readonly hasEvent: boolean;
}

export const EMPTY_STORE_WRITE: Write = { id: 0, revision: 1, before: undefined, at: 0, hasEvent: false };

/**
 * Users, roles and quotas, which change without a new revision. Each change gets a new number; 0: there have
 * never been any.
 */
export interface TrueAccess {
  readonly users: number;
  readonly quota: number;
}

/** All that a restore must bring back. */
export interface Data {
  readonly last: Write;
  readonly access: TrueAccess;
}

export function isSameData({ last, access }: Data, other: Data): boolean {
  return last === other.last && access.users === other.access.users && access.quota === other.access.quota;
}

/** A member's data at one log entry. */
export interface State extends Data {
  readonly timeline: ClusterTimeline;
  readonly index: number;
  readonly compactRevision: number;
}

/**
 * The data of a cluster from its bootstrap, rollback, recovery or restore on, like a timeline in PostgreSQL.
 * The backups of one timeline must form one history.
 */
export class ClusterTimeline {
  state: State;
  /** Its states, with what its clock showed when each began. A jump of the clock repeats a state. */
  readonly log: { readonly state: State; readonly date: number }[] = [];
  #clockErrorMs = 0;

  /**
   * @param source The state from which this timeline branches off.
   * @param date Returns the true date.
   */
  constructor(
    readonly name: string,
    readonly lineage: Lineage,
    readonly source: State | undefined,
    private readonly date: () => number,
  ) {
    const access = { users: 0, quota: 0 };
    this.state = {
      last: EMPTY_STORE_WRITE,
      access,
      index: 3,
      compactRevision: -1,
      ...source,
      timeline: this,
    };
  }

  /** This timeline, and those from which it descends. The last one began with a bootstrap. */
  get ancestry(): ClusterTimeline[] {
    return [this, ...(this.source?.timeline.ancestry ?? [])];
  }

  /** Whether both timelines descend from the same bootstrap. */
  isRelatedTo(other: ClusterTimeline): boolean {
    return this.ancestry.at(-1) === other.ancestry.at(-1);
  }

  /** Applies one log entry. */
  apply(change: Partial<Pick<State, "last" | "access" | "compactRevision">> = {}): void {
    this.state = { ...this.state, ...change, index: this.state.index + 1 };
    this.#recordState();
  }

  /** @param errorMs How far the clock of its machines is ahead from now on. */
  setClock(errorMs: number): void {
    this.#recordState();
    this.#clockErrorMs = errorMs;
    this.#recordState();
  }

  /** The states that it had while its clock showed or jumped over a date between these two. */
  statesBetween(from: number, to: number): State[] {
    return this.log.flatMap(({ state, date }, index) => {
      const next = this.log[index + 1]?.date ?? this.date() + this.#clockErrorMs;
      return Math.min(date, next) <= to && from <= Math.max(date, next) ? state : [];
    });
  }

  #recordState(): void {
    this.log.push({ state: this.state, date: this.date() + this.#clockErrorMs });
  }

  /** The newest write up to a revision. */
  writeAt(revision: number): Write {
    return findNewestWrite(this.state.last, (write) => write.revision <= revision);
  }

  has(write: Write): boolean {
    return this.writeAt(write.revision) === write;
  }

  /** Whether this timeline's log contains the very entry of that state. */
  continues({ timeline, index }: State): boolean {
    const { source } = this;
    if (timeline === this) return true;
    return (
      source !== undefined &&
      index <= source.index &&
      source.timeline.continues({ ...source, timeline, index })
    );
  }

  /** Whether this timeline once had the keys of that state, as the same cluster or as a copy of it. */
  inherits(state: State): boolean {
    return this.has(state.last) && this.#comesFrom(state.timeline.lineage);
  }

  #comesFrom(cluster: Lineage): boolean {
    return (
      isSameCluster(this.lineage, cluster) ||
      (this.source !== undefined && this.source.timeline.#comesFrom(cluster))
    );
  }
}

export function findNewestWrite(last: Write, matches: (write: Write) => boolean): Write {
  let write = last;
  while (!matches(write) && write.before !== undefined) write = write.before;
  return write;
}
