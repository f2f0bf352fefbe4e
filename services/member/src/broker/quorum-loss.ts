import { setAlignedInterval, type Clock } from "@quorate/base";
import type { NatsProxy } from "@quorate/broker";
import type { Logger } from "@quorate/telemetry";
import { leaderLostAfterMs, type NodeStatus } from "@quorate/wire";

export interface QuorumLossDependencies {
  readonly lameDuck: Pick<NatsProxy["lameDuck"], "check">;
  readonly status: () => Pick<NodeStatus, "leader" | "members" | "witness">;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const CHECK_MS = 500;

/**
 * Sends NATS clients to other members while this one has known no leader for longer than a failover takes.
 */
export function redirectClientsOnQuorumLoss(
  electionTimeoutMs: number,
  { lameDuck, status, clock, logger }: QuorumLossDependencies,
): Disposable {
  // This counts checks instead of time, because the process may have been paused.
  let leaderlessChecks = 0;
  let hasLogged = false;
  const timer = setAlignedInterval(clock, CHECK_MS, () => {
    const { leader, members, witness } = status();
    leaderlessChecks = leader === undefined && members.length > 1 ? leaderlessChecks + 1 : 0;
    hasLogged &&= leaderlessChecks > 0;
    // Clients are redirected one election timeout before their streams would be ended for lack of a leader.
    // Extra time for the witness to break a tie is allowed only while the witness can still be claimed.
    const graceMs = leaderLostAfterMs(electionTimeoutMs, witness === "open") - electionTimeoutMs;
    const redirectedClientCount = lameDuck.check(leaderlessChecks * CHECK_MS > graceMs);
    if (redirectedClientCount === 0 || hasLogged) return;
    hasLogged = true;
    logger.warn("no leader is known: NATS clients that need one are sent to other members", {
      clients: redirectedClientCount,
    });
  });
  return { [Symbol.dispose]: () => timer.cancel() };
}
