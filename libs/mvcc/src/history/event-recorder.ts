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

const RETAINED_BUFFER_BYTES_MAX = 4 << 20;
/** Space that is reserved before the first event, for the header of its row. */
const HEADER_PADDING = new Uint8Array(EVENT_ROW_HEADER_BYTES_MAX);

/**
 * The size at which members begin a new event row. Readers always decode whole rows, so these must not become
 * too large.
 */
export const EVENT_ROW_BYTES = 64 * 1024;

interface RowStart {
  readonly offset: number;
  readonly main: Revision;
  readonly sub: number;
  /** The row has one event, and a version refers to its value. */
  holdsValue: boolean;
  readonly supersededValue: ValueLocation | undefined;
}

export interface EventRecorderOptions {
  /** An event that would make the row larger than this begins a new row. A larger event gets its own row. */
  readonly rowBytesMax: number;
}

/** How a change affects the event rows that hold values. */
export interface ValueChange {
  /** The new version refers to the value of this event. */
  readonly holdsValue: boolean;
  /**
   * The sub revision of an earlier event of the same main revision, if no version refers to its value any
   * more.
   */
  readonly droppedSub: number | undefined;
  /** The location of the superseded value, if the row with the new value is to record it. */
  readonly supersededValue: ValueLocation | undefined;
}

const NO_VALUE: ValueChange = { holdsValue: false, droppedSub: undefined, supersededValue: undefined };

/** Encodes the events of one apply batch and writes them as one row, or several if they are large. */
export class EventRecorder {
  readonly #rowBytesMax: number;
  readonly #writer = new ByteWriter();
  readonly #keys = new ScratchMemory();
  #rows: RowStart[] = [];
  #main = 0;
  #sub = 0;

  constructor(
    options: EventRecorderOptions,
    /** Is notified of each event. */
    private readonly repeatedChanges?: RepeatedChangeTracker,
  ) {
    this.#rowBytesMax = options.rowBytesMax;
    this.#reset();
  }

  /** The number of bytes encoded so far. It can be passed to `encoded` as a position. */
  get length(): number {
    return this.#writer.length - EVENT_ROW_HEADER_BYTES_MAX;
  }

  append(event: Event, value = NO_VALUE): void {
    const start = this.#writer.length;
    encodeEvent(this.#writer, event);
    this.#assignToRow(start, event, value);
    this.dropValue(event.main, value.droppedSub);
    this.repeatedChanges?.record(event, event.kind === "put" ? event.kv : undefined);
  }

  /** The same as `append` with a delete, without an object for the event and its key-value. */
  appendDelete(key: Uint8Array, event: Omit<Event, "kind" | "kv">): void {
    const start = this.#writer.length;
    encodeDelete(this.#writer, key, event);
    this.#assignToRow(start, event, NO_VALUE);
    this.repeatedChanges?.record(event, undefined);
  }

  /**
   * Makes the row of `droppedSub` an ordinary one, because its version ended within `main` and was never
   * visible.
   */
  dropValue(main: Revision, droppedSub: number | undefined): void {
    if (droppedSub === undefined) return;
    const row = this.#rows.findLast((candidate) => candidate.main === main && candidate.sub === droppedSub);
    if (row !== undefined) row.holdsValue = false;
  }

  #assignToRow(
    start: number,
    { main, sub }: Pick<Event, "main" | "sub">,
    { holdsValue, supersededValue }: ValueChange,
  ): void {
    const row = this.#rows.at(-1);
    const isFull =
      row !== undefined && this.#writer.length - row.offset > this.#rowBytesMax && start > row.offset;
    const startsNewRow =
      row === undefined || isFull || holdsValue || row.holdsValue || !this.#isNext(main, sub);
    if (startsNewRow) this.#rows.push({ offset: start, main, sub, holdsValue, supersededValue });
    this.#main = main;
    this.#sub = sub;
  }

  /**
   * Whether an event directly follows the last one. Only then may it go into the same row, because a row
   * stores only the revision of its first event.
   */
  #isNext(main: Revision, sub: number): boolean {
    return main === this.#main ? sub === this.#sub + 1 : main === this.#main + 1 && sub === 0;
  }

  /**
   * The encoded events from position `from` on. The bytes don't depend on how events are divided into rows.
   */
  encoded(from: number): Uint8Array {
    return this.#writer.view(EVENT_ROW_HEADER_BYTES_MAX + from, this.#writer.length);
  }

  /**
   * Puts the rows into `batch`, which must copy them at once, and starts again.
   *
   * @returns The bytes of the rows, keys and values.
   */
  flush(batch: { put(column: "event", key: Uint8Array, value: Uint8Array): void }): number {
    const rows = this.#rows;
    let bytes = 0;
    for (let index = 0; index < rows.length; index += 1) {
      const { offset, main, sub, holdsValue, supersededValue } = rows[index]!;
      const key = eventRowKey(main, sub, this.#keys);
      const link = holdsValue ? supersededValue : undefined;
      // The header overwrites the end of the previous row, which the batch has already copied. This saves a
      // copy of each value.
      const value = this.#writer.view(
        offset - eventRowHeaderBytes(link),
        rows[index + 1]?.offset ?? this.#writer.length,
      );
      writeEventRowHeader(value, holdsValue, link);
      batch.put("event", key, value);
      bytes += key.length + value.length;
    }
    this.#reset();
    return bytes;
  }

  #reset(): void {
    this.#rows = [];
    this.#writer.reset(RETAINED_BUFFER_BYTES_MAX);
    this.#writer.raw(HEADER_PADDING);
  }
}
