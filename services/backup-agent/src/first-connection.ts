import { type Clock, messageOf, pause } from "@quorate/base";
import type { Transport } from "@quorate/transport";

export interface FirstConnectionOptions {
  /** Time after which no further attempt starts, in milliseconds. Default: no limit. */
  readonly brokerWaitMs?: number | undefined;
  readonly brokerCredentials?: string | undefined;
}

export interface FirstConnectionDependencies {
  readonly clock: Clock;
  /** Makes one attempt, with the current credentials. */
  readonly connect: () => Promise<Transport>;
  /** Called whenever the reason for the wait changes. */
  readonly onWaiting: (reason: string) => void;
  readonly signal: AbortSignal;
}

const PAUSE_MS = 1000;

/**
 * Waits for a broker that accepts the agent. A member that starts beside the agent may need minutes to start
 * its broker, and writes a new secret for it.
 *
 * @returns `undefined` if `signal` was aborted.
 * @throws The error of `connect`, if waiting can't help or the time is over.
 */
export async function waitForBroker(
  { brokerWaitMs = Infinity, brokerCredentials }: FirstConnectionOptions,
  { clock, connect, onWaiting: waiting, signal }: FirstConnectionDependencies,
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
        // The file of the secret is empty for a moment while a member writes it, so an invalid one is read
        // twice.
        (code === "broker-access" && (cause?.code === "ENOENT" || reason !== lastReason));
      if (!mayBeTransient || clock.now() >= deadline) throw error;
      if (reason !== lastReason) waiting(reason);
      lastReason = reason;
    }
    await pause(PAUSE_MS, clock);
  }
  return undefined;
}
