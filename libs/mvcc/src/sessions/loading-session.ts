import { compareBytes, copyBytes } from "@quorate/base";
import { ByteWriter } from "../rows/byte-writer";
import type { CompactionProgress } from "../history/compaction";
import { EventRecorder, EVENT_ROW_BYTES } from "../history/event-recorder";
import { decodeEventRow, encodeEvent, eventRow } from "../rows/event-row";
import { OverlayView } from "../overlay/overlay-view";
import { decodeLatestVersion, withValue } from "../rows/stored-version";
import { UnreadValue } from "../model/unread-value";
import type { Event, KeyValue, Revision } from "../model/types";
import type { ValueLayout } from "../rows/value-layout";
import type { ReadView, WriteBatch } from "../model/view";

/** A put or delete from an etcd database. For a delete, only the key of `kv` is used. */
export type LoadedChange = Pick<Event, "kind" | "main" | "sub" | "kv">;

/**
 * Loads the history of an etcd store. The history may be spread over several sessions. Unlike
 * `ReplaySession`, this class accepts a compacted history, in which revisions are missing and a key may begin
 * with a version above 1.
 *
 * The write batch is complete only after `flush`. Call `flush` only between two main revisions.
 */
export class LoadingSession {
  readonly #overlay: OverlayView;
  readonly #recorder = new EventRecorder({ rowBytesMax: EVENT_ROW_BYTES });
  readonly #compactRevision: Revision;
  readonly #batch: WriteBatch;

  /** @param options The compact revision of the store, and where values are stored. */
  constructor(
    options: { readonly compactRevision: Revision; readonly layout: ValueLayout },
    { view, batch }: { readonly view: ReadView; readonly batch: WriteBatch },
  ) {
    this.#overlay = new OverlayView(view);
    this.#overlay.changes.layout = options.layout;
    this.#compactRevision = options.compactRevision;
    this.#batch = batch;
  }

  /** Loads the current rows of the keys that the next changes affect, with batched lookups. */
  prefetch(keys: readonly Uint8Array[]): void {
    this.#overlay.entries.prefetch(keys);
  }

  /**
   * Loads the next change in revision order. Its bytes are retained until `flush`.
   *
   * @returns The version that the change supersedes.
   */
  load(change: LoadedChange): KeyValue | undefined {
    const { kind, main, sub, kv } = change;
    const entry = this.#overlay.entries.getOrLoad(kv.key);
    const supersededKv = entry.row && withValue(this.#overlay, decodeLatestVersion(entry.key, entry.row));
    if (kind === "delete") this.#overlay.changes.delete(entry, main);
    else this.#overlay.changes.put(entry, kv, sub);
    const { supersededRevision, historyBytes } = entry;
    // Below the compact revision, an event is recorded only if it holds a large value, or if compaction needs
    // it to find and delete the version that it superseded.
    if (main < this.#compactRevision && supersededRevision === 0 && !entry.holdsValue)
      this.#recorder.dropValue(main, entry.droppedSub);
    else this.#recorder.append({ ...change, supersededRevision, historyBytes }, entry);
    return supersededKv;
  }

  /**
   * Writes the remaining changes into the write batch. The session must not be used afterwards.
   *
   * @returns By how many bytes the store grows.
   */
  flush(): number {
    return this.#recorder.flush(this.#batch) + this.#overlay.flush(this.#batch);
  }
}

/**
 * Deletes a key without recording a delete event. This is needed while copying from etcd, if etcd deletes a
 * key that was already copied, and then compacts its history before the delete was copied. The event is then
 * lost, but the key must still go: it exists at no revision from that compaction on.
 *
 * @param compaction The progress of this store's compaction.
 * @returns The deleted key-value pair and the freed bytes; `undefined` if the key doesn't exist.
 */
export function deleteWithoutEvent(
  { view, batch }: { readonly view: ReadView; readonly batch: WriteBatch },
  key: Uint8Array,
  compaction: CompactionProgress,
): { readonly kv: KeyValue; readonly freedBytes: number } | undefined {
  const storedRow = view.get("latest", key);
  if (storedRow === undefined) return undefined;
  const row = copyBytes(storedRow);
  const version = decodeLatestVersion(key, row);
  const kv = withValue(view, version);
  let freedBytes = key.length + row.length;
  batch.del("latest", key);
  if (!(version.value instanceof UnreadValue)) return { kv, freedBytes };
  const { column, rowKey } = version.value;
  const valueRow = view.get(column, rowKey)!;
  // Compaction may still need this event to find and delete the version that it superseded. So the row is
  // rewritten as a plain event row, which compaction deletes later.
  if (column === "event" && compareBytes(rowKey, compaction.row) >= 0) {
    const writer = new ByteWriter();
    encodeEvent(writer, decodeEventRow(rowKey, valueRow)[0]!);
    const plainRow = eventRow(writer.view(0, writer.length));
    batch.put(column, rowKey, plainRow);
    freedBytes += valueRow.length - plainRow.length;
  } else {
    batch.del(column, rowKey);
    freedBytes += rowKey.length + valueRow.length;
  }
  return { kv, freedBytes };
}
