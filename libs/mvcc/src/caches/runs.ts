import { compareBytes, equalBytes } from "@quorate/base";
import { isBefore } from "../model/key-range";
import { indexOfKey, type ChangedRow } from "../changes/sorted-rows";
import type { Row } from "../model/view";

/** All rows from `from` (included) to `to` (excluded; `undefined`: no upper end). */
export interface Run {
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly rows: readonly Row[];
}

/** A run with more rows loses its second half, which is read again in other runs. */
const ROWS_MAX = 256;
/** Heap bytes of a row and of a run, besides keys and values. */
const ROW_OVERHEAD_BYTES = 320;
const RUN_OVERHEAD_BYTES = 320;

interface KeptRun extends Run {
  to: Uint8Array | undefined;
  readonly rows: Row[];
  bytes: number;
}

/** Runs of rows in limited memory. They never overlap. The oldest run is dropped if there is no more room. */
export class Runs {
  /** In key order. */
  readonly #runs: KeptRun[] = [];
  /** Oldest first. */
  readonly #ages = new Set<KeptRun>();
  #bytes = 0;

  constructor(private readonly options: { readonly bytesMax: number }) {}

  /** The run whose bounds include `key`. */
  at(key: Uint8Array): Run | undefined {
    return this.#at(key);
  }

  /** The start of the first run after `key`. */
  nextFrom(key: Uint8Array): Uint8Array | undefined {
    return this.#runs[this.#indexAfter(key)]?.from;
  }

  /** Keeps `rows` without a copy. No other run may overlap the bounds. */
  add({ from, to, rows }: Omit<KeptRun, "bytes">): void {
    const run: KeptRun = { from, to, rows, bytes: RUN_OVERHEAD_BYTES };
    for (const row of rows) run.bytes += bytesOf(row);
    this.#runs.splice(this.#indexAfter(from), 0, run);
    this.#ages.add(run);
    this.#bytes += run.bytes;
    this.#makeRoom();
  }

  /** Applies changes to the runs. Copies what it keeps. */
  change(changes: Iterable<ChangedRow>): void {
    for (const { key, row } of changes) {
      if (this.#runs.length === 0) return;
      const run = this.#at(key);
      if (run !== undefined) this.#change(run, key, row);
    }
    this.#makeRoom();
  }

  /** Drops the runs that can have a key from `first` to `last`, both included. */
  forgetBetween(first: Uint8Array, last: Uint8Array): void {
    const start = this.#indexAfter(first) - (this.#at(first) === undefined ? 0 : 1);
    for (const run of this.#runs.splice(start, this.#indexAfter(last) - start)) {
      this.#ages.delete(run);
      this.#bytes -= run.bytes;
    }
  }

  #at(key: Uint8Array): KeptRun | undefined {
    const run = this.#runs[this.#indexAfter(key) - 1];
    return run !== undefined && isBefore(key, run.to) ? run : undefined;
  }

  #change(run: KeptRun, key: Uint8Array, row: Uint8Array | undefined): void {
    const { rows } = run;
    const index = indexOfKey(rows, key);
    const next = rows[index];
    const old = next !== undefined && equalBytes(next.key, key) ? next : undefined;
    const changed = row && { key: old?.key ?? Uint8Array.from(key), value: Uint8Array.from(row) };
    const replaced = old === undefined ? 0 : 1;
    if (changed === undefined) rows.splice(index, replaced);
    else rows.splice(index, replaced, changed);
    const growth = (changed === undefined ? 0 : bytesOf(changed)) - (old === undefined ? 0 : bytesOf(old));
    run.bytes += growth;
    this.#bytes += growth;
    if (rows.length > ROWS_MAX) this.#shorten(run);
    else if (rows.length === 0) this.#joinToPrevious(run);
  }

  /** Keeps the start of the run, where the engine may have to pass many deleted keys. */
  #shorten(run: KeptRun): void {
    const dropped = run.rows.splice(ROWS_MAX / 2);
    const bytes = dropped.reduce((sum, row) => sum + bytesOf(row), 0);
    run.to = Uint8Array.from(dropped[0]!.key);
    run.bytes -= bytes;
    this.#bytes -= bytes;
  }

  /**
   * Joins an empty run to the run before it. Otherwise a range whose keys come and go, such as a queue, would begin with more and more
   * empty runs.
   */
  #joinToPrevious(empty: KeptRun): void {
    const previous = this.#runs[this.#indexAfter(empty.from) - 2];
    if (previous?.to === undefined || !equalBytes(previous.to, empty.from)) return;
    this.#forget(empty);
    previous.to = empty.to;
    // It is in use, so it is dropped last.
    this.#ages.delete(previous);
    this.#ages.add(previous);
  }

  #makeRoom(): void {
    for (const oldest of this.#ages) {
      if (this.#bytes <= this.options.bytesMax) return;
      this.#forget(oldest);
    }
  }

  #forget(run: KeptRun): void {
    this.#ages.delete(run);
    this.#runs.splice(this.#indexAfter(run.from) - 1, 1);
    this.#bytes -= run.bytes;
  }

  /** Index of the first run that begins after `key`. */
  #indexAfter(key: Uint8Array): number {
    let from = 0;
    let to = this.#runs.length;
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compareBytes(this.#runs[middle]!.from, key) <= 0) from = middle + 1;
      else to = middle;
    }
    return from;
  }
}

function bytesOf({ key, value }: Row): number {
  return key.length + value.length + ROW_OVERHEAD_BYTES;
}
