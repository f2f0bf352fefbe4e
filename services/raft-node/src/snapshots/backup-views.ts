import type { ActorRef, Clock, Timer } from "@quorate/base";
import { firstEventRow, type Revision } from "@quorate/mvcc";
import { FULL_BACKUP_COLUMNS, INCREMENTAL_BACKUP_COLUMNS, withoutTokenKey } from "@quorate/state-machine";
import { encodeSnapshotGone } from "@quorate/wire";
import { answerFailed } from "../answers/answer-failure";
import type { AnswerFailedReport } from "../messages/applier-messages";
import type { AppliedState } from "../disk/applied-state";
import type { SnapshotReport } from "../messages/snapshot-messages";
import { SnapshotView } from "./snapshot-view";

export interface BackupViewsOptions {
  readonly chunkBytesMax: number;
  readonly windowChunks: number;
  /** Views that may be open at once. A request for another one is answered with "gone". */
  readonly viewsMax: number;
  /** A view that is not read for this many milliseconds is closed. */
  readonly idleMs: number;
}

export interface BackupViewsDependencies {
  readonly state: AppliedState;
  readonly reports: ActorRef<SnapshotReport | AnswerFailedReport>;
  readonly clock: Clock;
}

interface Held {
  readonly view: SnapshotView;
  timer: Timer;
}

/**
 * The views of the state that gateways and backup agents are reading. A new backup never closes the view of another
 * backup, because that backup would fail.
 */
export class BackupViews {
  readonly #held = new Map<number, Held>();

  constructor(
    private readonly options: BackupViewsOptions,
    private readonly dependencies: BackupViewsDependencies,
  ) {}

  /** Reports an encoded SnapshotChunk, or that there is none with this number. */
  read(id: number, transfer: number, sequence: number, since: number): void {
    const answer = (chunk = encodeSnapshotGone(transfer, sequence)): void =>
      this.dependencies.reports.tell({ kind: "backup-chunk", id, chunk });
    const held = this.#held.get(transfer) ?? (sequence === 0 ? this.#tryOpen(transfer, since) : undefined);
    if (held === undefined) return answer();
    held.timer.cancel();
    held.timer = this.#idleTimer(transfer);
    held.view.request(sequence, answer);
  }

  close(transfer: number): void {
    const held = this.#held.get(transfer);
    if (held === undefined) return;
    this.#held.delete(transfer);
    held.timer.cancel();
    held.view[Symbol.dispose]();
  }

  /** Called before a snapshot replaces the state. */
  closeAll(): void {
    for (const transfer of [...this.#held.keys()]) this.close(transfer);
  }

  #tryOpen(transfer: number, since: number): Held | undefined {
    try {
      return this.#open(transfer, since);
    } catch (error) {
      this.#failed(transfer, error);
      return undefined;
    }
  }

  #failed(transfer: number, error: unknown): void {
    answerFailed(this.dependencies.reports, "a chunk of a backup", error);
    this.close(transfer);
  }

  #open(transfer: number, since: number): Held | undefined {
    if (this.#held.size >= this.options.viewsMax) return undefined;
    const { store, stateMachine } = this.dependencies.state;
    const { position } = stateMachine;
    const options = { ...this.options, transfer, sentValue: withoutTokenKey };
    const view = new SnapshotView(
      since === 0
        ? { ...options, columns: FULL_BACKUP_COLUMNS }
        : {
            ...options,
            columns: INCREMENTAL_BACKUP_COLUMNS,
            from: { event: firstEventRow(store, (since + 1) as Revision) },
          },
      { store, position, failed: (error) => this.#failed(transfer, error) },
    );
    const held = { view, timer: this.#idleTimer(transfer) };
    this.#held.set(transfer, held);
    return held;
  }

  #idleTimer(transfer: number): Timer {
    return this.dependencies.clock.setTimer(this.options.idleMs, () => this.close(transfer));
  }
}
