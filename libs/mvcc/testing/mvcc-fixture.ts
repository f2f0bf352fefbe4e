import { decodeUtf8 } from "@quorate/base";
import { MemoryKeyValueStore } from "@quorate/storage";
import { EventRecorder } from "../src/history/event-recorder";
import type { Event, KeyValue, Revision } from "../src/model/types";
import { VALUE_LAYOUT } from "../src/rows/value-layout";
import type { MvccColumn, ReadView, RowIterator, ScanOptions } from "../src/model/view";
import { WriteSession } from "../src/sessions/write-session";

/** A record of one scan. Tests check these numbers, because the design limits the cost of scans. */
export interface ScanCall {
  readonly column: MvccColumn;
  readonly keysOnly: boolean;
  seeks: number;
  rows: number;
}

export type Write = (session: WriteSession) => unknown;

/** A store in memory with the three MVCC columns, written through sessions. It counts scans. */
export class MvccFixture {
  readonly store = new MemoryKeyValueStore<MvccColumn>(["latest", "history", "event"]);
  readonly #recorder: EventRecorder;
  scans: ScanCall[] = [];
  /** How many rows each lookup requested, by column. */
  lookups: [column: MvccColumn, keys: number][] = [];
  /** The view that sessions read. */
  view: ReadView = this;
  revision = 1 as Revision;
  compactRevision = -1 as Revision;
  /** Where the next values are stored. */
  layout = VALUE_LAYOUT;

  constructor(rowBytesMax = 1 << 20) {
    this.#recorder = new EventRecorder({ rowBytesMax });
  }

  /** Runs each command at its own revision, all in one batch. Returns the events. */
  write(...commands: Write[]): readonly Event[] {
    const session = this.run(commands);
    this.commit(session);
    return session.events;
  }

  /** Like `write`, but returns the session without committing it. */
  run(commands: readonly Write[]): WriteSession {
    const session = this.session();
    for (const command of commands) {
      session.beginCommand();
      command(session);
      session.endCommand();
    }
    return session;
  }

  session(): WriteSession {
    const session = new WriteSession(this, { view: this.view, recorder: this.#recorder });
    session.layout = this.layout;
    return session;
  }

  commit(session: WriteSession): void {
    const batch = this.store.batch();
    const before = this.bytes;
    const growth = session.flush(batch);
    batch.write({ sync: false });
    if (this.bytes - before !== growth)
      throw new Error(`The store grew by ${this.bytes - before}, not by ${growth}`);
    this.revision = session.revision;
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    this.lookups.push([column, 1]);
    return this.store.get(column, key);
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.lookups.push([column, keys.length]);
    return this.store.getMany(column, keys);
  }

  scan(
    column: MvccColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanOptions = {},
  ): RowIterator {
    const call: ScanCall = { column, keysOnly: options.keysOnly === true, seeks: 0, rows: 0 };
    this.scans.push(call);
    const rows = this.store.scan(column, from, to, options);
    return {
      next: () => {
        const row = rows.next();
        if (row !== undefined) call.rows += 1;
        return row;
      },
      seek: (key) => {
        call.seeks += 1;
        rows.seek(key);
      },
      [Symbol.dispose]: () => rows[Symbol.dispose](),
    };
  }

  /** Bytes of all rows, keys and values. */
  get bytes(): number {
    let bytes = 0;
    for (const column of ["latest", "history", "event"] as const) {
      using rows = this.store.scan(column, new Uint8Array(0), undefined);
      for (let row = rows.next(); row !== undefined; row = rows.next())
        bytes += row.key.length + row.value.length;
    }
    return bytes;
  }

  count(column: MvccColumn): number {
    const rows = this.store.scan(column, new Uint8Array(0), undefined);
    let count = 0;
    while (rows.next() !== undefined) count += 1;
    rows[Symbol.dispose]();
    return count;
  }
}

/** Formats each key-value as "key=value". */
export function formatKeyValues(kvs: readonly KeyValue[]): string[] {
  return kvs.map((kv) => `${decodeUtf8(kv.key)}=${decodeUtf8(kv.value)}`);
}
