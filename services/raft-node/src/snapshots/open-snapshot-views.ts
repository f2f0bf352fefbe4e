import type { ActorRef, Clock, Timer } from "@quorate/base";
import { reportResponseFailure } from "../responses/response-failure";
import type { BackgroundPace } from "../disk/background-pace";
import type { AppliedState } from "../disk/applied-state";
import type { ResponseFailedReport } from "../messages/applier-messages";
import type { ChunkReaderOptions } from "./chunk-reader";
import { SnapshotView } from "./snapshot-view";

export interface ChunkOptions {
  /** The maximum bytes of keys and values in one chunk. */
  readonly chunkBytesMax: number;
  /** The flow-control window: how many chunks of one transfer may be in flight. */
  readonly windowChunks: number;
  /**
   * The memory budget for the chunks in flight, shared by all open snapshot views. Default: no shared limit,
   * and each chunk may have `chunkBytesMax`.
   */
  readonly transferBytes?: number;
}

interface OpenView {
  /** The id of the snapshot or backup transfer that reads this view. */
  readonly transfer: number;
  readonly view: SnapshotView;
  /** Closes the view if nobody reads it for `IDLE_TIMEOUT_MS`. */
  timer: Timer;
}

/** The maximum number of open snapshot views. Each view keeps old data on disk, and chunks in memory. */
const OPEN_VIEWS_MAX = 2;
/** A view that is not read for this long is closed. Receivers give up sooner. */
const IDLE_TIMEOUT_MS = 30_000;

/**
 * Manages the open point-in-time views of the state, one for each reader of a snapshot or backup. When the
 * limit is reached, a new reader must wait. Evicting an open view instead would make a backup fail, and could
 * keep many members from ever finishing their snapshots.
 */
export class OpenSnapshotViews<Reader> {
  readonly #views = new Map<Reader, OpenView>();

  /**
   * @param onAborted Called when a view is closed without its reader's request, for example after the idle
   *   timeout.
   */
  constructor(
    private readonly options: ChunkOptions & { readonly purpose: "snapshot" | "backup" },
    private readonly dependencies: {
      readonly state: AppliedState;
      readonly reports: ActorRef<ResponseFailedReport>;
      readonly clock: Clock;
      /** Slows the production of chunks while the member is busy with clients. */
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
   * Opens a view for a reader, and closes that reader's previous view.
   *
   * @param selectRows Returns which rows the view shows. It may read the state.
   * @returns False if there are too many views, or the state can't be read.
   */
  open(
    reader: Reader,
    transferId: number,
    selectRows: () => Omit<ChunkReaderOptions, "chunkBytesMax">,
  ): boolean {
    this.#closeView(reader);
    if (this.#views.size >= OPEN_VIEWS_MAX) return false;
    const { state, reports, background, chunkBytes } = this.dependencies;
    const { purpose } = this.options;
    const onReadError = (error: unknown): void => {
      reportResponseFailure(reports, `a chunk of a ${purpose}`, error);
      this.abort(reader);
    };
    try {
      const view = new SnapshotView(
        { ...this.options, ...selectRows(), transfer: transferId },
        {
          store: state.store,
          position: state.stateMachine.position,
          failed: onReadError,
          background,
          chunkBytes,
        },
      );
      this.#views.set(reader, { transfer: transferId, view, timer: this.#startIdleTimer(reader) });
      return true;
    } catch (error) {
      reportResponseFailure(reports, `a ${purpose}`, error);
      return false;
    }
  }

  /**
   * Returns the reader's view for this transfer, and resets the view's idle timer. Returns `undefined` if
   * there is no such view.
   */
  use(reader: Reader, transferId: number): SnapshotView | undefined {
    const openView = this.#views.get(reader);
    if (openView?.transfer !== transferId) return undefined;
    openView.timer.cancel();
    openView.timer = this.#startIdleTimer(reader);
    return openView.view;
  }

  close(reader: Reader, transferId: number): void {
    if (this.#views.get(reader)?.transfer === transferId) this.#closeView(reader);
  }

  abort(reader: Reader): void {
    const transferId = this.#closeView(reader);
    if (transferId !== undefined) this.onAborted?.(reader, transferId);
  }

  /** Called before a snapshot replaces the state. */
  abortAll(): void {
    for (const reader of [...this.#views.keys()]) this.abort(reader);
  }

  #startIdleTimer(reader: Reader): Timer {
    return this.dependencies.clock.setTimer(IDLE_TIMEOUT_MS, () => this.abort(reader));
  }

  #closeView(reader: Reader): number | undefined {
    const openView = this.#views.get(reader);
    if (openView === undefined) return undefined;
    this.#views.delete(reader);
    openView.timer.cancel();
    openView.view[Symbol.dispose]();
    return openView.transfer;
  }
}
