import type { EventRecorder } from "../history/event-recorder";
import { versionOfLatest } from "../rows/latest-row";
import { OverlayView } from "../overlay/overlay-view";
import type { Event, Revision } from "../model/types";
import type { ValueLayout } from "../rows/value-layout";
import type { ReadView, WriteBatch } from "../model/view";

/** An event doesn't fit the store: it comes from other data, or events before it are missing. */
export class ReplayMismatchError extends Error {
  override readonly name = "ReplayMismatchError";
  readonly code = "replay-mismatch";
}

/**
 * Replays the events of another store, so that the columns `latest`, `history` and `event` get the same
 * contents here. An event holds everything except the version that it supersedes. That version must be in
 * this store, and each event is checked against it.
 *
 * Nothing is written before `flush`. Call `flush` only between two main revisions.
 */
export class ReplaySession {
  readonly #overlay: OverlayView;
  readonly #recorder: EventRecorder;
  #revision: Revision;
  /** Sub revision of the last change; -1 before the first. */
  #lastSubRevision = -1;

  /** Takes the store's current revision, and the layout that decides which values are stored inline. */
  constructor(
    { revision, layout }: { readonly revision: Revision; readonly layout: ValueLayout },
    { view, recorder }: { readonly view: ReadView; readonly recorder: EventRecorder },
  ) {
    this.#overlay = new OverlayView(view);
    this.#overlay.changes.layout = layout;
    this.#recorder = recorder;
    this.#revision = revision;
  }

  /** The revision of the last change. */
  get revision(): Revision {
    return this.#revision;
  }

  /** Loads the current rows of the keys that the next changes affect, with batched lookups. */
  prefetch(keys: readonly Uint8Array[]): void {
    this.#overlay.entries.prefetch(keys);
  }

  /**
   * Replays the next change. Its bytes are kept until `flush`.
   *
   * @throws {ReplayMismatchError} The change is not the next one.
   */
  replay(event: Event): void {
    const { main, sub, kv } = event;
    const followsLastChange =
      (main === this.#revision + 1 && sub === 0) ||
      (main === this.#revision && this.#lastSubRevision >= 0 && sub === this.#lastSubRevision + 1);
    if (!followsLastChange)
      throw new ReplayMismatchError(
        `change ${main}.${sub} doesn't follow revision ${this.#revision}: the changes between them are missing`,
      );
    const entry = this.#overlay.entries.getOrLoad(kv.key);
    const versionBefore = entry.row === undefined ? 0 : versionOfLatest(entry.row);
    const matchesStoredVersion =
      event.kind === "delete" ? entry.row !== undefined : kv.version === versionBefore + 1;
    if (event.kind === "delete") this.#overlay.changes.delete(entry, main);
    else this.#overlay.changes.put(entry, kv, sub);
    const { supersededRevision, historyBytes } = entry;
    if (!matchesStoredVersion || supersededRevision !== event.supersededRevision)
      throw new ReplayMismatchError(
        `change ${main}.${sub} doesn't fit the restored data: it belongs to another history`,
      );
    this.#recorder.append({ ...event, supersededRevision, historyBytes }, entry);
    this.#revision = main;
    this.#lastSubRevision = sub;
  }

  /**
   * Puts every change into `batch`. The session must not be used afterwards.
   *
   * @returns By how many bytes the store grows.
   */
  flush(batch: WriteBatch): number {
    return this.#overlay.flush(batch) + this.#recorder.flush(batch);
  }
}
