// A broker's INFO doesn't contain its `ping_interval`, and a service can't observe it, because a broker
// doesn't ping a client that sends something. So this file opens a connection that only answers pings, and
// measures the time between the first two.
import type { Clock, Timer } from "@quorate/base";
import { Events } from "nats";
import { internalsOf } from "./client-internals";
import { dial } from "./nats-transport";
import type { NatsTransportOptions } from "./options";

/** A broker sends its first ping within this time after the login, whatever its interval is. */
const FIRST_PING_MS = 2400;
/** The time that a ping may be late on a busy machine. */
const PING_TOLERANCE_MS = 1000;

/** How often a broker pings its clients. */
export interface PingInterval {
  /** The broker's name. */
  readonly broker: string;
  /** `Infinity`: longer than the caller has waited. */
  readonly intervalMs: number;
}

/**
 * Measures the ping interval of the broker at the one address in `options.servers`. It takes up to 3.4 s
 * longer than `intervalMsMax`.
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
  const broker = connection.info?.server_name ?? "";
  let timer: Timer | undefined;
  try {
    return await new Promise((resolve) => {
      let firstAt: number | undefined;
      timer = clock.setTimer(FIRST_PING_MS + intervalMsMax + PING_TOLERANCE_MS, () =>
        // Without any ping, the broker hangs, or a proxy answers in its place.
        resolve(firstAt === undefined ? undefined : { broker, intervalMs: Infinity }),
      );
      internals.onPing(() => {
        if (firstAt === undefined) firstAt = clock.now();
        else resolve({ broker, intervalMs: clock.now() - firstAt });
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
