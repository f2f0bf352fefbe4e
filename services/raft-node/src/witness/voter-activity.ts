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
  /** Reads the voters' progress notes, for all witness objects that are in use. Rejects if one is missing. */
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
  /** When the last successful read began. */
  #lastReadAt: Instant;
  #nextReadAt = -Infinity;
  #failure: string | undefined;

  constructor(private readonly dependencies: VoterActivityDependencies) {
    this.#leaderLostAt = this.#lastReadAt = dependencies.clock.now();
  }

  get report(): VoterActivityReport {
    const { clock, voters } = this.dependencies;
    const mayRun = new Map<MemberId, number>();
    // A witness that stays unreadable may be lost with the voters' site, and must not block the failover.
    const givesUpAt = this.#failure === undefined ? Infinity : this.#lastReadAt + NOTE_RENEWAL_MS_MAX;
    for (const voter of voters()) {
      const seen = this.#seenNotes.get(voter);
      const renewalDueAt = (seen?.firstSeenAt ?? this.#leaderLostAt) + NOTE_RENEWAL_MS_MAX;
      const hasStopped = seen?.isStopped === true || this.#lastReadAt >= renewalDueAt;
      if (hasStopped || clock.now() >= givesUpAt) continue;
      const decidedAt = this.#failure === undefined ? Math.max(renewalDueAt, clock.now()) : givesUpAt;
      mayRun.set(voter, decidedAt + READ_INTERVAL_MS - clock.now());
    }
    return { mayRun, failure: this.#failure };
  }

  tick(): void {
    if (this.dependencies.clock.now() >= this.#nextReadAt) void this.#read();
  }

  async #read(): Promise<void> {
    const { clock, readNotes } = this.dependencies;
    const beganAt = clock.now();
    this.#nextReadAt = Infinity;
    try {
      for (const [voter, notes] of Map.groupBy(await readNotes(), ({ member }) => member as MemberId)) {
        const version = notes.map(({ writtenAt }) => writtenAt).join();
        const isStopped = notes.every((note) => note.isStopped);
        if (version !== this.#seenNotes.get(voter)?.version)
          this.#seenNotes.set(voter, { version, isStopped, firstSeenAt: clock.now() });
      }
      this.#lastReadAt = beganAt;
      this.#failure = undefined;
    } catch (error) {
      this.#failure = messageOf(error);
    }
    this.#nextReadAt = clock.now() + READ_INTERVAL_MS;
  }
}
