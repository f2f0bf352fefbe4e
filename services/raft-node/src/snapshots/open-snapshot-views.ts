import type { ActorRef, Clock, Timer } from "@quorate/base";
import { reportResponseFailure } from "../responses/response-failure";
import type { BackgroundPace } from "../disk/background-pace";
import type { AppliedState } from "../disk/applied-state";
import type { ResponseFailedReport } from "../messages/applier-messages";
import type { ChunkReaderOptions } from "./chunk-reader";
import { SnapshotView } from "./snapshot-view";

export interface ChunkOptions {
  /** Bytes of keys and values in a chunk. */
  readonly chunkBytesMax: number;
  readonly windowChunks: number;
  /** The windows of all views share these bytes. Default: each view has chunks of `chunkBytesMax`. */
  readonly transferBytes?: number;
}

interface OpenView {
  readonly transfer: number;
  readonly view: SnapshotView;
  timer: Timer;
}

/** The most views that may be open at once. Each keeps old data on disk, and chunks in memory. */
const VIEWS_MAX = 2;
/** A view that is not read for this long is closed. Receivers give up sooner. */
const IDLE_TIMEOUT_MS = 30_000;

/**
 * The views of the state that are being read, one for each reader. A further reader must wait until one has
 * ended. Closing another view instead would make a backup fail, and could keep many members from ever
 * finishing their snapshots.
 */
export class OpenSnapshotViews<Reader> {
  readonly #views = new Map<Reader, OpenView>();

  /** @param onAborted Called when a view ends that its reader has not closed. */
  constructor(
    private readonly options: ChunkOptions & { readonly purpose: "snapshot" | "backup" },
    private readonly dependencies: {
      readonly state: AppliedState;
      readonly reports: ActorRef<ResponseFailedReport>;
      readonly clock: Clock;
      readonly background?: BackgroundPace;
      /** Returns a view's current share of the memory for chunks. See {@link SnapshotView}. */
      readonly chunkBytes?: () => number;
    },
    private readonly onAborted?: (reader: Reader, transfer: number) => void,
  ) {}

  get size(): number {
    return this.#views.size;
  }

  /**
   * Opens a view, which replaces the reader's last one.
   *
   * @param rows Returns which rows the view shows. It may read the state.
   * @returns False if there are too many views, or the state can't be read.
   */
  open(reader: Reader, transfer: number, rows: () => Omit<ChunkReaderOptions, "chunkBytesMax">): boolean {
    this.#drop(reader);
    if (this.#views.size >= VIEWS_MAX) return false;
    const { state, reports, background, chunkBytes } = this.dependencies;
    const { purpose } = this.options;
    const failed = (error: unknown): void => {
      reportResponseFailure(reports, `a chunk of a ${purpose}`, error);
      this.abort(reader);
    };
    try {
      const view = new SnapshotView(
        { ...this.options, ...rows(), transfer },
        { store: state.store, position: state.stateMachine.position, failed, background, chunkBytes },
      );
      this.#views.set(reader, { transfer, view, timer: this.#idleTimer(reader) });
      return true;
    } catch (error) {
      reportResponseFailure(reports, `a ${purpose}`, error);
      return false;
    }
  }

  /** Returns the view of this transfer, and keeps it open for longer. `undefined`: there is none. */
  use(reader: Reader, transfer: number): SnapshotView | undefined {
    const open = this.#views.get(reader);
    if (open?.transfer !== transfer) return undefined;
    open.timer.cancel();
    open.timer = this.#idleTimer(reader);
    return open.view;
  }

  close(reader: Reader, transfer: number): void {
    if (this.#views.get(reader)?.transfer === transfer) this.#drop(reader);
  }

  abort(reader: Reader): void {
    const transfer = this.#drop(reader);
    if (transfer !== undefined) this.onAborted?.(reader, transfer);
  }

  /** Called before a snapshot replaces the state. */
  abortAll(): void {
    for (const reader of [...this.#views.keys()]) this.abort(reader);
  }

  #idleTimer(reader: Reader): Timer {
    return this.dependencies.clock.setTimer(IDLE_TIMEOUT_MS, () => this.abort(reader));
  }

  #drop(reader: Reader): number | undefined {
    const open = this.#views.get(reader);
    if (open === undefined) return undefined;
    this.#views.delete(reader);
    open.timer.cancel();
    open.view[Symbol.dispose]();
    return open.transfer;
  }
}
