import { connect } from "node:net";
import { systemClock, type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import { parseHostAndPort, processActivity, type ProcessActivity } from "@quorate/programs";

/**
 * The result of a probe that connects to the broker and waits for its INFO. "unknown" means that this process
 * could not connect, for example for lack of file descriptors.
 */
export type BrokerProbeResult = "greeted" | "refused" | "unknown";

export interface BrokerWatchdogDependencies {
  /** False while the broker is down or paused on purpose. */
  readonly isExpected: () => boolean;
  /** True while the broker answers on the connections that it has. Default: unknown. */
  readonly isResponding?: () => boolean;
  readonly pid: () => number | undefined;
  /** Kills the broker, so that it is started again. */
  readonly replace: () => void;
  readonly clock?: Clock;
  /** Probes the broker, and calls `onResult` at most once. Returns a function that cancels the probe. */
  readonly probe?: (url: string, onResult: (result: BrokerProbeResult) => void) => () => void;
  readonly activity?: (pid: number) => Promise<ProcessActivity | undefined>;
}

const ROUND_MS = 1000;
/**
 * A broker that answers pings is probed only once in this many rounds, because it notifies all other brokers
 * of each new connection.
 */
const ROUNDS_PER_PROBE_WHILE_HEALTHY = 10;
/** A broker hangs if it was unresponsive for this many rounds in which it could have responded. */
const HUNG_ROUNDS = 5;
/** A broker that is starved of CPU time is replaced only after this many rounds. */
const STARVED_ROUNDS = 60;
/** A broker that has used this much CPU time without a response is not starved, but stuck in a loop. */
const SPIN_MS = 3000;
/** Rounds after the first kill, in which a new broker must have answered. */
const REPLACEMENT_ROUNDS = 15;

/**
 * Replaces a broker that hangs. A healthy broker sends its INFO to each new connection, before any login.
 *
 * The watchdog counts rounds, not time. So a pause of this process, or of the whole machine, is one round
 * however long it was.
 */
export class BrokerWatchdog implements Disposable {
  readonly #timer: Timer;
  /** Cancels the pending probe. */
  #cancelProbe: (() => void) | undefined;
  /** The result of the last probe, or `undefined` while it is pending. */
  #probeResult: BrokerProbeResult | undefined = "unknown";
  #outage: { rounds: number; idleRounds: number; usedMs?: number } | undefined;
  /** The rounds since the broker was first killed, while no new broker has responded. */
  #replacingRounds: number | undefined;
  #rounds = 0;

  constructor(
    private readonly url: string,
    private readonly dependencies: BrokerWatchdogDependencies,
  ) {
    this.#timer = setAlignedInterval(dependencies.clock ?? systemClock, ROUND_MS, () => this.#runRound());
  }

  /** Why the broker's owner should be restarted, if it should. */
  get fault(): string | undefined {
    return (this.#replacingRounds ?? 0) >= REPLACEMENT_ROUNDS
      ? "the broker hangs, and could not be replaced"
      : undefined;
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
    this.#outage = undefined;
    this.#cancelProbe?.();
  }

  #runRound(): void {
    if (this.#replacingRounds !== undefined && this.#probeResult !== "unknown") this.#replacingRounds += 1;
    if (!this.dependencies.isExpected()) return this.#reset();
    this.#rounds += 1;
    const isHealthy = this.#probeResult === "greeted" && this.dependencies.isResponding?.() === true;
    if (isHealthy && this.#rounds % ROUNDS_PER_PROBE_WHILE_HEALTHY !== 0) return;
    if (this.#probeResult === undefined || this.#probeResult === "refused") void this.#replaceIfHung();
    if (this.#probeResult !== undefined) this.#probe();
  }

  #probe(): void {
    this.#probeResult = undefined;
    this.#cancelProbe = (this.dependencies.probe ?? probeBroker)(this.url, (result) => {
      this.#probeResult = result;
      if (result !== "greeted") return;
      this.#outage = undefined;
      this.#replacingRounds = undefined;
    });
  }

  async #replaceIfHung(): Promise<void> {
    const { pid, replace, activity = processActivity } = this.dependencies;
    const outage = (this.#outage ??= { rounds: 0, idleRounds: 0 });
    const id = pid();
    const { isRunnable: wantsToRun = false, cpuTimeMs: usedMs = 0 } =
      (id === undefined ? undefined : await activity(id)) ?? {};
    if (outage !== this.#outage) return;
    outage.usedMs ??= usedMs;
    outage.rounds += 1;
    if (!wantsToRun) outage.idleRounds += 1;
    const spins = outage.rounds >= HUNG_ROUNDS && usedMs - outage.usedMs >= SPIN_MS;
    if (outage.idleRounds < HUNG_ROUNDS && outage.rounds < STARVED_ROUNDS && !spins) return;
    this.#replacingRounds ??= 0;
    this.#outage = undefined;
    replace();
  }

  #reset(): void {
    this.#cancelProbe?.();
    this.#probeResult = "unknown";
    this.#outage = undefined;
  }
}

function probeBroker(url: string, onResult: (result: BrokerProbeResult) => void): () => void {
  const socket = connect(parseHostAndPort(url));
  const end = (result: BrokerProbeResult): void => {
    socket.destroy();
    onResult(result);
  };
  socket
    .once("data", () => end("greeted"))
    .once("end", () => end("refused"))
    .on("error", ({ code }: NodeJS.ErrnoException) => end(code === "ECONNREFUSED" ? "refused" : "unknown"));
  return () => socket.destroy();
}
