import type { ActorRef, Clock, Timer } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { SNAPSHOT_COLUMNS } from "@quorate/state-machine";
import { encodeSnapshotGone } from "@quorate/wire";
import { answerFailed } from "../answers/answer-failure";
import type { AnswerFailedReport } from "../messages/applier-messages";
import type { AppliedState } from "../disk/applied-state";
import type { SnapshotReport } from "../messages/snapshot-messages";
import { SnapshotView } from "./snapshot-view";

export interface SnapshotViewsOptions {
  readonly chunkBytesMax: number;
  readonly windowChunks: number;
  /** Views that may be open at once. A further receiver must wait until another one has ended or stopped reading. */
  readonly viewsMax: number;
  /** A view that is not read for this many milliseconds is closed. */
  readonly idleMs: number;
}

export interface SnapshotViewsDependencies {
  readonly state: AppliedState;
  readonly reports: ActorRef<SnapshotReport | AnswerFailedReport>;
  readonly clock: Clock;
}

interface Held {
  readonly transfer: number;
  readonly view: SnapshotView;
  timer: Timer;
}

/** The views of the state that other members are reading, one for each member. */
export class SnapshotViews {
  readonly #held = new Map<MemberId, Held>();

  constructor(
    private readonly options: SnapshotViewsOptions,
    private readonly dependencies: SnapshotViewsDependencies,
  ) {}

  open(to: MemberId, transfer: number): void {
    this.#drop(to);
    // Closing another view instead could keep many receivers from ever finishing.
    if (this.#held.size >= this.options.viewsMax)
      return this.dependencies.reports.tell({ kind: "snapshot-closed", to, transfer });
    try {
      this.#open(to, transfer);
    } catch (error) {
      answerFailed(this.dependencies.reports, "a snapshot", error);
      this.dependencies.reports.tell({ kind: "snapshot-closed", to, transfer });
    }
  }

  #open(to: MemberId, transfer: number): void {
    const { store, stateMachine } = this.dependencies.state;
    const { position, membership } = stateMachine;
    const failed = (error: unknown): void => {
      answerFailed(this.dependencies.reports, "a chunk of a snapshot", error);
      this.#giveUp(to);
    };
    const view = new SnapshotView(
      { ...this.options, transfer, columns: SNAPSHOT_COLUMNS },
      { store, position, failed },
    );
    this.#held.set(to, { transfer, view, timer: this.#idleTimer(to) });
    this.dependencies.reports.tell({ kind: "snapshot-opened", to, transfer, position, membership });
  }

  close(to: MemberId, transfer: number): void {
    if (this.#held.get(to)?.transfer === transfer) this.#drop(to);
  }

  /** Called before a snapshot replaces the state. */
  closeAll(): void {
    for (const to of [...this.#held.keys()]) this.#giveUp(to);
  }

  /** Reports an encoded SnapshotChunk, or that there is none with this number. */
  read(id: number, to: MemberId, transfer: number, sequence: number): void {
    const held = this.#held.get(to);
    const answer = (chunk: Uint8Array | undefined): void =>
      this.dependencies.reports.tell({ kind: "snapshot-chunk", id, chunk });
    if (held?.transfer !== transfer) return answer(encodeSnapshotGone(transfer, sequence));
    held.timer.cancel();
    held.timer = this.#idleTimer(to);
    held.view.request(sequence, (chunk) => {
      if (chunk !== undefined || sequence > 0) return answer(chunk);
      // The receiver has begun again after a failure. A view can't go back, so Raft must offer a new one.
      this.#giveUp(to);
      answer(encodeSnapshotGone(transfer, sequence));
    });
  }

  #idleTimer(to: MemberId): Timer {
    return this.dependencies.clock.setTimer(this.options.idleMs, () => this.#giveUp(to));
  }

  #giveUp(to: MemberId): void {
    const transfer = this.#drop(to);
    if (transfer !== undefined) this.dependencies.reports.tell({ kind: "snapshot-closed", to, transfer });
  }

  #drop(to: MemberId): number | undefined {
    const held = this.#held.get(to);
    if (held === undefined) return undefined;
    this.#held.delete(to);
    held.timer.cancel();
    held.view[Symbol.dispose]();
    return held.transfer;
  }
}
