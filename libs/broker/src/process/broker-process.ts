import { startTimer } from "@quorate/base";
import type { MemoryBudget } from "@quorate/memory";
import { RestartPolicy, SupervisedProcess } from "@quorate/programs";
import { OWN_BROKER_PINGS } from "@quorate/service";
import type { Logger } from "@quorate/telemetry";
import { BrokerWatchdog } from "./broker-watchdog";
import { RouteProblems } from "./route-problems";

type BrokerBudget = Pick<MemoryBudget, "brokerBytes" | "brokerGrowthPercent">;

export interface BrokerProcessDependencies {
  readonly logger: Logger;
  /** Where the broker listens for services. */
  readonly url: string;
  /** Called when the broker is crash-looping, and is no longer restarted. */
  readonly failed: (error: Error) => void;
  /**
   * The memory budget that the broker shares with this process. The broker's process id is stored in
   * `brokerPid` once the broker listens.
   */
  readonly memory?: { readonly budget: BrokerBudget; brokerPid: number | undefined } | undefined;
}

/** The broker exited before it listened at its addresses. */
class BrokerStartError extends Error {
  override readonly name = "BrokerStartError";
  readonly code = "broker-start";
}

const BROKER_LOG_LINE_PATTERN = /^\[\d+\] (\S+ \S+) \[(\w+)\] (.*)$/;
/** Matches a log message about a client connection, which the broker marks with `cid:`. */
const CLIENT_LOG_PATTERN = /^\S+ - cid:\d+ - /;
/** The broker logs this once for its client port, and once for its route port. */
const LISTENING_LOG_PATTERN = /^Listening for (client|route) connections on /;
const SERVER_ID_LOG_PATTERN = /^\s*ID:\s+(\S+)$/;
const RELOAD_ENDED_LOG_PATTERN = /^(?:Reloaded|Failed to reload) server configuration/;
/**
 * Matches the broker's warning about the plaintext password of the anonymous user. That password protects
 * nothing, so the warning is logged only at debug level.
 */
const PLAINTEXT_PASSWORD_WARNING = /^Plaintext passwords detected/;
/** How long the broker may take to listen. It usually needs a few milliseconds. */
const LISTEN_TIMEOUT_MS = 30_000;
/** How long the broker may take to reload. It usually needs a few milliseconds. */
const RELOAD_TIMEOUT_MS = 5000;
/** How long a stopping broker stays in lame duck mode, so that applications can connect to another broker. */
const LAME_DUCK_MS = 500;
/** How long the broker may take to exit after its lame duck period, in milliseconds. */
const STOP_TIMEOUT_MS = 3000;

/**
 * Returns the environment variables for nats-server. The broker's heap is small and each large message
 * becomes garbage, so by default Go collects garbage very often. With GOGC=400 it collects a fifth as often,
 * and the throughput of 1,000-key range reads rises by a fifth. A GOGC in the user's environment takes
 * precedence.
 *
 * @param budget Default: the broker has no memory limit.
 */
export function brokerEnvironment(budget?: BrokerBudget): NodeJS.ProcessEnv {
  // An inherited GOMEMLIMIT is overridden, because it may have been meant for etcd, and wouldn't fit the
  // broker.
  return {
    GOGC: String(budget?.brokerGrowthPercent ?? 400),
    ...process.env,
    ...(budget !== undefined && { GOMEMLIMIT: String(budget.brokerBytes) }),
  };
}

/** Reads a line that nats-server writes: `[pid] 2024/01/31 10:20:30.000001 [INF] text`. */
export function parseBrokerLogLine(
  line: string,
): { readonly time: number; readonly level: string; readonly message: string } | undefined {
  const [, time, level = "", message = ""] = BROKER_LOG_LINE_PATTERN.exec(line) ?? [];
  return time === undefined
    ? undefined
    : { time: Date.parse(time.replaceAll("/", "-").replace(" ", "T")), level, message };
}

/**
 * Runs nats-server for a member, and restarts it if it exits or hangs. The broker always exits together with
 * the member, because an orphaned broker would block the ports.
 */
export class BrokerProcess {
  /** The `server_id` that the running broker sends in its INFO. */
  id: string | undefined;
  readonly #restartPolicy = new RestartPolicy();
  readonly #startedListening = Promise.withResolvers<void>();
  /** The kinds of connections for which the broker listens already: "client" and "route". */
  readonly #listeningPortKinds = new Set<string>();
  readonly #process: SupervisedProcess;
  readonly #routeProblems = new RouteProblems();
  /**
   * The last error message in the broker's log. It explains the failure if the broker exits during its start.
   */
  #lastError = "";
  #onReloadEnded: (() => void) | undefined;
  #watchdog: BrokerWatchdog | undefined;
  /**
   * The pid of nats-server itself, read from its log. The direct child of this process has another pid,
   * because it is only a wrapper that runs nats-server.
   */
  #pid: number | undefined;

