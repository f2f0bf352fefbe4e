import { everyBeat, type Clock } from "@quorate/base";
import type { NatsEntrance } from "@quorate/broker";
import type { Logger } from "@quorate/telemetry";
import { leaderLostAfterMs, type NodeStatus } from "@quorate/wire";

export interface QuorumLossDependencies {
  readonly lameDuck: Pick<NatsEntrance["lameDuck"], "check">;
  readonly status: () => Pick<NodeStatus, "leader" | "members" | "witness">;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const CHECK_MS = 500;

/** Sends NATS clients to other members while this one has known no leader for longer than a failover takes. */
export function sendClientsAwayWithoutQuorum(
  electionTimeoutMs: number,
  { lameDuck, status, clock, logger }: QuorumLossDependencies,
): Disposable {
  // Checks are counted, not time, because this process may have stood still.
  let leaderlessChecks = 0;
  let hasLogged = false;
  const timer = everyBeat(clock, CHECK_MS, () => {
    const { leader, members, witness } = status();
    leaderlessChecks = leader === undefined && members.length > 1 ? leaderlessChecks + 1 : 0;
    hasLogged &&= leaderlessChecks > 0;
    // Clients move an election timeout before their streams would end, and don't wait for a claim that can't come.
    const patienceMs = leaderLostAfterMs(electionTimeoutMs, witness === "open") - electionTimeoutMs;
    const clients = lameDuck.check(leaderlessChecks * CHECK_MS > patienceMs);
    if (clients === 0 || hasLogged) return;
    hasLogged = true;
    logger.warn("no leader is known: NATS clients that need one are sent to other members", { clients });
  });
  return { [Symbol.dispose]: () => timer.cancel() };
}
