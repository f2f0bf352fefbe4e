import { seededPrng, VirtualTime, type Prng } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { jsonWithIds } from "@quorate/storage";
import type { Logger } from "@quorate/telemetry";
import { Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { listeningLogger } from "../listening-logger";
import { PausableProcess } from "../pausable-process";
import { ProcessClock } from "../process-clock";

/**
 * The date at which a simulation starts. It matters because the revision after a failover comes from the
 * date.
 */
const START_DATE = Date.UTC(2026, 5, 1);
const STEP_MS = 20;

/** Lower seeds have no slow operator, because tests pin them for what happens in them. */
const FIRST_SEED_WITH_SLOW_OPERATOR = 100;

/** Unwinds a process that has crashed between two steps. */
export class Crashed extends Error {}

/** The network, the time and the randomness of one seed. */
export class Environment {
  readonly time = new VirtualTime();
  readonly prng: Prng;
  readonly network: MemoryNetwork;
  readonly subjects = new Subjects(parseClusterName("sim"));
  readonly hasSites: boolean;
  readonly logKeepEntries: number;
  /** True if machines return while the prompt of `quorate recover` is open. */
  readonly hasSlowOperator: boolean;
  /** The trace of all that has happened, for the report of a failure. */
  readonly traceLines: string[] = [];
  #failure: Error | undefined;

  constructor(seed: number) {
    const { time } = this;
    this.prng = seededPrng(seed);
    const faults = { delayMs: { min: 0, max: 3 } };
    this.network = new MemoryNetwork({ faults }, { clock: time, scheduler: time, prng: this.prng });
    this.hasSites = seed % 3 !== 0;
    this.hasSlowOperator = seed >= FIRST_SEED_WITH_SLOW_OPERATOR;
    this.logKeepEntries = seed % 2 === 0 ? 5 : 5000; // so a member that lags gets a snapshot, or the log
  }

  /** The wall clock time in milliseconds since 1970. All clocks are right. */
  get now(): number {
    return this.wallClockAt(this.time.now());
  }

  wallClockAt(ms: number): number {
    return START_DATE + Math.floor(ms);
  }

  randomId(): bigint {
    return BigInt(this.prng.next()) + 1n;
  }

  /** Returns a clock whose timers end with the process. */
  newProcess(): PausableProcess {
    const crashPoints = { receiving: () => undefined, sending: () => undefined, isEnd: () => false };
    return new PausableProcess(new ProcessClock(this.time), crashPoints);
  }

  trace(text: string, details?: object): void {
    const line = `${(this.time.now() / 1000).toFixed(2)} ${text}`;
    this.traceLines.push(
      details === undefined ? line : `${line} ${jsonWithIds(details).replace(/\s+/g, "")}`,
    );
  }

  createLogger(name: string): Logger {
    return listeningLogger((text) => this.trace(`${name}: ${text}`));
  }

  /** Stores the error of a rejected promise until `advance` can throw it. */
  fail(error: unknown): void {
    if (!(error instanceof Crashed)) this.#failure ??= error as Error;
  }

  async advance(durationMs: number): Promise<void> {
    await this.until(() => false, durationMs);
  }

  /**
   * Advances time until a condition holds.
   *
   * @returns Whether it held in time.
   */
  async until(isReached: () => boolean, withinMs: number): Promise<boolean> {
    for (let passed = 0; passed < withinMs && !isReached(); passed += STEP_MS) {
      this.time.advance(STEP_MS);
      await new Promise<void>((resolve) => setImmediate(resolve));
      if (this.#failure !== undefined) throw this.#failure;
    }
    return isReached();
  }

  /** Lets time pass until a callback is called. */
  async awaitResponse<T>(send: (done: (response: T) => void) => void): Promise<T> {
    const responses: T[] = [];
    send((response) => responses.push(response));
    if (!(await this.until(() => responses.length > 0, 60_000))) throw new Error("a request never ends");
    return responses[0]!;
  }
}
