import { pause, startTimer } from "@quorate/base";
import { runHealthChecks, type HealthCheck } from "@quorate/http-server";
import type { Logger } from "@quorate/telemetry";
import { notifySocket, type Notify } from "./notify-socket";

const READY_CHECK_INTERVAL_MS = 100;

/** Tells the service manager when this member is ready, that it still works, and when it stops. */
export class ServiceManagerNotifier {
  #isStopping = false;
  #passedLastLivenessCheck = true;
  #isLivenessCheckRunning = false;

  constructor(
    private readonly notify: Notify,
    /** How often the service manager wants to hear that the process works, in milliseconds; 0: never. */
    private readonly watchdogMs: number,
  ) {}

  /**
   * Creates a notifier from systemd's environment variables. The variables are removed from `env`, so that no
   * child process can send notifications in this process's name.
   */
  static async fromEnvironment(
    env: NodeJS.ProcessEnv,
    { logger }: { readonly logger: Pick<Logger, "warn"> },
  ): Promise<ServiceManagerNotifier> {
    const {
      NOTIFY_SOCKET: path,
      WATCHDOG_USEC: watchdogMicroseconds = "0",
      WATCHDOG_PID: watchedPid = String(process.pid),
    } = env;
    for (const name of ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"]) delete env[name];
    const watchdogMs = Number(watchedPid) === process.pid ? Number(watchdogMicroseconds) / 1000 : 0;
    return new ServiceManagerNotifier(await notifySocket(path, { logger }), watchdogMs);
  }

  /**
   * Reports to the service manager that the member is ready, as soon as all `checks` succeed.
   *
   * @param livenessChecks The checks of `/livez`. While one of them fails, the service manager's watchdog
   *   gets no pings.
   */
  async readyAfter(
    checks: readonly HealthCheck[],
    livenessChecks: readonly HealthCheck[] = [],
  ): Promise<void> {
    while (!this.#isStopping) {
      const failureReasons = await new Promise<readonly (string | undefined)[]>((done) =>
        runHealthChecks(checks, done),
      );
      if (this.#isStopping) return;
      if (failureReasons.every((fault) => fault === undefined)) return this.#reportReady(livenessChecks);
      await pause(READY_CHECK_INTERVAL_MS);
    }
  }

  /** Tells the service manager that the member is shutting down. */
  stopping(): void {
    this.#isStopping = true;
    this.notify("STOPPING=1");
  }

  #reportReady(livenessChecks: readonly HealthCheck[]): void {
    this.notify("READY=1");
    if (this.watchdogMs > 0) this.#pingWatchdog(livenessChecks);
  }

  /**
   * Pings the service manager's watchdog, twice per watchdog interval as systemd advises. If the main thread
   * hangs, the pings stop, and the service manager restarts the process.
   */
  #pingWatchdog(livenessChecks: readonly HealthCheck[]): void {
    startTimer(this.watchdogMs / 2, () => this.#pingWatchdog(livenessChecks));
    // A liveness check may take longer than the watchdog interval. So the checks run in the background, and
    // the ping depends on their last result.
    if (!this.#isLivenessCheckRunning && !this.#isStopping) {
      this.#isLivenessCheckRunning = true;
      runHealthChecks(livenessChecks, (failureReasons) => {
        this.#isLivenessCheckRunning = false;
        this.#passedLastLivenessCheck = failureReasons.every((fault) => fault === undefined);
      });
    }
    if (this.#passedLastLivenessCheck) this.notify("WATCHDOG=1");
  }
}
