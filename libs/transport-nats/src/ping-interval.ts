// Measures a broker's `ping_interval`. The INFO doesn't contain the interval, and a service can't observe it,
// because a broker doesn't ping a client that sends messages. So this module opens an idle connection that
// only answers pings, and measures the time between the first two pings.
import type { Clock, Timer } from "@quorate/base";
import { Events } from "nats";
import { internalsOf } from "./client-internals";
import { dial } from "./nats-transport";
import type { NatsTransportOptions } from "./options";

/** A broker sends its first ping within this time after the login, whatever its interval is. */
const FIRST_PING_DELAY_MS_MAX = 2400;
/** The time that a ping may be late on a busy machine. */
const PING_TOLERANCE_MS = 1000;

/** How often a broker pings its clients. */
export interface PingInterval {
  /** The broker's name. */
  readonly broker: string;
  /** The measured interval, or `Infinity` if it is longer than the caller was willing to wait. */
  readonly intervalMs: number;
}

/**
 * Measures the ping interval of the broker at the one address in `options.servers`. The call takes up to
 * `intervalMsMax` plus 3.4 s (`FIRST_PING_DELAY_MS_MAX` and `PING_TOLERANCE_MS`).
 *
 * @returns `undefined` if the connection has ended too early.
 * @throws As `NatsTransport.connect` does.
 */
export async function measurePingInterval(
  options: NatsTransportOptions,
  intervalMsMax: number,
  clock: Clock,
): Promise<PingInterval | undefined> {
  const { connection } = await dial({ ...options, onlyGivenServers: true }, clock);
  const internals = internalsOf(connection);
  const brokerName = connection.info?.server_name ?? "";
  let timer: Timer | undefined;
  try {
    return await new Promise((resolve) => {
      let firstPingAt: number | undefined;
      timer = clock.setTimer(FIRST_PING_DELAY_MS_MAX + intervalMsMax + PING_TOLERANCE_MS, () =>
        // If no ping has arrived at all, the broker hangs or a proxy answers in its place, so the interval is
        // unknown.
        resolve(firstPingAt === undefined ? undefined : { broker: brokerName, intervalMs: Infinity }),
      );
      internals.onPing(() => {
        if (firstPingAt === undefined) firstPingAt = clock.now();
        else resolve({ broker: brokerName, intervalMs: clock.now() - firstPingAt });
      });
      internals.onStatus(({ type }) => {
        if (type === Events.Disconnect) resolve(undefined);
      });
    });
  } finally {
    timer?.cancel();
    const closed = connection.close();
    internals.destroySocket();
    await closed;
  }
}
