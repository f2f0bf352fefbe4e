/** Receives the result of a health check: the reason for its failure, or `undefined` if it has passed. */
export type HealthResultCallback = (fault: string | undefined) => void;

/** A named health check. A probe endpoint such as `/readyz` runs several checks. */
export interface HealthCheck {
  /** The check's name, as used in the URL `/readyz/NAME` and in `?exclude=NAME`. */
  readonly name: string;
  /** Runs the check, and calls `done` once, synchronously or later. */
  run(done: HealthResultCallback): void;
}

/**
 * Creates a health check that completes synchronously.
 *
 * @param findFault Returns the reason for a failure, or `undefined` if the check passes.
 */
export function synchronousCheck(name: string, findFault: () => string | undefined): HealthCheck {
  return { name, run: (done) => done(findFault()) };
}

/**
 * A readiness check that fails once the process begins to shut down. The process still serves for a while, so
 * that load balancers can move clients to other processes first.
 */
export class ShutdownState {
  #isStopping = false;

  readonly check = synchronousCheck("not_stopping", () =>
    this.#isStopping ? "this process was asked to end" : undefined,
  );

  get isStopping(): boolean {
    return this.#isStopping;
  }

  beginShutdown(): void {
    this.#isStopping = true;
  }
}

/**
 * Creates a check that fails while the process has no broker connection.
 *
 * @param transportStatus Returns the status of the transport.
 */
export function brokerCheck(transportStatus: () => string): HealthCheck {
  return synchronousCheck("broker_connection", () =>
    transportStatus() === "connected" ? undefined : "no connection to a broker",
  );
}
