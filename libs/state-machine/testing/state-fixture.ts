import { readEvents, type Event, type Revision } from "@quorate/mvcc";
import { MemoryKeyValueStore } from "@quorate/storage";
import { StateMachine, type StateMachineOptions } from "../src/state-machine";
import { DATA_COLUMNS, STATE_COLUMNS, type StateColumn } from "../src/columns";
import type { ApplyOptions, ApplyResult, Command, CommittedEntry } from "../src/types";
import { BorrowedBytesView } from "./borrowed-bytes-view";
import { layoutOfFormat, separateLargeValues } from "../../mvcc/testing/old-layouts";
import { storeStoredBytes } from "../src/meta-rows";

/** A state machine on a store in memory. It writes each batch, as the owner must. */
export class StateFixture {
  readonly store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  readonly view = new BorrowedBytesView(this.store);
  #options: StateMachineOptions;
  #format = 1;
  #inlineBytesMax = Infinity;
  machine: StateMachine;

  constructor(options: StateMachineOptions = {}) {
    this.#options = options;
    this.machine = new StateMachine(options, { view: this.view });
  }

  apply(entries: readonly CommittedEntry[], options?: ApplyOptions): ApplyResult {
    const batch = this.store.batch();
    const result = this.machine.apply(entries, batch, options);
    batch.write({ sync: false });
    this.#keepFormat2();
    return result;
  }

  /**
   * Applies an entry in steps of `bytesMax`.
   *
   * @param onStepWritten Is called after each step. If it throws, the entry stays unfinished.
   */
  applyInSteps(
    entry: CommittedEntry,
    bytesMax: number,
    onStepWritten: () => void,
    options?: ApplyOptions,
  ): ApplyResult {
    const batch = this.store.batch();
    const write = (): void => {
      batch.write({ sync: false });
      onStepWritten();
    };
    const result = this.machine.apply([entry], batch, { ...options, steps: { bytesMax, write } });
    batch.write({ sync: false });
    this.#keepFormat2();
    return result;
  }

  /** The next log entry with these commands. */
  entry(...commands: Command[]): CommittedEntry {
    return { index: this.machine.position.index + 1, term: 1, commands };
  }

  compactStep(budget: number): boolean {
    const batch = this.store.batch();
    // A compaction must look for the separate values, which the layout for writing them doesn't expect.
    if (this.#format === 2) this.restart({ layout: layoutOfFormat(3, this.#inlineBytesMax) });
    const hasMoreSteps = this.machine.compactStep(batch, budget);
    batch.write({ sync: false });
    if (this.#format === 2) this.restart();
    return hasMoreSteps;
  }

  compactFully(): void {
    while (this.compactStep(1000));
  }

  restart(options: StateMachineOptions = {}): void {
    this.machine = new StateMachine({ ...this.#options, ...options }, { view: this.view });
  }

  /**
   * Restarts, and from then on writes the rows of a later state format, or of the same one.
   *
   * @param inlineBytesMax Longer values are large.
   */
  upgrade(format: number, inlineBytesMax: number): void {
    this.#format = Math.max(this.#format, format);
    this.#inlineBytesMax = inlineBytesMax;
    this.#options = { ...this.#options, layout: layoutOfFormat(this.#format, inlineBytesMax) };
    this.restart();
  }

  events(from: number): Event[] {
    return [...readEvents(this.view, from as Revision)];
  }

  /** Bytes of all keys and values, counted row by row. */
  storedBytes(): number {
    const data = DATA_COLUMNS.flatMap((column) => this.rows(column));
    return data.reduce((sum, [key, value]) => sum + (key.length + value.length) / 2, 0);
  }

  /** All rows of a column, in hex. */
  rows(column: StateColumn): [key: string, value: string][] {
    const rows = this.store.scan(column, new Uint8Array(0), undefined);
    const hexRows: [string, string][] = [];
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      hexRows.push([Buffer.from(row.key).toString("hex"), Buffer.from(row.value).toString("hex")]);
    }
    rows[Symbol.dispose]();
    return hexRows;
  }

  /** Converts newly written rows to state format 2, which the product can read but no longer writes. */
  #keepFormat2(): void {
    if (this.#format !== 2) return;
    const batch = this.store.batch();
    const growth = separateLargeValues(this.store, batch, this.#inlineBytesMax);
    if (growth === 0) return;
    storeStoredBytes(batch, this.machine.condition.storedBytes + growth);
    batch.write({ sync: false });
    this.restart();
  }
}
