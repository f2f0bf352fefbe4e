import { bytesOfBinaryString, compareBytes, EMPTY_BYTES, successorOf } from "@quorate/base";
import { isBefore } from "../model/key-range";
import type { RemovedSpan } from "../changes/removed-keys";
import { Runs, type Run } from "./runs";
import { indexOfKey, type ChangedRow } from "../changes/sorted-rows";
import type {
  CountOptions,
  MvccColumn,
  ReadView,
  Row,
  RowIterator,
  ScanOptions,
  KeyCount,
} from "../model/view";

/** Limits of one run. */
const RUN_ROWS_MAX = 128;
const RUN_BYTES_MAX = 64 * 1024;

/**
 * A view that keeps the rows of `latest` that were scanned, because most ranges are requested again. A scan of the engine takes
 * tens of microseconds to begin, and some microseconds per row. Later writes update the kept rows.
 */
export class ScannedRows implements ReadView {
  readonly #runs: Runs;

  /** @param bytesMax Heap memory for kept rows. 0 turns this off. */
  constructor(
    private readonly view: ReadView,
    private readonly bytesMax: number,
  ) {
    this.#runs = new Runs({ bytesMax });
  }

  get(column: MvccColumn, key: Uint8Array): Uint8Array | undefined {
    return this.view.get(column, key);
  }

  getMany(column: MvccColumn, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.view.getMany(column, keys);
  }

  getLastingEvents(keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] | undefined {
    return this.view.getLastingEvents?.(keys);
  }

  /** The iterator must not be used after the store has changed. */
  scan(
    column: MvccColumn,
    from: Uint8Array,
    to: Uint8Array | undefined,
    options: ScanOptions = {},
  ): RowIterator {
    const { reverse = false, keysOnly = false, expect } = options;
    const isKept = column === "latest" && !reverse && this.bytesMax > 0;
    // A scan for keys only is cheap, and its rows couldn't answer later requests for values.
    if (!isKept || (keysOnly && !this.#covers(from, to))) return this.view.scan(column, from, to, options);
    return new RunReader({ from, to, keysOnly, expect }, { view: this.view, runs: this.#runs });
  }

  countKeys(from: Uint8Array, to: Uint8Array | undefined, options: CountOptions): KeyCount | undefined {
    return this.view.countKeys?.(from, to, options);
  }

  /** Must be called for every change of `latest` before the next read. Copies what it keeps. */
  changed(rows: Iterable<ChangedRow>, removed: readonly RemovedSpan[] = []): void {
    for (const { names } of removed)
      this.#runs.forgetBetween(bytesOfBinaryString(names[0]!), bytesOfBinaryString(names.at(-1)!));
    this.#runs.change(rows);
  }

  #covers(from: Uint8Array, to: Uint8Array | undefined): boolean {
    let run = this.#runs.at(from);
    while (run?.to !== undefined && isBefore(run.to, to)) run = this.#runs.at(run.to);
    return run !== undefined;
  }
}

interface ScanBounds {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly keysOnly: boolean;
  /** Maximum number of rows that the caller expects to read. */
  readonly expect: number | undefined;
}

/** An open scan of the view below, over a part without runs. It ends where the next run begins. */
interface Gap {
  readonly rows: RowIterator;
  readonly to: Uint8Array | undefined;
}

/** Reads run after run, and loads missing runs from the view below. */
class RunReader implements RowIterator {
  /** The start of the next run. */
  #position: Uint8Array;
  #rows: readonly Row[] = [];
  #index = 0;
  /** Index after the last row that is within the bounds. */
  #end = 0;
  #isLastRun: boolean;
  #gap: Gap | undefined;
  #expected: number;

  constructor(
    private readonly bounds: ScanBounds,
    private readonly dependencies: { readonly view: ReadView; readonly runs: Runs },
  ) {
    this.#position = bounds.from;
    this.#isLastRun = !isBefore(bounds.from, bounds.to);
    this.#expected = bounds.expect ?? 0;
  }

  next(): Row | undefined {
    while (this.#index >= this.#end) {
      if (this.#isLastRun) return undefined;
      this.#enterRun();
    }
    const row = this.#rows[this.#index]!;
    this.#index += 1;
    return this.bounds.keysOnly ? { key: row.key, value: EMPTY_BYTES } : row;
  }

  seek(key: Uint8Array): void {
    for (; this.#index < this.#end; this.#index += 1) {
      if (compareBytes(this.#rows[this.#index]!.key, key) >= 0) return;
    }
    if (this.#isLastRun || compareBytes(key, this.#position) <= 0) return;
    this.#closeGap();
    this.#position = key;
    this.#isLastRun = !isBefore(key, this.bounds.to);
  }

  [Symbol.dispose](): void {
    this.#closeGap();
    this.#isLastRun = true;
    this.#end = 0;
  }

  #enterRun(): void {
    const { to } = this.bounds;
    const run = this.dependencies.runs.at(this.#position) ?? this.#readRun();
    this.#rows = run.rows;
    this.#index = indexOfKey(run.rows, this.#position);
    this.#isLastRun = run.to === undefined || !isBefore(run.to, to);
    this.#end = this.#isLastRun && to !== undefined ? indexOfKey(run.rows, to) : run.rows.length;
    if (run.to !== undefined) this.#position = run.to;
  }

  #readRun(): Run {
    // The last run may have ended exactly at the end of the gap.
    if (this.#gap !== undefined && !isBefore(this.#position, this.#gap.to)) this.#closeGap();
    const gap = (this.#gap ??= this.#openGap());
    const rowsMax = this.#expected > 0 ? Math.min(this.#expected, RUN_ROWS_MAX) : RUN_ROWS_MAX;
    const rows: Row[] = [];
    let bytes = 0;
    let row: Row | undefined;
    do {
      row = gap.rows.next();
      if (row === undefined) break;
      rows.push(row);
      bytes += row.key.length + row.value.length;
    } while (rows.length < rowsMax && bytes < RUN_BYTES_MAX);
    this.#expected -= rows.length;
    // A copy, because the key of a request is a view that would keep the whole request in memory.
    const from = Uint8Array.from(this.#position);
    const run = { from, to: row === undefined ? gap.to : successorOf(row.key), rows };
    if (row === undefined) this.#closeGap();
    this.dependencies.runs.add(run);
    return run;
  }

  #openGap(): Gap {
    const { view, runs } = this.dependencies;
    const { to } = this.bounds;
    const next = runs.nextFrom(this.#position);
    const end = next !== undefined && isBefore(next, to) ? next : to && Uint8Array.from(to);
    const options = this.#expected > 0 ? { expect: this.#expected } : {};
    return { rows: view.scan("latest", this.#position, end, options), to: end };
  }

  #closeGap(): void {
    this.#gap?.rows[Symbol.dispose]();
    this.#gap = undefined;
  }
}
