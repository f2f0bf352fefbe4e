/**
 * Finds out whether voters still run behind a network partition, so that a site failover can refuse to create
 * a second cluster. A running voter keeps renewing its progress note in the witness store. So a member
 * without a leader watches these notes. It times their changes with its own clock, because the clocks of two
 * sites may differ.
 */
import { messageOf, type Clock, type Instant } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { ProgressNote } from "@quorate/witness";
import { NOTE_RENEWAL_MS_MAX } from "./witness-rules";

const READ_INTERVAL_MS = 2000;

/** What the witness shows of the voters. */
export interface VoterActivityReport {
  /**
   * The voters that may still run, each with the milliseconds until it counts as stopped, unless it writes
   * again.
   */
  readonly mayRun: ReadonlyMap<MemberId, number>;
  /** Why the last read of the witness has failed. */
  readonly failure?: string | undefined;
}

export interface VoterActivityDependencies {
  readonly clock: Clock;
  readonly voters: () => readonly MemberId[];
  /** Reads the voters' progress notes, for all witness objects that are in use. */
  readonly readNotes: () => Promise<readonly ProgressNote[]>;
}

interface SeenNotes {
  /** The times in the voter's notes, which differ after each write. */
  readonly version: string;
  readonly isStopped: boolean;
  readonly firstSeenAt: Instant;
}

/** Watches the voters' progress notes during one period without a leader. */
export class VoterActivity {
  readonly #leaderLostAt: Instant;
  readonly #seenNotes = new Map<MemberId, SeenNotes>();
  #nextReadAt = -Infinity;
  #failure: string | undefined;

  constructor(private readonly dependencies: VoterActivityDependencies) {
    this.#leaderLostAt = dependencies.clock.now();
  }

  get report(): VoterActivityReport {
    const { clock, voters } = this.dependencies;
    const mayRun = new Map<MemberId, number>();
    for (const voter of voters()) {
      const seen = this.#seenNotes.get(voter);
      const remainingMs = (seen?.firstSeenAt ?? this.#leaderLostAt) + NOTE_RENEWAL_MS_MAX - clock.now();
      if (remainingMs > 0 && seen?.isStopped !== true) mayRun.set(voter, remainingMs);
    }
    return { mayRun, failure: this.#failure };
  }

  tick(): void {
    if (this.dependencies.clock.now() >= this.#nextReadAt) void this.#read();
  }

  async #read(): Promise<void> {
    const { clock, readNotes } = this.dependencies;
    this.#nextReadAt = Infinity;
    try {
      for (const [voter, notes] of Map.groupBy(await readNotes(), ({ member }) => member as MemberId)) {
        const version = notes.map(({ writtenAt }) => writtenAt).join();
        const isStopped = notes.every((note) => note.isStopped);
        if (version !== this.#seenNotes.get(voter)?.version)
          this.#seenNotes.set(voter, { version, isStopped, firstSeenAt: clock.now() });
      }
      this.#failure = undefined;
    } catch (error) {
      this.#failure = messageOf(error);
    }
    this.#nextReadAt = clock.now() + READ_INTERVAL_MS;
  }
}
