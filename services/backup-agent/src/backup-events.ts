import type { BackupKind } from "@quorate/backup";
import { sizeText, aggregatedEventId, type EventRecord } from "@quorate/inspection";

export interface MadeBackup {
  readonly id: string;
  readonly kind: BackupKind;
  readonly revision: number;
  readonly bytes: number;
}

/** Describes the backups of one process for the cluster's timeline. */
export class BackupEvents {
  #failures = { id: "", count: 0 };

  /**
   * @param processId The key under which this process counts its failures. It must differ between processes.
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

  /** A failed backup is soon tried again, so failures are summed up. */
  failedEvent(text: string): EventRecord {
    const time = this.wallClock();
    const id = aggregatedEventId("backup-failed", time);
    this.#failures = { id, count: id === this.#failures.id ? this.#failures.count + 1 : 1 };
    return {
      id,
      time,
      until: time,
      kind: "backup-failed",
      text,
      counts: { [this.processId]: this.#failures.count },
    };
  }
}
