import { spawn, type ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import type { Clock, Timer } from "@quorate/base";
import type { Logger } from "@quorate/service";
import { brokerEnvironment } from "../config/broker-environment";
import { RestartPolicy } from "./restart-policy";

export interface BrokerProcessOptions {
  /** Path of nats-server, and its arguments. */
  readonly command: readonly [program: string, ...args: string[]];
}

export interface BrokerProcessDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when the broker can't be started, or has ended too often and is not restarted. */
  readonly failed: (error: Error) => void;
}

/** The broker ended before it listened at its addresses. */
export class BrokerStartError extends Error {
  override readonly name = "BrokerStartError";
  readonly code = "broker-start";
}

/**
 * Runs the broker, and stops it when standard input closes. That happens whenever the member's process ends, even if it was
 * killed. Otherwise the broker would go on and block the port. A line on standard input is a signal for the broker. USR2 starts the
 * lame-duck mode: it announces its end, and ends once no client is connected. It ignores SIGTERM then, but not SIGINT.
 */
const TIED_TO_PARENT =
  'exec 3<&0; "$@" 3<&- & broker=$!; ' +
  '{ while read -r signal <&3; do kill -"$signal" "$broker"; done; kill -INT "$broker"; } & guard=$!; ' +
  'wait "$broker"; code=$?; kill "$guard" 2>/dev/null; exit "$code"';
const LINE = /^\[\d+\] \S+ \S+ \[(\w+)\] (.*)$/;
/** The broker says this once for applications and once for the other brokers. */
const LISTENING = /^Listening for (client|route) connections on /;
/** About the password of users without credentials, which protects nothing. */
const NEEDLESS_WARNING = /^Plaintext passwords detected/;
/** Time for the broker to listen, in milliseconds. It needs a few. */
const LISTEN_MS = 30_000;
/** Time for applications to connect to another broker, in milliseconds. */
const LAME_DUCK_MS = 500;
/** Time for the broker to stop after that, in milliseconds. */
const STOP_MS = 3000;

/** Runs nats-server as a child of this process, and restarts it if it ends. */
export class BrokerProcess {
  readonly #restarts = new RestartPolicy();
  readonly #listening = Promise.withResolvers<void>();
  /** What it listens for already. */
  readonly #listeners = new Set<string>();
  #lastError = "";
  #child: ChildProcess | undefined;
  #timer: Timer | undefined;
  #isStopping = false;

  constructor(
    private readonly options: BrokerProcessOptions,
    private readonly dependencies: BrokerProcessDependencies,
  ) {
    this.#listening.promise.catch(() => undefined); // for a caller that doesn't wait
  }

  start(): void {
    const child = spawn("/bin/sh", ["-c", TIED_TO_PARENT, "sh", ...this.options.command], {
      stdio: ["pipe", "pipe", "pipe"],
      env: brokerEnvironment(process.env),
      detached: true, // Ctrl-C must reach only the member, which stops the broker last
    });
    this.#child = child;
    child.stdin.on("error", () => undefined); // the broker has ended, which "exit" reports
    for (const stream of [child.stdout, child.stderr])
      createInterface({ input: stream }).on("line", (line) => this.#log(line));
    child.once("error", (error) => this.dependencies.failed(error));
    child.once("exit", () => child.stdin.destroy()); // ends a broker whose shell was killed
    child.once("close", (code, signal) => this.#exited(signal ?? `exit code ${code}`));
  }

  /**
   * Resolves once the broker listens at its addresses. Before, another broker may answer there.
   *
   * @throws {BrokerStartError} It ended before, and is not started again.
   */
  async listening(): Promise<void> {
    const timer = this.dependencies.clock.setTimer(LISTEN_MS, () => this.#failStart("it does not listen"));
    await this.#listening.promise.finally(() => timer.cancel());
  }

  /** Lets the broker read its configuration and certificates again. Connections stay. */
  reload(): void {
    this.#child?.stdin?.write("HUP\n");
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#timer?.cancel();
    const child = this.#child;
    if (child === undefined) return;
    const ended = new Promise<void>((resolve) => void child.once("exit", () => resolve()));
    const { clock } = this.dependencies;
    child.stdin?.write("USR2\n");
    const terminate = clock.setTimer(LAME_DUCK_MS, () => child.stdin?.end());
    const kill = clock.setTimer(LAME_DUCK_MS + STOP_MS, () => process.kill(-child.pid!, "SIGKILL"));
    await ended;
    terminate.cancel();
    kill.cancel();
  }

  #exited(how: string): void {
    this.#child = undefined;
    if (this.#isStopping) return;
    if (this.#listeners.size < 2) return this.#failStart(this.#lastError || how);
    const { clock, logger, failed } = this.dependencies;
    const decision = this.#restarts.exited(clock.now());
    if (decision.kind === "give-up") return failed(new Error(`the broker ends again and again (${how})`));
    logger.error("the broker ended: starting it again", { how, inMs: decision.delayMs });
    this.#timer = clock.setTimer(decision.delayMs, () => this.start());
  }

  #failStart(why: string): void {
    this.#isStopping = true;
    this.#child?.stdin?.end();
    this.#listening.reject(new BrokerStartError(`Cannot start the broker: ${why}`));
  }

  #log(line: string): void {
    const [, level = "", message = line] = LINE.exec(line) ?? [];
    const { logger } = this.dependencies;
    const [, listener] = LISTENING.exec(message) ?? [];
    if (listener !== undefined && this.#listeners.add(listener).size === 2) this.#listening.resolve();
    if (level !== "INF" && level !== "DBG" && level !== "WRN") this.#lastError = message;
    if (level === "ERR" || level === "FTL") logger.error(message);
    else if (level === "INF" || level === "DBG" || NEEDLESS_WARNING.test(message)) logger.debug(message);
    else logger.warn(message);
  }
}
