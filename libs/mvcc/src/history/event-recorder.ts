import { ScratchMemory } from "@quorate/base";
import { ByteWriter } from "../rows/byte-writer";
import {
  encodeDelete,
  encodeEvent,
  eventRowKey,
  EVENT_ROW_HEADER_BYTES_MAX,
  eventRowHeaderBytes,
  writeEventRowHeader,
} from "../rows/event-row";
import type { Event, Revision, ValueLocation } from "../model/types";
import type { RepeatedChangeTracker } from "./repeated-change-tracker";

/** The encoding buffer is reused for the next batch only if it is at most this large. */
const RETAINED_BUFFER_BYTES_MAX = 4 << 20;
/** Space that is reserved before the first event, for the header of its row. */
const HEADER_PADDING = new Uint8Array(EVENT_ROW_HEADER_BYTES_MAX);

/**
 * The size at which a member begins a new event row. Readers always decode whole rows, so a row must not
 * become too large.
 */
export const EVENT_ROW_BYTES = 64 * 1024;

interface EventRowStart {
  /** The position of the row's first event in the encoding buffer. */
  readonly offset: number;
  readonly main: Revision;
  readonly sub: number;
  /** True if the row has a single event, whose large value a row of `latest` or `history` refers to. */
  holdsValue: boolean;
  /**
   * Where the value that the row's first event superseded is stored, if the row's header is to record that.
   */
  readonly supersededValue: ValueLocation | undefined;
}

export interface EventRecorderOptions {
  /** An event that would make the row larger than this begins a new row. A larger event gets its own row. */
  readonly rowBytesMax: number;
}

/** How a change of a key affects the event rows that store large values. */
export interface ValueChange {
  /** True if the event has a large value, to which the key's new row refers in place of a copy. */
  readonly holdsValue: boolean;
  /**
   * Set if this change replaces a large value that was put earlier in the same main revision: the
   * sub-revision of that earlier put. Nothing refers to its value any more.
   */
  readonly droppedSub: number | undefined;
  /**
   * Where the value of the superseded version is stored. Set only if the new event's row should record this
   * location.
   */
  readonly supersededValue: ValueLocation | undefined;
}

const NO_VALUE_CHANGE: ValueChange = { holdsValue: false, droppedSub: undefined, supersededValue: undefined };

/** Encodes the events of one apply batch and writes them as one row, or several if they are large. */
export class EventRecorder {
  readonly #rowBytesMax: number;
  readonly #writer = new ByteWriter();
  readonly #rowKeyScratch = new ScratchMemory();
  #rowStarts: EventRowStart[] = [];
  #lastMainRevision = 0;
  #lastSubRevision = 0;

  constructor(
    options: EventRecorderOptions,
    /** The tracker of revisions that change a key twice. The recorder passes each event to it. */
    private readonly repeatedChanges?: RepeatedChangeTracker,
  ) {
    this.#rowBytesMax = options.rowBytesMax;
    this.#reset();
  }

  /** The number of bytes encoded so far. It can be passed to `encoded` as a position. */
  get length(): number {
    return this.#writer.length - EVENT_ROW_HEADER_BYTES_MAX;
  }

  append(event: Event, valueChange = NO_VALUE_CHANGE): void {
    const eventOffset = this.#writer.length;
    encodeEvent(this.#writer, event);
    this.#assignToRow(eventOffset, event, valueChange);
    this.dropValue(event.main, valueChange.droppedSub);
    this.repeatedChanges?.record(event, event.kind === "put" ? event.kv : undefined);
  }

  /** Appends a delete event like `append`, but needs no objects for the event and its key-value. */
  appendDelete(key: Uint8Array, event: Omit<Event, "kind" | "kv">): void {
    const eventOffset = this.#writer.length;
    encodeDelete(this.#writer, key, event);
    this.#assignToRow(eventOffset, event, NO_VALUE_CHANGE);
    this.repeatedChanges?.record(event, undefined);
  }

  /**
   * Marks the event row of the put at (`main`, `droppedSub`) as holding no referenced large value. The key
   * changed again within the same revision, so the version of that put was never visible.
   */
  dropValue(main: Revision, droppedSub: number | undefined): void {
    if (droppedSub === undefined) return;
    const row = this.#rowStarts.findLast(
      (candidate) => candidate.main === main && candidate.sub === droppedSub,
    );
    if (row !== undefined) row.holdsValue = false;
  }

  #assignToRow(
    eventOffset: number,
    { main, sub }: Pick<Event, "main" | "sub">,
    { holdsValue, supersededValue }: ValueChange,
  ): void {
    const row = this.#rowStarts.at(-1);
    const isRowFull =
      row !== undefined && this.#writer.length - row.offset > this.#rowBytesMax && eventOffset > row.offset;
    const startsNewRow =
      row === undefined || isRowFull || holdsValue || row.holdsValue || !this.#followsLastEvent(main, sub);
    if (startsNewRow) this.#rowStarts.push({ offset: eventOffset, main, sub, holdsValue, supersededValue });
    this.#lastMainRevision = main;
    this.#lastSubRevision = sub;
  }

  /**
   * Returns whether an event directly follows the previous event. Only then may the two share a row, because
   * a row stores only the revision of its first event.
   */
  #followsLastEvent(main: Revision, sub: number): boolean {
    return main === this.#lastMainRevision
      ? sub === this.#lastSubRevision + 1
      : main === this.#lastMainRevision + 1 && sub === 0;
  }

  /**
   * The encoded events from position `from` on. The bytes don't depend on how events are divided into rows.
   */
  encoded(from: number): Uint8Array {
    return this.#writer.view(EVENT_ROW_HEADER_BYTES_MAX + from, this.#writer.length);
  }

  /**
   * Puts the event rows into `batch`, which must copy them at once, and resets the recorder.
   *
   * @returns The total size of the rows' keys and values.
   */
  flush(batch: { put(column: "event", key: Uint8Array, value: Uint8Array): void }): number {
    const rows = this.#rowStarts;
    let writtenBytes = 0;
    for (let index = 0; index < rows.length; index += 1) {
      const { offset, main, sub, holdsValue, supersededValue } = rows[index]!;
      const key = eventRowKey(main, sub, this.#rowKeyScratch);
      const supersededValueLocation = holdsValue ? supersededValue : undefined;
      // The header overwrites the end of the previous row, which the batch has already copied. This saves a
      // copy of each value.
      const value = this.#writer.view(
        offset - eventRowHeaderBytes(supersededValueLocation),
        rows[index + 1]?.offset ?? this.#writer.length,
      );
      writeEventRowHeader(value, holdsValue, supersededValueLocation);
      batch.put("event", key, value);
      writtenBytes += key.length + value.length;
    }
    this.#reset();
    return writtenBytes;
  }

  #reset(): void {
    this.#rowStarts = [];
    this.#writer.reset(RETAINED_BUFFER_BYTES_MAX);
    this.#writer.raw(HEADER_PADDING);
  }
}
