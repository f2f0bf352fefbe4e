/** What the clusters have really written. The agents never see these objects, only the rows that `rows.ts` makes of them. */
import { isSameCluster, type Lineage } from "@quorate/lifecycle";

/** One revision. No two writes are alike, so a write stands for all keys at that revision. */
export interface Write {
  readonly id: number;
  readonly revision: number;
  readonly before: Write | undefined;
  /** The true date, in milliseconds since 1970. */
  readonly date: number;
  /** The ticked time, in milliseconds. */
  readonly at: number;
  /** False for the empty store, and for the jump of the revision with which a recovery begins. */
  readonly hasEvent: boolean;
}

export const EMPTY: Write = { id: 0, revision: 1, before: undefined, date: 0, at: 0, hasEvent: false };

/** A member's data at one log entry. */
export interface State {
  readonly life: Life;
  readonly last: Write;
  readonly index: number;
  readonly compactRevision: number;
}

/** The data of a cluster from its founding, rollback, recovery or restore on. The backups of one life must be one history. */
export class Life {
  state: State;

  /** @param source The copy from which it has begun. */
  constructor(
    readonly name: string,
    readonly lineage: Lineage,
    readonly source: State | undefined,
  ) {
    this.state = { last: EMPTY, index: 3, compactRevision: -1, ...source, life: this };
  }

  /** Applies one log entry. */
  apply(change: Partial<Pick<State, "last" | "compactRevision">> = {}): void {
    this.state = { ...this.state, ...change, index: this.state.index + 1 };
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
