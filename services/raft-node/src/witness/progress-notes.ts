import { messageOf, type Clock } from "@quorate/base";
import type { ClusterIdentity } from "@quorate/lineage";
import { pickWitnessKeys } from "@quorate/quorum";
import type { EntryId, RaftStatus } from "@quorate/raft";
import type { Logger } from "@quorate/telemetry";
import { splitObjectAddress, writeNote, type WitnessStores } from "@quorate/witness";
import { entryForNextNote, noteIntervalMs } from "./witness-rules";

export interface ProgressNotesDependencies {
  readonly stores: WitnessStores;
  readonly status: () => RaftStatus;
  readonly latencyMs: () => number;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly logger: Logger;
}

interface Attempt {
  readonly at: number;
  readonly committed: EntryId;
  isRunning: boolean;
  failure: string | undefined;
}

/** How long a stop, or a start after it, waits for a note to be written. The store's writes may hang. */
const NOTE_WAIT_MS = 2000;

/** Resolves when a write has ended, with or without success, or has taken too long. */
export function awaitNoteWrite(write: Promise<void>, clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(NOTE_WAIT_MS, resolve);
    const ended = (): void => {
      timer.cancel();
      resolve();
    };
    write.then(ended, ended);
  });
}

/**
 * Writes this voter's progress notes to the witness. A note names the last committed entry, so that a voter
 * with older data can't claim the witness. See `notes.ts` of libs/witness.
 */
export class ProgressNotes {
  /** The last attempt for each witness key. */
  readonly #attempts = new Map<string, Attempt>();
  readonly #writes = new Set<Promise<void>>();

  constructor(
    private readonly cluster: ClusterIdentity,
    private readonly dependencies: ProgressNotesDependencies,
  ) {}

  /** Why the last note could not be written. */
  failureAt(object: string): string | undefined {
    return this.#attempts.get(object)?.failure;
  }

  /**
   * Writes the notes that are due.
   *
   * @param former The witness key that the voters have given up last.
   */
  tick(former: string | undefined): void {
    const status = this.dependencies.status();
    // Until the change is finished, the former object isn't deleted, and an old disk image would read the
    // notes there.
    const objects = Object.values(pickWitnessKeys(status.configuration)).concat(
      status.witness?.isChangeFinished === false ? (former ?? []) : [],
    );
    for (const object of this.#attempts.keys()) if (!objects.includes(object)) this.#attempts.delete(object);
    const committed = entryForNextNote(status);
    if (committed === undefined) return;
    const now = this.dependencies.clock.now();
    for (const object of objects) {
      const last = this.#attempts.get(object);
      const isUnchanged = last?.failure === undefined && last?.committed.index === committed.index;
      if (last === undefined || (!last.isRunning && now - last.at >= noteIntervalMs(status, isUnchanged)))
        this.#write(object, committed, false);
    }
  }

  /**
   * Writes the note that says that this member has stopped. Call it after Raft has stopped. Never rejects.
   */
  async writeLast(): Promise<void> {
    const { clock, status } = this.dependencies;
    if (this.#attempts.size === 0) return;
    const write = async (): Promise<void> => {
      await Promise.all(this.#writes); // an earlier note must not overtake this one
      for (const object of this.#attempts.keys()) this.#write(object, status().committed, true);
      await Promise.all(this.#writes);
    };
    await awaitNoteWrite(write(), clock);
  }

  #write(object: string, committed: EntryId, isStopped: boolean): void {
    const { stores, status, latencyMs, clock, wallClock, logger } = this.dependencies;
    const attempt = { at: clock.now(), committed, isRunning: true, failure: this.failureAt(object) };
    this.#attempts.set(object, attempt);
    const { memberId: member } = status();
    const note = {
      ...this.cluster,
      member,
      committed,
      isStopped,
      writtenAt: wallClock(),
      latencyMs: latencyMs(),
    };
    const { store: address } = splitObjectAddress(object);
    const written: Promise<void> = stores
      .useObject(object, (store, name, signal) => writeNote(store, name, note, signal))
      .then(
        () => {
          if (attempt.failure !== undefined) logger.info("the witness takes writes again", { address });
          attempt.failure = undefined;
        },
        (error: unknown) => {
          const why = messageOf(error);
          if (attempt.failure === undefined)
            logger.warn(
              "can't write to the witness, so the loss of half of the voters would stop the cluster",
              { address, why },
            );
          attempt.failure = `it can't write to the store: ${why}`;
        },
      )
      .finally(() => {
        attempt.isRunning = false;
        this.#writes.delete(written);
      });
    this.#writes.add(written);
  }
}
