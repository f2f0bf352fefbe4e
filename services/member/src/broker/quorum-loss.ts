import { everyBeat, type Clock } from "@quorate/base";
import type { NatsEntrance } from "@quorate/broker";
import type { Logger } from "@quorate/service";
import type { NodeStatus } from "@quorate/wire";

export interface QuorumLossDependencies {
  readonly lameDuck: Pick<NatsEntrance["lameDuck"], "check">;
  readonly status: () => Pick<NodeStatus, "leader" | "members">;
  readonly clock: Clock;
  readonly logger: Pick<Logger, "warn">;
}

const CHECK_MS = 500;
/** After a split vote, the next election begins within two election timeouts. */
const ELECTION_TIMEOUTS = 2;

/** Sends NATS clients to other members while this one has known no leader for longer than an election takes. */
export function sendClientsAwayWithoutQuorum(
  electionTimeoutMs: number,
  { lameDuck, status, clock, logger }: QuorumLossDependencies,
): Disposable {
  // Checks are counted, not time, because this process may have stood still.
  let leaderlessChecks = 0;
  let hasLogged = false;
  const timer = everyBeat(clock, CHECK_MS, () => {
    const { leader, members } = status();
    leaderlessChecks = leader === undefined && members.length > 1 ? leaderlessChecks + 1 : 0;
    hasLogged &&= leaderlessChecks > 0;
    const clients = lameDuck.check(leaderlessChecks * CHECK_MS > ELECTION_TIMEOUTS * electionTimeoutMs);
    if (clients === 0 || hasLogged) return;
    hasLogged = true;
    logger.warn("no leader is known: NATS clients that need one are sent to other members", { clients });
  });
  return { [Symbol.dispose]: () => timer.cancel() };
}
