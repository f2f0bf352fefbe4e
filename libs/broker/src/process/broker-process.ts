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
  /** Called when the broker has ended too often and is not restarted. */
  readonly failed: (error: Error) => void;
  /** The broker shares this memory with the process. */
  readonly memory?: { readonly budget: BrokerBudget; brokerPid: number | undefined } | undefined;
}

/** The broker ended before it listened at its addresses. */
class BrokerStartError extends Error {
  override readonly name = "BrokerStartError";
  readonly code = "broker-start";
}

const LINE = /^\[\d+\] (\S+ \S+) \[(\w+)\] (.*)$/;
/** The broker says this once for applications and once for the other brokers. */
const ABOUT_CLIENT = /^\S+ - cid:\d+ - /;
const LISTENING = /^Listening for (client|route) connections on /;
const OWN_ID = /^\s*ID:\s+(\S+)$/;
const RELOAD_ENDED = /^(?:Reloaded|Failed to reload) server configuration/;
/** About the password of users without credentials, which protects nothing. */
const NEEDLESS_WARNING = /^Plaintext passwords detected/;
/** Time for the broker to listen, in milliseconds. It needs a few. */
const LISTEN_MS = 30_000;
/** Time for the broker to reload, in milliseconds. It needs a few. */
const RELOAD_MS = 5000;
/** Time for applications to connect to another broker, in milliseconds. */
const LAME_DUCK_MS = 500;
/** Time for the broker to stop after that, in milliseconds. */
const STOP_MS = 3000;

/**
 * Returns the environment for nats-server. Its heap is small and each large message becomes garbage, so it collects garbage very
 * often. With GOGC=400 it does so a fifth as often, and delivers a fifth more ranges of 1,000 keys. A GOGC of the user's
 * environment wins.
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
export function brokerLogLine(
  line: string,
): { readonly time: number; readonly level: string; readonly message: string } | undefined {
  const [, time, level = "", message = ""] = LINE.exec(line) ?? [];
  return time === undefined
    ? undefined
    : { time: Date.parse(time.replaceAll("/", "-").replace(" ", "T")), level, message };
}

/** Runs nats-server for a member, and restarts it if it ends or hangs. It ends with the member, or it would block the ports. */
export class BrokerProcess {
  /** The id by which the running broker greets. */
  id: string | undefined;
  readonly #restarts = new RestartPolicy();
  readonly #listening = Promise.withResolvers<void>();
  /** What it listens for already. */
  readonly #listeners = new Set<string>();
  readonly #process: SupervisedProcess;
  readonly #routeProblems = new RouteProblems();
  #lastError = "";
  #reloadEnded: (() => void) | undefined;
  #watchdog: BrokerWatchdog | undefined;
  /** The pid of the child is that of its guard. This one is the broker's. */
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
      exited: ({ how }) => this.#exited(how),
      changed: () => this.#reloadEnded?.(),
    });
  }

  /** Why only a restart of this process can bring the broker back, if that is so. */
  get fault(): string | undefined {
    return this.#watchdog?.fault;
  }

  /** See {@link RouteProblems.keptOut}. */
  keptOut(): string[] {
    return this.#routeProblems.keptOut(performance.now());
  }

  /** Notes whether the configuration locks the routes, so that the log can say why a peer is refused. */
  noteLock(isLocked: boolean): void {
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
    const timer = startTimer(LISTEN_MS, () => {
      void this.#process.kill("SIGINT");
      this.#failStart("it does not listen");
    });
    await this.#listening.promise.finally(() => timer.cancel());
    this.#watchdog ??= new BrokerWatchdog(this.dependencies.url, {
      isExpected: () => this.#process.status === "running",
      isAnswering: () => OWN_BROKER_PINGS.areAnswered,
      pid: () => this.#pid,
      replace: () => {
        this.dependencies.logger.error("the broker hangs: replacing it", { pid: this.#pid });
        this.#process.abort();
      },
    });
  }

  /**
   * Lets the broker read its configuration and certificates again. Connections stay, but logins that are under way are refused: see
   * `LoginGate`. Resolves when the broker has reloaded, has failed to, has ended, or hangs.
   */
  async reload(): Promise<void> {
    if (this.#process.status !== "running") return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = startTimer(RELOAD_MS, resolve);
    this.#reloadEnded = resolve;
    this.#process.signal("SIGHUP");
    await promise;
    timer.cancel();
  }

  /** With SIGUSR2 the broker announces its end, and ends once no client is connected. It ignores SIGTERM then, but not SIGINT. */
  async stop(): Promise<void> {
    this.#watchdog?.[Symbol.dispose]();
    const interrupt = startTimer(LAME_DUCK_MS, () => this.#process.signal("SIGINT"));
    await this.#process.stop({ signal: "SIGUSR2", graceMs: LAME_DUCK_MS + STOP_MS });
    interrupt.cancel();
  }

  /** @returns The milliseconds until the next start, if there is one. */
  #exited(how: string): number | undefined {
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
    const { level, message } = brokerLogLine(line) ?? { level: "", message: line };
    const { logger, memory } = this.dependencies;
    const [, listener] = LISTENING.exec(message) ?? [];
    if (level !== "") this.#pid = Number.parseInt(line.slice(1), 10);
    if (level === "INF") this.id = OWN_ID.exec(message)?.[1] ?? this.id;
    if (listener !== undefined && memory !== undefined) memory.brokerPid = this.#pid;
    if (listener !== undefined && this.#listeners.add(listener).size === 2) this.#listening.resolve();
    if (RELOAD_ENDED.test(message)) this.#reloadEnded?.();
    const problem = this.#routeProblems.judge(message, performance.now());
    if (problem !== undefined) return logger[problem.level](problem.text);
    const isRemark = level === "INF" || level === "DBG" || NEEDLESS_WARNING.test(message);
    // Any client can cause these lines. With one message for all of them, the log counts them as repeats.
    if (!isRemark && ABOUT_CLIENT.test(message))
      return logger.warn("the broker complains about a client", { text: message });
    if (level !== "INF" && level !== "DBG" && level !== "WRN") this.#lastError = message;
    if (level === "ERR" || level === "FTL") logger.error(message);
    else if (isRemark) logger.debug(message);
    else logger.warn(message);
  }
}
