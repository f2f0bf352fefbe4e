import { connect } from "node:net";
import { systemClock, type Clock, type Timer, everyBeat } from "@quorate/base";
import { addressOf, processActivity, type ProcessActivity } from "@quorate/programs";

/** "unknown": this process could not ask, for example for lack of file descriptors. */
export type Greeting = "greeted" | "refused" | "unknown";

export interface BrokerWatchdogDependencies {
  /** False while the broker is down or paused on purpose. */
  readonly isExpected: () => boolean;
  /** True while the broker answers on the connections that it has. Default: unknown. */
  readonly isAnswering?: () => boolean;
  readonly pid: () => number | undefined;
  /** Kills the broker, so that it is started again. */
  readonly replace: () => void;
  readonly clock?: Clock;
  /** Calls `heard` at most once. Returns how to give up. */
  readonly ask?: (url: string, heard: (greeting: Greeting) => void) => () => void;
  readonly activity?: (pid: number) => Promise<ProcessActivity | undefined>;
}

const ROUND_MS = 1000;
/** A broker tells all other brokers of each new connection. So one that answers pings is asked only once in this many rounds. */
const CALM_ROUNDS = 10;
/** A broker hangs if it was silent for this many rounds in which it could have answered. */
const HUNG_ROUNDS = 5;
/** A broker that waits for a processor gets this many rounds. */
const STARVED_ROUNDS = 60;
/** A broker that has used this much processor time without a response is not starved: it spins. */
const SPIN_MS = 3000;
/** Rounds after the first kill, in which a new broker must have answered. */
const REPLACEMENT_ROUNDS = 15;

/**
 * Replaces a broker that hangs. A sound one greets each new connection, before any login.
 *
 * It counts rounds, not time. So a pause of this process, or of the whole machine, is one round however long it was.
 */
export class BrokerWatchdog implements Disposable {
  readonly #timer: Timer;
  /** Ends the open question. */
  #giveUp: (() => void) | undefined;
  #greeting: Greeting | undefined = "unknown";
  #silence: { rounds: number; idleRounds: number; usedMs?: number } | undefined;
  /** Rounds since the first kill that no greeting has followed. */
  #replacingRounds: number | undefined;
  #rounds = 0;

  constructor(
    private readonly url: string,
    private readonly dependencies: BrokerWatchdogDependencies,
  ) {
    this.#timer = everyBeat(dependencies.clock ?? systemClock, ROUND_MS, () => this.#round());
  }

  /** Why the broker's owner should be restarted, if it should. */
  get fault(): string | undefined {
    return (this.#replacingRounds ?? 0) >= REPLACEMENT_ROUNDS
      ? "the broker hangs, and could not be replaced"
      : undefined;
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
    this.#silence = undefined;
    this.#giveUp?.();
  }

  #round(): void {
    if (this.#replacingRounds !== undefined && this.#greeting !== "unknown") this.#replacingRounds += 1;
    if (!this.dependencies.isExpected()) return this.#forget();
    this.#rounds += 1;
    const isCalm = this.#greeting === "greeted" && this.dependencies.isAnswering?.() === true;
    if (isCalm && this.#rounds % CALM_ROUNDS !== 0) return;
    if (this.#greeting === undefined || this.#greeting === "refused") void this.#judgeSilence();
    if (this.#greeting !== undefined) this.#ask();
  }

  #ask(): void {
    this.#greeting = undefined;
    this.#giveUp = (this.dependencies.ask ?? askForGreeting)(this.url, (greeting) => {
      this.#greeting = greeting;
      if (greeting === "greeted") this.#silence = this.#replacingRounds = undefined;
    });
  }

  async #judgeSilence(): Promise<void> {
    const { pid, replace, activity = processActivity } = this.dependencies;
    const silence = (this.#silence ??= { rounds: 0, idleRounds: 0 });
    const id = pid();
    const { wantsToRun = false, usedMs = 0 } = (id === undefined ? undefined : await activity(id)) ?? {};
    if (silence !== this.#silence) return;
    silence.usedMs ??= usedMs;
    silence.rounds += 1;
    if (!wantsToRun) silence.idleRounds += 1;
    const spins = silence.rounds >= HUNG_ROUNDS && usedMs - silence.usedMs >= SPIN_MS;
    if (silence.idleRounds < HUNG_ROUNDS && silence.rounds < STARVED_ROUNDS && !spins) return;
    this.#replacingRounds ??= 0;
    this.#silence = undefined;
    replace();
  }

  #forget(): void {
    this.#giveUp?.();
    this.#greeting = "unknown";
    this.#silence = undefined;
  }
}

function askForGreeting(url: string, heard: (greeting: Greeting) => void): () => void {
  const socket = connect(addressOf(url));
  const end = (greeting: Greeting): void => {
    socket.destroy();
    heard(greeting);
  };
  socket
    .once("data", () => end("greeted"))
    .once("end", () => end("refused"))
    .on("error", ({ code }: NodeJS.ErrnoException) => end(code === "ECONNREFUSED" ? "refused" : "unknown"));
  return () => socket.destroy();
}
