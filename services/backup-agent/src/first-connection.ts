import { type Clock, messageOf, pause } from "@quorate/base";
import type { Transport } from "@quorate/transport";

export interface FirstConnectionOptions {
  /** How long to keep trying to connect to a broker, in milliseconds. Default: no limit. */
  readonly brokerWaitMs?: number | undefined;
  readonly brokerCredentials?: string | undefined;
}

export interface FirstConnectionDependencies {
  readonly clock: Clock;
  /** Makes one connection attempt, with the current credentials. */
  readonly connect: () => Promise<Transport>;
  /** Called whenever the reason for the wait changes. */
  readonly onWaiting: (reason: string) => void;
  readonly signal: AbortSignal;
}

const RETRY_DELAY_MS = 1000;

/**
 * Retries until a NATS broker accepts the agent's connection. A member that starts at the same time as the
 * agent may need minutes to start its broker, and writes a new secret for that broker.
 *
 * @returns The connection, or `undefined` if `signal` was aborted.
 * @throws The error of `connect`, if retrying can't help or `brokerWaitMs` has passed.
 */
export async function waitForBroker(
  { brokerWaitMs = Infinity, brokerCredentials }: FirstConnectionOptions,
  { clock, connect, onWaiting, signal }: FirstConnectionDependencies,
): Promise<Transport | undefined> {
  const deadline = clock.now() + brokerWaitMs;
  let lastReason: string | undefined;
  while (!signal.aborted) {
    try {
      return await connect();
    } catch (error) {
      const { code, cause } = error as { readonly code?: string; readonly cause?: NodeJS.ErrnoException };
      const reason = messageOf(error);
      const mayBeTransient =
        code === "broker-unreachable" ||
        (code === "broker-refused" && brokerCredentials !== undefined) ||
        // The secret file is briefly empty while a member writes it. So an invalid secret is fatal only if
        // the same error occurs twice in a row.
        (code === "broker-access" && (cause?.code === "ENOENT" || reason !== lastReason));
      if (!mayBeTransient || clock.now() >= deadline) throw error;
      if (reason !== lastReason) onWaiting(reason);
      lastReason = reason;
    }
    await pause(RETRY_DELAY_MS, clock);
  }
  return undefined;
}
