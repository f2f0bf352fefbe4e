/** What the clusters have really written. The agents never see these objects, only the rows that `rows.ts` makes of them. */
import { isSameCluster, type Lineage } from "@quorate/lineage";

/** One revision. No two writes are alike, so a write stands for all keys at that revision. */
export interface Write {
  readonly id: number;
  readonly revision: number;
  readonly before: Write | undefined;
  /** The ticked time, in milliseconds. */
  readonly at: number;
  /** False for the empty store, and for the jump of the revision with which a recovery or a restore begins. */
  readonly hasEvent: boolean;
}

export const EMPTY: Write = { id: 0, revision: 1, before: undefined, at: 0, hasEvent: false };

/** Users, roles and quotas, which change without a new revision. Each change gets a new number; 0: there have never been any. */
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
  readonly life: Life;
  readonly index: number;
  readonly compactRevision: number;
}

/** The data of a cluster from its founding, rollback, recovery or restore on. The backups of one life must be one history. */
export class Life {
  state: State;
  /** Its states, with what its clock showed when each began. A jump of the clock repeats a state. */
  readonly log: { readonly state: State; readonly date: number }[] = [];
  #clockErrorMs = 0;

  /** @param source The copy from which it has begun. @param date Returns the true date. */
  constructor(
    readonly name: string,
    readonly lineage: Lineage,
    readonly source: State | undefined,
    private readonly date: () => number,
  ) {
    const access = { users: 0, quota: 0 };
    this.state = { last: EMPTY, access, index: 3, compactRevision: -1, ...source, life: this };
  }

  /** Itself, and the lives from which it comes. The last one was founded. */
  get ancestry(): Life[] {
    return [this, ...(this.source?.life.ancestry ?? [])];
  }

  /** Whether both come from one founding. */
  isRelatedTo(other: Life): boolean {
    return this.ancestry.at(-1) === other.ancestry.at(-1);
  }

  /** Applies one log entry. */
  apply(change: Partial<Pick<State, "last" | "access" | "compactRevision">> = {}): void {
    this.state = { ...this.state, ...change, index: this.state.index + 1 };
    this.#note();
  }

  /** @param errorMs How far the clock of its machines is ahead from now on. */
  setClock(errorMs: number): void {
    this.#note();
    this.#clockErrorMs = errorMs;
    this.#note();
  }

  /** The states that it had while its clock showed or jumped over a date between these two. */
  statesBetween(from: number, to: number): State[] {
    return this.log.flatMap(({ state, date }, at) => {
      const next = this.log[at + 1]?.date ?? this.date() + this.#clockErrorMs;
      return Math.min(date, next) <= to && from <= Math.max(date, next) ? state : [];
    });
  }

  #note(): void {
    this.log.push({ state: this.state, date: this.date() + this.#clockErrorMs });
  }

  /** The newest write up to a revision. */
  writeAt(revision: number): Write {
    return newestOf(this.state.last, (write) => write.revision <= revision);
  }

  has(write: Write): boolean {
    return this.writeAt(write.revision) === write;
  }

  /** Whether its log has that very entry. */
  continues({ life, index }: State): boolean {
    const { source } = this;
    if (life === this) return true;
    return source !== undefined && index <= source.index && source.life.continues({ ...source, life, index });
  }

  /** Whether it had the keys of this state, as that cluster or as a copy of it. */
  inherits(state: State): boolean {
    return this.has(state.last) && this.#comesFrom(state.life.lineage);
  }

  #comesFrom(cluster: Lineage): boolean {
    return (
      isSameCluster(this.lineage, cluster) ||
      (this.source !== undefined && this.source.life.#comesFrom(cluster))
    );
  }
}

export function newestOf(last: Write, fits: (write: Write) => boolean): Write {
  let write = last;
  while (!fits(write) && write.before !== undefined) write = write.before;
  return write;
}
