import { maxOf, type Clock, type Scheduler, type Timer } from "@quorate/base";
import { untilAborted } from "../calls/abort";

/** The place of one call in the lines of its keys. */
interface Place {
  readonly keys: Set<string>;
  /** The call has only read its key so far, and may never write it. */
  isReader: boolean;
  /** Called when the place is the first in all its lines, or is given up. */
  wake: () => void;
}

/**
 * Lines in which the calls of one client wait for a key that they all want to change.
 *
 * The lines only save attempts: the cluster still compares what each call has read. So a call may always go on without its turn.
 * A call joins all its lines at once, so two calls never wait for each other.
 */
export class KeyTurns {
  readonly #lines = new Map<string, Set<Place>>();
  /** The time of the last write in each line. */
  readonly #movedAt = new Map<string, number>();
  /** The keys whose values have arrived in this turn of the event loop. */
  readonly #justRead = new Set<string>();

  constructor(private readonly scheduler: Scheduler) {}

  isBusy(key: string): boolean {
    return this.#lines.has(key);
  }

  isFirst(place: Place): boolean {
    return [...place.keys].every((key) => first(this.#lines.get(key)) === place);
  }

  /** Lets the first of the calls that have read a key together run ahead, so that the others see whether it writes the key. */
  async letFirstReaderRun(key: string): Promise<void> {
    if (this.#justRead.has(key)) return new Promise((resolve) => this.scheduler.post(resolve));
    if (this.#justRead.size === 0) this.scheduler.post(() => this.#justRead.clear());
    this.#justRead.add(key);
  }

  moved(place: Place, now: number): void {
    for (const key of place.keys) this.#movedAt.set(key, now);
  }

  lastMove(place: Place): number {
    return maxOf([...place.keys].map((key) => this.#movedAt.get(key) ?? -Infinity));
  }

  join(place: Place, key: string): void {
    place.keys.add(key);
    this.#lines.set(key, (this.#lines.get(key) ?? new Set<Place>()).add(place));
  }

  leave(place: Place, key: string): void {
    const line = this.#lines.get(key)!;
    place.keys.delete(key);
    line.delete(place);
    const next = first(line);
    if (next === undefined) {
      this.#lines.delete(key);
      this.#movedAt.delete(key);
    } else if (this.isFirst(next)) next.wake();
  }

  /** Lets all who wait to read a key go on at once. Otherwise readers would stay in line long after the last write. */
  dismissReaders(key: string): void {
    for (const place of [...(this.#lines.get(key) ?? [])].reverse()) {
      if (!place.isReader) continue;
      this.leave(place, key);
      place.wake();
    }
  }
}

export interface TurnOptions {
  /** After this time the call stops waiting, and goes on without its turn. */
  readonly timeoutMs: number;
  /** The timeout begins anew with each write of a call that stands before this one, up to this time in all. */
  readonly timeoutMsMax: number;
  readonly signal: AbortSignal | undefined;
  /** Called when the call has to wait for others. */
  readonly waits: () => void;
}

/** The turn of one call. Disposing of it lets the next call go. */
export class Turn implements Disposable {
  readonly #place: Place = { keys: new Set(), isReader: false, wake: () => {} };
  readonly #endMax: number;
  #end: number;

  constructor(
    private readonly options: TurnOptions,
    private readonly dependencies: { readonly turns: KeyTurns; readonly clock: Clock },
  ) {
    const now = dependencies.clock.now();
    this.#end = now + options.timeoutMs;
    this.#endMax = now + options.timeoutMsMax;
  }

  /** The time after which the call starts no attempt and no read. */
  get end(): number {
    return this.#end;
  }

  get isHeld(): boolean {
    return this.#place.keys.size > 0;
  }

  /** Waits behind the calls that change a key. @throws {QuorateError} CANCELLED */
  async waitToRead(key: string): Promise<void> {
    this.#place.isReader = true;
    this.dependencies.turns.join(this.#place, key);
    await this.#wait();
  }

  /**
   * Gets the turn for the keys that the call changes.
   *
   * @returns Whether other calls went first.
   * @throws {QuorateError} CANCELLED
   */
  async waitToWrite(keys: readonly string[]): Promise<boolean> {
    const { turns } = this.dependencies;
    const place = this.#place;
    this.#leaveAllBut(keys);
    place.isReader = false;
    if (keys.some((key) => !place.keys.has(key) && turns.isBusy(key))) this.pass();
    for (const key of keys) turns.join(place, key);
    if (turns.isFirst(place)) return false;
    await this.#wait();
    return true;
  }

  /** Tells the calls that wait that their line moves. */
  wrote(): void {
    this.dependencies.turns.moved(this.#place, this.dependencies.clock.now());
  }

  /** Lets the next call go. */
  pass(): void {
    for (const key of [...this.#place.keys]) this.dependencies.turns.leave(this.#place, key);
  }

  [Symbol.dispose](): void {
    this.#leaveAllBut([]);
  }

  #leaveAllBut(keys: readonly string[]): void {
    const { turns } = this.dependencies;
    const place = this.#place;
    const wasOnlyReading = place.isReader && turns.isFirst(place);
    for (const key of [...place.keys]) {
      if (keys.includes(key)) continue;
      if (wasOnlyReading) turns.dismissReaders(key);
      else turns.leave(place, key);
    }
  }

  async #wait(): Promise<void> {
    const { clock, turns } = this.dependencies;
    const { timeoutMs, signal, waits } = this.options;
    waits();
    const woken = new Promise<void>((resolve) => (this.#place.wake = resolve));
    const prolong = (): void => {
      this.#end = Math.min(this.#endMax, Math.max(this.#end, turns.lastMove(this.#place) + timeoutMs));
    };
    let timer: Timer | undefined;
    const check = (): void => {
      prolong();
      const restMs = this.#end - clock.now();
      if (restMs > 0) return void (timer = clock.setTimer(restMs, check));
      this.pass();
      this.#place.wake();
    };
    check();
    try {
      await untilAborted(woken, signal);
      prolong();
    } finally {
      timer?.cancel();
    }
  }
}

function first(line: ReadonlySet<Place> | undefined): Place | undefined {
  return line?.values().next().value;
}