  /** @param command Path of nats-server, and its arguments. */
  constructor(
    command: readonly string[],
    private readonly dependencies: BrokerProcessDependencies,
  ) {
    // Avoids an unhandled rejection if nobody awaits `listening()`.
    this.#startedListening.promise.catch(() => undefined);
    const onOutputLine = (line: string): void => this.#handleLogLine(line);
    this.#process = new SupervisedProcess({
      launch: () => ({
        command,
        env: brokerEnvironment(dependencies.memory?.budget),
        output: onOutputLine,
        guard: { signal: "INT" },
      }),
      exited: ({ reason: exitReason }) => this.#handleExit(exitReason),
      changed: () => this.#onReloadEnded?.(),
    });
  }

  /**
   * Describes a broker failure that only a restart of this whole process can fix. `undefined` if there is no
   * such failure.
   */
  get fault(): string | undefined {
    return this.#watchdog?.fault;
  }

  /** See {@link RouteProblems.refusedClusters}. */
  refusedClusters(): string[] {
    return this.#routeProblems.refusedClusters(performance.now());
  }

  /**
   * Records whether the broker is configured to refuse all routes, so that the log can explain why a peer is
   * refused.
   */
  setRoutesLocked(isLocked: boolean): void {
    this.#routeProblems.isLocked = isLocked;
  }

  start(): void {
    this.#process.start();
  }

  /**
   * Resolves once the broker listens at its addresses. Until then, another broker may answer at these
   * addresses.
   *
   * @throws {BrokerStartError} The broker exited before it listened. It is not restarted.
   */
  async listening(): Promise<void> {
    const timer = startTimer(LISTEN_TIMEOUT_MS, () => {
      void this.#process.kill("SIGINT");
      this.#failStart("it does not listen");
    });
    await this.#startedListening.promise.finally(() => timer.cancel());
    this.#watchdog ??= new BrokerWatchdog(this.dependencies.url, {
      isExpected: () => this.#process.status === "running",
      isResponding: () => OWN_BROKER_PINGS.haveResponses,
      pid: () => this.#pid,
      replace: () => {
        this.dependencies.logger.error("the broker hangs: replacing it", { pid: this.#pid });
        this.#process.abort();
      },
    });
  }

  /**
   * Makes the broker reload its configuration and certificates. Existing connections stay, but logins that
   * are in progress are refused: see `LoginGate`. Resolves when the reload has succeeded or failed, when the
   * broker has exited, or after a timeout.
   */
  async reload(): Promise<void> {
    if (this.#process.status !== "running") return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = startTimer(RELOAD_TIMEOUT_MS, resolve);
    this.#onReloadEnded = resolve;
    this.#process.signal("SIGHUP");
    await promise;
    timer.cancel();
  }

  /**
   * Stops the broker. SIGUSR2 starts lame duck mode, in which the broker exits once no client is connected.
   * SIGINT follows shortly after, because the broker ignores SIGTERM in that mode.
   */
  async stop(): Promise<void> {
    this.#watchdog?.[Symbol.dispose]();
    const sigintTimer = startTimer(LAME_DUCK_MS, () => this.#process.signal("SIGINT"));
    await this.#process.stop({ signal: "SIGUSR2", graceMs: LAME_DUCK_MS + STOP_TIMEOUT_MS });
    sigintTimer.cancel();
  }

  /**
   * Handles an exit of the broker. Returns the delay in milliseconds until its restart, or `undefined` if it
   * is not restarted.
   */
  #handleExit(exitReason: string): number | undefined {
    if (this.#listeningPortKinds.size < 2) return void this.#failStart(this.#lastError || exitReason);
    const { logger, failed } = this.dependencies;
    const decision = this.#restartPolicy.exited(performance.now());
    if (decision.kind === "give-up")
      return void failed(new Error(`the broker ends again and again (${exitReason})`));
    logger.error("the broker ended: starting it again", { how: exitReason, inMs: decision.delayMs });
    return decision.delayMs;
  }

  #failStart(why: string): void {
    this.#startedListening.reject(new BrokerStartError(`Cannot start the broker: ${why}`));
  }

  #handleLogLine(line: string): void {
    const { level, message } = parseBrokerLogLine(line) ?? { level: "", message: line };
    const { logger, memory } = this.dependencies;
    const [, portKind] = LISTENING_LOG_PATTERN.exec(message) ?? [];
    if (level !== "") this.#pid = Number.parseInt(line.slice(1), 10);
    if (level === "INF") this.id = SERVER_ID_LOG_PATTERN.exec(message)?.[1] ?? this.id;
    if (portKind !== undefined && memory !== undefined) memory.brokerPid = this.#pid;
    if (portKind !== undefined && this.#listeningPortKinds.add(portKind).size === 2)
      this.#startedListening.resolve();
    if (RELOAD_ENDED_LOG_PATTERN.test(message)) this.#onReloadEnded?.();
    const problem = this.#routeProblems.classify(message, performance.now());
    if (problem !== undefined) return logger[problem.level](problem.text);
    const isInformational = level === "INF" || level === "DBG" || PLAINTEXT_PASSWORD_WARNING.test(message);
    // Any client can make the broker log warnings about its connection. All of them are logged with one fixed
    // message, so that the logger treats them as repeats.
    if (!isInformational && CLIENT_LOG_PATTERN.test(message))
      return logger.warn("the broker complains about a client", { text: message });
    if (level !== "INF" && level !== "DBG" && level !== "WRN") this.#lastError = message;
    if (level === "ERR" || level === "FTL") logger.error(message);
    else if (isInformational) logger.debug(message);
    else logger.warn(message);
  }
}
