/** Takes the result of a check: the fault, or `undefined` if there is none. */
export type HealthVerdict = (fault: string | undefined) => void;

/** One part of a probe such as `/readyz`. */
export interface HealthCheck {
  /** Part of the URL, as in `/readyz/NAME`, and a value for `?exclude=`. */
  readonly name: string;
  /** Calls `verdict` once, now or later. */
  run(verdict: HealthVerdict): void;
}

/** Makes a check with an immediate result. @param fault Returns the fault, or `undefined` if there is none. */
export function instantCheck(name: string, fault: () => string | undefined): HealthCheck {
  return { name, run: (verdict) => verdict(fault()) };
}

/**
 * Makes a process "not ready" as soon as it was asked to stop. It still serves for a while, so that load balancers can move
 * clients to other processes first.
 */
export class StopNotice {
  #isStopping = false;

  readonly check = instantCheck("not_stopping", () =>
    this.#isStopping ? "this process was asked to end" : undefined,
  );

  get isStopping(): boolean {
    return this.#isStopping;
  }

  give(): void {
    this.#isStopping = true;
  }
}

/** @param status Returns the status of the transport. */
export function brokerCheck(status: () => string): HealthCheck {
  return instantCheck("broker_connection", () =>
    status() === "connected" ? undefined : "no connection to a broker",
  );
}
