import { connect } from "node:net";
import { systemClock, type Clock, type Timer, setAlignedInterval } from "@quorate/base";
import { parseHostAndPort, processActivity, type ProcessActivity } from "@quorate/programs";

/**
 * The result of a probe that connects to the broker and waits for its INFO. "unknown" means that this process
 * could not connect, for example for lack of file descriptors.
 */
export type BrokerProbeResult = "greeted" | "refused" | "unknown";

export interface BrokerWatchdogDependencies {
  /** Returns whether the broker should be running. False while it is down or paused on purpose. */
  readonly isExpected: () => boolean;
  /**
   * Returns true while the broker answers pings on its existing connections. If omitted, the broker is probed
   * in every round.
   */
  readonly isResponding?: () => boolean;
  readonly pid: () => number | undefined;
  /** Kills the broker, so that it is started again. */
  readonly replace: () => void;
  readonly clock?: Clock;
  /** Probes the broker, and calls `onResult` at most once. Returns a function that cancels the probe. */
  readonly probe?: (url: string, onResult: (result: BrokerProbeResult) => void) => () => void;
  /** Reads whether a process is runnable, and how much CPU time it has used. Default: `processActivity`. */
  readonly activity?: (pid: number) => Promise<ProcessActivity | undefined>;
}

const CHECK_INTERVAL_MS = 1000;
/**
 * The watchdog runs one round of checks each second. A broker that answers pings is probed only once in this
 * many rounds. Probes are kept rare because the broker notifies all other brokers of each new connection.
 */
const ROUNDS_PER_PROBE_WHILE_HEALTHY = 10;
/**
 * An unresponsive broker counts as hung after this many watchdog rounds. Rounds in which the broker was
 * running or waiting for a CPU don't count.
 */
const HUNG_ROUNDS = 5;
/** An unresponsive broker that is starved of CPU time is replaced only after this many watchdog rounds. */
const STARVED_ROUNDS = 60;
/** A broker that has used this much CPU time without a response is not starved, but stuck in a loop. */
const BUSY_LOOP_CPU_MS = 3000;
/**
 * After the watchdog first kills a hung broker, a new broker must respond within this many rounds. Otherwise
 * a fault is reported.
 */
const REPLACEMENT_ROUNDS = 15;

/**
 * Replaces a broker that hangs. The watchdog probes it once per round by opening a connection: a healthy
 * broker sends its INFO to each new connection, before any login.
 *
 * The watchdog counts rounds, not time. So a pause of this process, or of the whole machine, counts as one
 * round however long it was.
 */
export class BrokerWatchdog implements Disposable {
  readonly #timer: Timer;
  /** Cancels the pending probe. */
  #cancelProbe: (() => void) | undefined;
  /** The result of the last probe, or `undefined` while it is pending. */
  #probeResult: BrokerProbeResult | undefined = "unknown";
  /**
   * Set while the broker is unresponsive. `rounds` counts the watchdog rounds of the outage, and `idleRounds`
   * those in which the broker wasn't runnable. `usedMs` is the broker's total CPU time when the outage began.
   */
  #currentOutage: { rounds: number; idleRounds: number; usedMs?: number } | undefined;
  /**
   * The number of watchdog rounds since a hung broker was first killed. `undefined` if none was killed, or if
   * a new broker has responded since.
   */
  #roundsSinceFirstKill: number | undefined;
  #roundCount = 0;

  constructor(
    private readonly url: string,
    private readonly dependencies: BrokerWatchdogDependencies,
  ) {
    this.#timer = setAlignedInterval(dependencies.clock ?? systemClock, CHECK_INTERVAL_MS, () =>
      this.#runRound(),
    );
  }

  /**
   * The reason why the process that runs the broker should itself be restarted, or `undefined` if there is
   * none.
   */
  get fault(): string | undefined {
    return (this.#roundsSinceFirstKill ?? 0) >= REPLACEMENT_ROUNDS
      ? "the broker hangs, and could not be replaced"
      : undefined;
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
    this.#currentOutage = undefined;
    this.#cancelProbe?.();
  }

  #runRound(): void {
    if (this.#roundsSinceFirstKill !== undefined && this.#probeResult !== "unknown")
      this.#roundsSinceFirstKill += 1;
    if (!this.dependencies.isExpected()) return this.#reset();
    this.#roundCount += 1;
    const isHealthy = this.#probeResult === "greeted" && this.dependencies.isResponding?.() === true;
    if (isHealthy && this.#roundCount % ROUNDS_PER_PROBE_WHILE_HEALTHY !== 0) return;
    if (this.#probeResult === undefined || this.#probeResult === "refused") void this.#replaceIfHung();
    if (this.#probeResult !== undefined) this.#probe();
  }

  #probe(): void {
    this.#probeResult = undefined;
    this.#cancelProbe = (this.dependencies.probe ?? probeBroker)(this.url, (result) => {
      this.#probeResult = result;
      if (result !== "greeted") return;
      this.#currentOutage = undefined;
      this.#roundsSinceFirstKill = undefined;
    });
  }

  async #replaceIfHung(): Promise<void> {
    const { pid, replace, activity: readActivity = processActivity } = this.dependencies;
    const outage = (this.#currentOutage ??= { rounds: 0, idleRounds: 0 });
    const brokerPid = pid();
    const { isRunnable = false, cpuTimeMs = 0 } =
      (brokerPid === undefined ? undefined : await readActivity(brokerPid)) ?? {};
    if (outage !== this.#currentOutage) return;
    outage.usedMs ??= cpuTimeMs;
    outage.rounds += 1;
    if (!isRunnable) outage.idleRounds += 1;
    const isInBusyLoop = outage.rounds >= HUNG_ROUNDS && cpuTimeMs - outage.usedMs >= BUSY_LOOP_CPU_MS;
    if (outage.idleRounds < HUNG_ROUNDS && outage.rounds < STARVED_ROUNDS && !isInBusyLoop) return;
    this.#roundsSinceFirstKill ??= 0;
    this.#currentOutage = undefined;
    replace();
  }

  #reset(): void {
    this.#cancelProbe?.();
    this.#probeResult = "unknown";
    this.#currentOutage = undefined;
  }
}

function probeBroker(url: string, onResult: (result: BrokerProbeResult) => void): () => void {
  const socket = connect(parseHostAndPort(url));
  const finishProbe = (result: BrokerProbeResult): void => {
    socket.destroy();
    onResult(result);
  };
  socket
    .once("data", () => finishProbe("greeted"))
    .once("end", () => finishProbe("refused"))
    .on("error", ({ code }: NodeJS.ErrnoException) =>
      finishProbe(code === "ECONNREFUSED" ? "refused" : "unknown"),
    );
  return () => socket.destroy();
}
