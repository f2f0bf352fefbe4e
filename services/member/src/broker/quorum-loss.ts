import { setAlignedInterval, type Clock } from "@quorate/base";
import type { NatsProxy } from "@quorate/broker";
import type { Logger } from "@quorate/telemetry";
import { leaderLostAfterMs, type NodeStatus } from "@quorate/wire";

export interface QuorumLossDependencies {
  /**
   * The NATS proxy's lame-duck mode, which sends clients to other members. `check` returns the number of such
   * clients.
   */
  readonly lameDuck: Pick<NatsProxy["lameDuck"], "check">;
  readonly status: () => Pick<NodeStatus, "leader" | "members" | "witness">;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const LEADER_CHECK_INTERVAL_MS = 500;

/**
 * Sends NATS clients to other members when this member has been without a leader for longer than a failover
 * takes.
 */
export function redirectClientsOnQuorumLoss(
  electionTimeoutMs: number,
  { lameDuck, status, clock, logger }: QuorumLossDependencies,
): Disposable {
  // The time without a leader is measured by counting checks, so that a pause of this process doesn't add to
  // it.
  let leaderlessChecks = 0;
  let hasLoggedRedirect = false;
  const timer = setAlignedInterval(clock, LEADER_CHECK_INTERVAL_MS, () => {
    const { leader, members, witness } = status();
    leaderlessChecks = leader === undefined && members.length > 1 ? leaderlessChecks + 1 : 0;
    hasLoggedRedirect &&= leaderlessChecks > 0;
    // Redirect the clients one election timeout before the gateway would end their streams for lack of a
    // leader. If the witness can still be claimed ("open"), wait longer, because it may yet break the tie.
    const graceMs = leaderLostAfterMs(electionTimeoutMs, witness === "open") - electionTimeoutMs;
    const redirectedClientCount = lameDuck.check(leaderlessChecks * LEADER_CHECK_INTERVAL_MS > graceMs);
    if (redirectedClientCount === 0 || hasLoggedRedirect) return;
    hasLoggedRedirect = true;
    logger.warn("no leader is known: NATS clients that need one are sent to other members", {
      clients: redirectedClientCount,
    });
  });
  return { [Symbol.dispose]: () => timer.cancel() };
}
