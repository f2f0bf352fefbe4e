import type { BackupKind } from "@quorate/backup";
import { sizeText, aggregatedEventId, type EventRecord } from "@quorate/inspection";

export interface MadeBackup {
  readonly id: string;
  readonly kind: BackupKind;
  readonly revision: number;
  readonly bytes: number;
}

/** Creates the events with which one process reports its backups in the cluster's timeline (event log). */
export class BackupEvents {
  /** The id of the timeline event that counts the failures of the current period, and the count so far. */
  #currentFailureAggregate = { id: "", count: 0 };

  /**
   * @param processId The key under which this process counts its failures in an aggregated event. Each
   *   process needs a different key.
   */
  constructor(
    private readonly processId: string,
    private readonly location: string,
    private readonly wallClock: () => number,
  ) {}

  madeEvent({ id, kind, revision, bytes }: MadeBackup): EventRecord {
    const text = `${kind} backup ${id} of revision ${revision} was made in ${this.location} (${sizeText(bytes)})`;
    return { id: `backup/${id}`, time: this.wallClock(), kind: "backup", text };
  }

  /**
   * Returns the timeline event for a failed backup. Failed backups are retried often, so all failures in one
   * period are aggregated into one event with a count.
   */
  failedEvent(text: string): EventRecord {
    const time = this.wallClock();
    const id = aggregatedEventId("backup-failed", time);
    this.#currentFailureAggregate = {
      id,
      count: id === this.#currentFailureAggregate.id ? this.#currentFailureAggregate.count + 1 : 1,
    };
    return {
      id,
      time,
      until: time,
      kind: "backup-failed",
      text,
      counts: { [this.processId]: this.#currentFailureAggregate.count },
    };
  }
}
