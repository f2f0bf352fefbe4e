import { maxOf, type Clock, type Scheduler, type Timer } from "@quorate/base";
import { untilAborted } from "../calls/abort";
import type { SentWrite } from "./sent-write";

/** The place of one call in the lines of its keys. */
interface Place {
  readonly keys: Set<string>;
  /** The call has only read its key so far, and may never write it. */
  isReader: boolean;
  /** Set while its commit is on its way, and the next call may run on its result. */
  sent: SentWrite | undefined;
  /** See {@link TurnOptions.mayFollow}. */
  readonly mayFollow: boolean;
  /** Called when it is this place's turn, or when the place is given up. */
  wake: () => void;
}

interface Line {
  readonly places: Set<Place>;
  /** The time of the last write. */
  movedAt: number;
  /** How many commits may be on their way behind the first. Each success adds one, so failures never waste more work than was useful. */
  window: number;
}

const WINDOW_MAX = 128;

/**
 * Lines in which the calls of one client wait for a key that they all want to change.
 *
 * The lines only save attempts: the cluster still compares what each call has read. So a call may always go on without its turn.
 * A call joins all its lines at once, so two calls never wait for each other. A call that waits to read also has its turn when all calls
 * before it have sent their commits: see `sent-write.ts`.
 */
export class KeyTurns {
  readonly #lines = new Map<string, Line>();
  /** The keys whose values have arrived in this turn of the event loop. */
  readonly #justRead = new Set<string>();

  constructor(private readonly scheduler: Scheduler) {}

  isBusy(key: string): boolean {
    return this.#lines.has(key);
  }

  isFirst(place: Place): boolean {
    return [...place.keys].every((key) => first(this.#lines.get(key)) === place);
  }

  /** Returns the write on whose result a place may run now. */
  sentBefore(place: Place, key: string): SentWrite | undefined {
    const line = this.#lines.get(key);
    const next = line && nextIn(line);
    return next?.place === place && place.mayFollow ? next.behind : undefined;
  }

  /** Wakes the next place of a line, if it has its turn. */
  advance(key: string): void {
    const line = this.#lines.get(key);
    const { place, behind } = (line && nextIn(line)) ?? {};
    if (place === undefined) return;
    if (behind === undefined ? this.isFirst(place) : place.isReader && place.mayFollow) place.wake();
  }

  /** Lets the calls of a line wait for each other's commits again, for so many successes. */
  slowDown(key: string, successes: number): void {
    const line = this.#lines.get(key);
    if (line !== undefined) line.window = Math.min(line.window, 1 - successes);
  }

  /** Lets the first of the calls that have read a key together run ahead, so that the others see whether it writes the key. */
  async letFirstReaderRun(key: string): Promise<void> {
    if (this.#justRead.has(key)) return new Promise((resolve) => this.scheduler.post(resolve));
    if (this.#justRead.size === 0) this.scheduler.post(() => this.#justRead.clear());
    this.#justRead.add(key);
  }

  moved(place: Place, now: number): void {
    for (const key of place.keys) {
      const line = this.#lines.get(key)!;
      line.movedAt = now;
      line.window = Math.min(WINDOW_MAX, line.window + 1);
    }
  }

  lastMove(place: Place): number {
    return maxOf([...place.keys].map((key) => this.#lines.get(key)!.movedAt));
  }

  join(place: Place, key: string): void {
    if (!this.#lines.has(key)) this.#lines.set(key, { places: new Set(), movedAt: -Infinity, window: 0 });
    this.#lines.get(key)!.places.add(place);
    place.keys.add(key);
  }

  leave(place: Place, key: string): void {
    const { places } = this.#lines.get(key)!;
    place.keys.delete(key);
    places.delete(place);
    if (places.size === 0) this.#lines.delete(key);
    else this.advance(key);
  }

  /** Lets all who wait to read a key go on at once. Otherwise readers would stay in line long after the last write. */
  dismissReaders(key: string): void {
    for (const place of [...(this.#lines.get(key)?.places ?? [])].reverse()) {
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
  /** Whether the function may run on the result of a commit that is still on its way. It then runs again if that fails. */
  readonly mayFollow: boolean;
}

/** The turn of one call. Disposing of it lets the next call go. */
export class Turn implements Disposable {
  readonly #place: Place;
  readonly #endMax: number;
  #end: number;

  constructor(
    private readonly options: TurnOptions,
    private readonly dependencies: { readonly turns: KeyTurns; readonly clock: Clock },
  ) {
    const { mayFollow } = options;
    this.#place = { keys: new Set(), isReader: false, sent: undefined, mayFollow, wake: () => {} };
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

  /**
   * Waits behind the calls that change a key.
   *
   * @returns The write on whose result the function is to run, in place of a read.
   * @throws {QuorateError} CANCELLED
   */
  async waitToRead(key: string): Promise<SentWrite | undefined> {
    const { turns } = this.dependencies;
    const place = this.#place;
    this.#leaveAllBut([key]);
    place.isReader = true;
    turns.join(place, key);
    // A commit that has woken this place may have failed since.
    while (this.isHeld && !turns.isFirst(place)) {
      const sent = turns.sentBefore(place, key);
      if (sent !== undefined) return sent;
      await this.#wait();
    }
    return undefined;
  }

  /** Lets the next call in the line of `key` run on the result of this call's commit. `undefined`: that commit has failed. */
  sent(key: string, write: SentWrite | undefined): void {
    this.#place.sent = write;
    this.#place.isReader = false;
    this.dependencies.turns.advance(key);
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
    this.#place.wake(); // a read that the function hasn't awaited may still wait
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

/** Returns the first place whose commit isn't on its way, with the write just before it; `undefined` if the window is full. */
function nextIn({
  places,
  window,
}: Line): { readonly place: Place; readonly behind: SentWrite | undefined } | undefined {
  let [behind, count]: [SentWrite | undefined, number] = [undefined, 0];
  for (const place of places) {
    if (place.sent === undefined) return { place, behind };
    behind = place.sent;
    count = count + 1;
    if (count > window) break;
  }
  return undefined;
}

function first(line: Line | undefined): Place | undefined {
  return line?.places.values().next().value;
}
