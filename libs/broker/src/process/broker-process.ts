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
  /** The memory budget that the broker shares with this process. */
  readonly memory?: { readonly budget: BrokerBudget; brokerPid: number | undefined } | undefined;
}

/** The broker exited before it listened at its addresses. */
class BrokerStartError extends Error {
  override readonly name = "BrokerStartError";
  readonly code = "broker-start";
}

const LOG_LINE = /^\[\d+\] (\S+ \S+) \[(\w+)\] (.*)$/;
const ABOUT_CLIENT = /^\S+ - cid:\d+ - /;
/** The broker logs this once for its client port, and once for its route port. */
const LISTENING = /^Listening for (client|route) connections on /;
const OWN_ID = /^\s*ID:\s+(\S+)$/;
const RELOAD_ENDED = /^(?:Reloaded|Failed to reload) server configuration/;
/**
 * A warning about the password of anonymous users. It is needless, because that password protects nothing.
 */
const NEEDLESS_WARNING = /^Plaintext passwords detected/;
/** How long the broker may take to listen. It usually needs a few milliseconds. */
const LISTEN_TIMEOUT_MS = 30_000;
/** How long the broker may take to reload. It usually needs a few milliseconds. */
const RELOAD_TIMEOUT_MS = 5000;
/** Time for applications to connect to another broker, in milliseconds. */
const LAME_DUCK_MS = 500;
/** Time for the broker to stop after that, in milliseconds. */
const STOP_MS = 3000;

/**
 * Returns the environment for nats-server. Its heap is small and each large message becomes garbage, so it
 * collects garbage very often. With GOGC=400 it does so a fifth as often, and delivers a fifth more ranges of
 * 1,000 keys. A GOGC of the user's environment wins.
 *
 * @param budget Default: the broker has no memory limit.
 */
export function brokerEnvironment(budget?: BrokerBudget): NodeJS.ProcessEnv {
  // A GOMEMLIMIT that was meant for etcd doesn't fit the broker.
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
  const [, time, level = "", message = ""] = LOG_LINE.exec(line) ?? [];
  return time === undefined
    ? undefined
    : { time: Date.parse(time.replaceAll("/", "-").replace(" ", "T")), level, message };
}

/**
 * Runs nats-server for a member, and restarts it if it exits or hangs. It exits with the member, or it would
 * block the ports.
 */
export class BrokerProcess {
  /** The `server_id` that the running broker sends in its INFO. */
  id: string | undefined;
  readonly #restarts = new RestartPolicy();
  readonly #listening = Promise.withResolvers<void>();
  /** The kinds of connections for which the broker listens already: "client" and "route". */
  readonly #listeners = new Set<string>();
  readonly #process: SupervisedProcess;
  readonly #routeProblems = new RouteProblems();
  #lastError = "";
  #reloadEnded: (() => void) | undefined;
  #watchdog: BrokerWatchdog | undefined;
  /** The pid of nats-server itself. The direct child of this process is only the guard that runs it. */
  #pid: number | undefined;

  /** @param command Path of nats-server, and its arguments. */
  constructor(
    command: readonly string[],
    private readonly dependencies: BrokerProcessDependencies,
  ) {
    this.#listening.promise.catch(() => undefined); // for a caller that doesn't wait
    const output = (line: string): void => this.#log(line);
    this.#process = new SupervisedProcess({
      launch: () => ({
        command,
        env: brokerEnvironment(dependencies.memory?.budget),
        output,
        guard: { signal: "INT" },
      }),
      exited: ({ reason: how }) => this.#handleExit(how),
      changed: () => this.#reloadEnded?.(),
    });
  }

  /** Why only a restart of this process can bring the broker back, if that is so. */
  get fault(): string | undefined {
    return this.#watchdog?.fault;
  }

  /** See {@link RouteProblems.refusedClusters}. */
  refusedClusters(): string[] {
    return this.#routeProblems.refusedClusters(performance.now());
  }

  /** Records whether the configuration locks the routes, so that the log can say why a peer is refused. */
  setRoutesLocked(isLocked: boolean): void {
    this.#routeProblems.isLocked = isLocked;
  }

  start(): void {
    this.#process.start();
  }

  /**
   * Resolves once the broker listens at its addresses. Before, another broker may answer there.
   *
   * @throws {BrokerStartError} It ended before, and is not started again.
   */
  async listening(): Promise<void> {
    const timer = startTimer(LISTEN_TIMEOUT_MS, () => {
      void this.#process.kill("SIGINT");
      this.#failStart("it does not listen");
    });
    await this.#listening.promise.finally(() => timer.cancel());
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
   * Lets the broker read its configuration and certificates again. Connections stay, but logins that are
   * under way are refused: see `LoginGate`. Resolves when the broker has reloaded, has failed to, has ended,
   * or hangs.
   */
  async reload(): Promise<void> {
    if (this.#process.status !== "running") return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = startTimer(RELOAD_TIMEOUT_MS, resolve);
    this.#reloadEnded = resolve;
    this.#process.signal("SIGHUP");
    await promise;
    timer.cancel();
  }

  /**
   * Stops the broker. SIGUSR2 starts its lame duck mode, and it exits once no client is connected. It ignores
   * SIGTERM in that mode, but not SIGINT.
   */
  async stop(): Promise<void> {
    this.#watchdog?.[Symbol.dispose]();
    const interrupt = startTimer(LAME_DUCK_MS, () => this.#process.signal("SIGINT"));
    await this.#process.stop({ signal: "SIGUSR2", graceMs: LAME_DUCK_MS + STOP_MS });
    interrupt.cancel();
  }

  /** @returns The milliseconds until the next start, if there is one. */
  #handleExit(how: string): number | undefined {
    if (this.#listeners.size < 2) return void this.#failStart(this.#lastError || how);
    const { logger, failed } = this.dependencies;
    const decision = this.#restarts.exited(performance.now());
    if (decision.kind === "give-up")
      return void failed(new Error(`the broker ends again and again (${how})`));
    logger.error("the broker ended: starting it again", { how, inMs: decision.delayMs });
    return decision.delayMs;
  }

  #failStart(why: string): void {
    this.#listening.reject(new BrokerStartError(`Cannot start the broker: ${why}`));
  }

  #log(line: string): void {
    const { level, message } = parseBrokerLogLine(line) ?? { level: "", message: line };
    const { logger, memory } = this.dependencies;
    const [, listener] = LISTENING.exec(message) ?? [];
    if (level !== "") this.#pid = Number.parseInt(line.slice(1), 10);
    if (level === "INF") this.id = OWN_ID.exec(message)?.[1] ?? this.id;
    if (listener !== undefined && memory !== undefined) memory.brokerPid = this.#pid;
    if (listener !== undefined && this.#listeners.add(listener).size === 2) this.#listening.resolve();
    if (RELOAD_ENDED.test(message)) this.#reloadEnded?.();
    const problem = this.#routeProblems.classify(message, performance.now());
    if (problem !== undefined) return logger[problem.level](problem.text);
    const isInformational = level === "INF" || level === "DBG" || NEEDLESS_WARNING.test(message);
    // Any client can cause these lines. With one message for all of them, the log counts them as repeats.
    if (!isInformational && ABOUT_CLIENT.test(message))
      return logger.warn("the broker complains about a client", { text: message });
    if (level !== "INF" && level !== "DBG" && level !== "WRN") this.#lastError = message;
    if (level === "ERR" || level === "FTL") logger.error(message);
    else if (isInformational) logger.debug(message);
    else logger.warn(message);
  }
}
