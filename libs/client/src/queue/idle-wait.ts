import type { Timer } from "@quorate/base";
import { WatchCompactedError } from "../watch/watch";
import { FirstAbort } from "../calls/abort";
import type { QueueContext } from "./queue-context";

const SPREAD_MS_MIN = 16;
const SPREAD_MS_MAX = 1000;
/** After a claim has ended, an idle worker looks for abandoned jobs within this time, and not before half of it. */
const ABANDONED_MS = 1000;
/** The wall clock may jump, and timers don't. So a worker looks at a long delay again after this time. */
const DELAYED_MS_MAX = 60_000;

/**
 * Lets a worker wait until a job may be ready.
 *
 * All idle workers see each new job. So that they don't all try to take it, each waits for a random time, and goes on waiting if
 * it sees another take the job. The time begins at 0, grows when the worker comes too late, and shrinks when it gets a job.
 */
export class IdleWait {
  #spreadMs = 0;

  constructor(
    private readonly context: QueueContext,
    private readonly random: () => number,
    private readonly onInterrupted: () => void,
  ) {}

  won(): void {
    this.#spreadMs = this.#spreadMs <= SPREAD_MS_MIN ? 0 : this.#spreadMs / 2;
  }

  lost(): void {
    this.#spreadMs = Math.min(SPREAD_MS_MAX, Math.max(SPREAD_MS_MIN, this.#spreadMs * 4));
  }

  /**
   * @param revision A revision at which no job was ready.
   * @param dueInMs The longest wait. May be `Infinity`.
   * @returns Whether it has seen a ready job. It also returns when the signal is aborted or the client is closed.
   */
  async after(revision: number, dueInMs: number, signal: AbortSignal): Promise<boolean> {
    const { client, clock, keys, wallClock } = this.context;
    const due = new AbortController();
    using either = new FirstAbort([signal, due.signal]);
    const ready = new Set<string>();
    let readyAt = 0;
    let delayMs = 0;
    let forReady: Timer | undefined;
    let forAbandoned: Timer | undefined;
    let forDelayed: Timer | undefined;
    let dueAt = Infinity;
    const wakeIn = (ms: number): void => {
      if (clock.now() + ms >= dueAt) return;
      dueAt = clock.now() + ms;
      forDelayed?.cancel();
      forDelayed = clock.setTimer(Math.min(DELAYED_MS_MAX, Math.max(1, ms)), () => due.abort());
    };
    wakeIn(dueInMs);
    try {
      const options = {
        fromRevision: revision + 1,
        signal: either.signal,
        onInterrupted: this.onInterrupted,
      };
      for await (const { type, keyValue } of client.watch([keys.all("delayed"), keys.states], options)) {
        if (keys.idOf("delayed", keyValue) !== undefined) {
          if (type === "put") wakeIn(keys.delayOf(keyValue).untilMs - wallClock());
          continue;
        }
        const id = keys.idOf("ready", keyValue);
        if (id === undefined) {
          // The end of a lease looks like the end of a job.
          if (type === "delete")
            forAbandoned ??= clock.setTimer((ABANDONED_MS * (1 + this.random())) / 2, () => due.abort());
          continue;
        }
        if (ready.size === 0) [readyAt, delayMs] = [clock.now(), this.#spreadMs * this.random()];
        if (type === "put") ready.add(id);
        else ready.delete(id);
        forReady?.cancel();
        if (ready.size === 0) continue;
        // The more jobs there are, the more workers can get one.
        const restMs = readyAt + delayMs / ready.size - clock.now();
        if (restMs <= 0) break;
        forReady = clock.setTimer(restMs, () => due.abort());
      }
    } catch (error) {
      if (!(error instanceof WatchCompactedError)) throw error;
    } finally {
      forReady?.cancel();
      forAbandoned?.cancel();
      forDelayed?.cancel();
    }
    return ready.size > 0;
  }
}
