import type { Clock, Timer } from "@quorate/base";

export interface LameDuckOptions {
  /**
   * Finishes any work that still needs the old connection, such as a leadership transfer, before the client
   * moves to another broker.
   */
  readonly beforeMove: () => Promise<void>;
  /** The maximum time for `beforeMove` and the flush together, in milliseconds. */
  readonly withinMs: number;
}

/**
 * Disconnects from a broker in lame-duck mode, after finishing pending work. The broker would eventually
 * close the connections itself, but without leaving time for last messages, and the `nats` library only
 * reports the mode. A lame-duck broker accepts no new connections, so the library reconnects to another
 * broker.
 *
 * @param broker `flush` sends pending messages; `leave` closes the connection, after which the library
 *   reconnects.
 */
export async function leaveLameDuck(
  { beforeMove, withinMs }: LameDuckOptions,
  broker: { flush(): Promise<void>; leave(): void },
  { clock }: { readonly clock: Clock },
): Promise<void> {
  let timer: Timer | undefined;
  const timeout = new Promise<void>((resolve) => {
    timer = clock.setTimer(withinMs, resolve);
  });
  // An error here means that the broker is already gone.
  const pendingWorkDone = beforeMove()
    .then(() => broker.flush())
    .catch(() => undefined);
  await Promise.race([pendingWorkDone, timeout]);
  timer?.cancel();
  broker.leave();
}
