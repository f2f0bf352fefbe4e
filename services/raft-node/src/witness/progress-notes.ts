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
  /** Returns this member's current latency to the witness store. */
  readonly latencyMs: () => number;
  readonly clock: Clock;
  readonly wallClock: () => number;
  readonly logger: Logger;
}

interface NoteWriteAttempt {
  readonly at: number;
  /** The committed entry that the note records. */
  readonly committed: EntryId;
  isRunning: boolean;
  failure: string | undefined;
}

/**
 * How long a stopping or restarted member waits for the write of its progress note. The limit is needed
 * because writes to the witness store may hang.
 */
const NOTE_WRITE_TIMEOUT_MS = 2000;

/** Resolves when the write of a progress note has ended, with or without success, or has taken too long. */
export function awaitNoteWrite(noteWrite: Promise<void>, clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(NOTE_WRITE_TIMEOUT_MS, resolve);
    const onWriteSettled = (): void => {
      timer.cancel();
      resolve();
    };
    noteWrite.then(onWriteSettled, onWriteSettled);
  });
}

/**
 * Writes this voter's progress notes to the witness store. A progress note records the voter's last committed
 * entry, so that a voter with older data can't claim the witness. See `notes.ts` in libs/witness.
 */
export class ProgressNotes {
  /** The last attempt to write a progress note, for each witness object. */
  readonly #attempts = new Map<string, NoteWriteAttempt>();
  readonly #writesInFlight = new Set<Promise<void>>();

  constructor(
    private readonly cluster: ClusterIdentity,
    private readonly dependencies: ProgressNotesDependencies,
  ) {}

  /** Returns why the last progress note for this witness object could not be written, if it failed. */
  failureAt(witnessKey: string): string | undefined {
    return this.#attempts.get(witnessKey)?.failure;
  }

  /**
   * Writes the progress notes that are due.
   *
   * @param formerWitnessKey The address of the witness object that the voters have most recently stopped
   *   using.
   */
  tick(formerWitnessKey: string | undefined): void {
    const status = this.dependencies.status();
    // The former witness object is deleted only when the change is finished. Until then it needs progress
    // notes too, because a member that starts from an old disk image would read them there.
    const witnessKeys = Object.values(pickWitnessKeys(status.configuration)).concat(
      status.witness?.isChangeFinished === false ? (formerWitnessKey ?? []) : [],
    );
    for (const witnessKey of this.#attempts.keys())
      if (!witnessKeys.includes(witnessKey)) this.#attempts.delete(witnessKey);
    const committedEntry = entryForNextNote(status);
    if (committedEntry === undefined) return;
    const now = this.dependencies.clock.now();
    for (const witnessKey of witnessKeys) {
      const lastAttempt = this.#attempts.get(witnessKey);
      const isUnchanged =
        lastAttempt?.failure === undefined && lastAttempt?.committed.index === committedEntry.index;
      if (
        lastAttempt === undefined ||
        (!lastAttempt.isRunning && now - lastAttempt.at >= noteIntervalMs(status, isUnchanged))
      )
        this.#write(witnessKey, committedEntry, false);
    }
  }

  /**
   * Writes a final progress note, which records that this member has stopped. Call it after Raft has stopped.
   * Never rejects.
   */
  async writeLast(): Promise<void> {
    const { clock, status } = this.dependencies;
    if (this.#attempts.size === 0) return;
    const writeFinalNotes = async (): Promise<void> => {
      await Promise.all(this.#writesInFlight); // an earlier note must not overtake this one
      for (const witnessKey of this.#attempts.keys()) this.#write(witnessKey, status().committed, true);
      await Promise.all(this.#writesInFlight);
    };
    await awaitNoteWrite(writeFinalNotes(), clock);
  }

  #write(witnessKey: string, committed: EntryId, isStopped: boolean): void {
    const { stores, status, latencyMs, clock, wallClock, logger } = this.dependencies;
    const attempt = { at: clock.now(), committed, isRunning: true, failure: this.failureAt(witnessKey) };
    this.#attempts.set(witnessKey, attempt);
    const { memberId: member } = status();
    const progressNote = {
      ...this.cluster,
      member,
      committed,
      isStopped,
      writtenAt: wallClock(),
      latencyMs: latencyMs(),
    };
    const { store: address } = splitObjectAddress(witnessKey);
    const writePromise: Promise<void> = stores
      .useObject(witnessKey, (store, name, signal) => writeNote(store, name, progressNote, signal))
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
        this.#writesInFlight.delete(writePromise);
      });
    this.#writesInFlight.add(writePromise);
  }
}
