import { pause, startTimer } from "@quorate/base";
import { runHealthChecks, type HealthCheck } from "@quorate/http-server";
import type { Logger } from "@quorate/telemetry";
import { notifySocket, type Notify } from "./notify-socket";

const READY_CHECK_MS = 100;

/** Tells the service manager when this member is ready, that it still works, and when it stops. */
export class ServiceManagerNotifier {
  #isStopping = false;
  #isAlive = true;
  #isChecking = false;

  constructor(
    private readonly notify: Notify,
    /** How often the service manager wants to hear that the process works, in milliseconds; 0: never. */
    private readonly watchdogMs: number,
  ) {}

  /**
   * Takes the variables of the service manager out of `env`, so that no child of this process speaks for it.
   */
  static async fromEnvironment(
    env: NodeJS.ProcessEnv,
    { logger }: { readonly logger: Pick<Logger, "warn"> },
  ): Promise<ServiceManagerNotifier> {
    const { NOTIFY_SOCKET: path, WATCHDOG_USEC: usec = "0", WATCHDOG_PID: pid = String(process.pid) } = env;
    for (const name of ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"]) delete env[name];
    const watchdogMs = Number(pid) === process.pid ? Number(usec) / 1000 : 0;
    return new ServiceManagerNotifier(await notifySocket(path, { logger }), watchdogMs);
  }

  /**
   * Reports that the member is ready as soon as all checks succeed.
   *
   * @param live The checks of `/livez`. While one fails, the service manager's watchdog hears nothing.
   */
  async readyAfter(checks: readonly HealthCheck[], live: readonly HealthCheck[] = []): Promise<void> {
    while (!this.#isStopping) {
      const faults = await new Promise<readonly (string | undefined)[]>((done) =>
        runHealthChecks(checks, done),
      );
      if (this.#isStopping) return;
      if (faults.every((fault) => fault === undefined)) return this.#ready(live);
      await pause(READY_CHECK_MS);
    }
  }

  stopping(): void {
    this.#isStopping = true;
    this.notify("STOPPING=1");
  }

  #ready(live: readonly HealthCheck[]): void {
    this.notify("READY=1");
    if (this.watchdogMs > 0) this.#pingWatchdog(live);
  }

  /**
   * Pings the watchdog regularly. A main thread that hangs sends nothing, and is restarted. systemd advises
   * two pings per watchdog interval.
   */
  #pingWatchdog(live: readonly HealthCheck[]): void {
    startTimer(this.watchdogMs / 2, () => this.#pingWatchdog(live));
    // A check may take longer than the watchdog waits, so the last verdict counts meanwhile.
    if (!this.#isChecking && !this.#isStopping) {
      this.#isChecking = true;
      runHealthChecks(live, (faults) => {
        this.#isChecking = false;
        this.#isAlive = faults.every((fault) => fault === undefined);
      });
    }
    if (this.#isAlive) this.notify("WATCHDOG=1");
  }
}
