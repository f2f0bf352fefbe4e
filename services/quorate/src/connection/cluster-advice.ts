import type { Member, MemberStatus, QuorateClient } from "@quorate/client";
import {
  partitionProblem,
  blockedQuorumProblem,
  noLeaderProblem,
  groupBySite,
  getRemedyContext,
  versionProblem,
  witnessProblem,
  type Overview,
  type SiteOverview,
} from "@quorate/inspection";
import { brokerCountAdvice, voterCountAdvice, type Advice } from "@quorate/options";
import { countIndependentBrokers } from "@quorate/transport-nats";
import type { ConnectionInfo } from "./connection";

const BROKER_TIMEOUT_MS = 1000;
/**
 * The timeout for fetching the cluster overview. It is long, because the gateway waits for unresponsive
 * members before it responds.
 */
const OVERVIEW_TIMEOUT_MS = 3000;
/**
 * The timeout for fetching the cluster overview when `quorate status` compares the members' versions. The
 * timeout is short, so that a member that is down doesn't slow the command. If it expires, the comparison is
 * skipped.
 */
const VERSION_CHECK_TIMEOUT_MS = 500;
const WITHOUT_LEADER_NOTE =
  "Without a leader, this member answers only `get --consistency s`, and that only to clients that need no password.";

/**
 * Explains why a member sees no leader, based on the cluster overview. If there is no overview, as with an
 * etcd server, the advice is generic.
 */
export async function leaderlessAdvice(client: Pick<QuorateClient, "inspection">): Promise<Advice> {
  const overview = await client.inspection
    .overview({ timeoutMs: OVERVIEW_TIMEOUT_MS })
    .catch(() => undefined);
  if (overview !== undefined && getRemedyContext(overview).hasLeader)
    return partitionProblem(overview.members.filter(({ role }) => role === "leader"));
  const { text, remedy } =
    (overview && (blockedQuorumProblem(overview) ?? witnessErrorProblem(overview))) ??
    noLeaderProblem(overview?.members);
  return { text, remedy: `${remedy} ${WITHOUT_LEADER_NOTE}` };
}

/**
 * Returns the advice and the list of sites that `quorate status` prints. Without a leader the members can't
 * be listed, so the result is then only advice about the missing leader.
 */
export async function statusRemarks(
  client: Pick<QuorateClient, "members" | "inspection">,
  status: Pick<MemberStatus, "leaderId" | "witness">,
  connection: ConnectionInfo,
): Promise<{ readonly advice: Advice[]; readonly sites: SiteOverview[] }> {
  if (status.leaderId === 0n) return { advice: [await leaderlessAdvice(client)], sites: [] };
  const [members, overview] = await Promise.all([
    client.members(),
    client.inspection.overview({ timeoutMs: VERSION_CHECK_TIMEOUT_MS }).catch(() => undefined),
  ]);
  const versionAdvice = overview && versionProblem(overview.members);
  const witnessAdvice = overview && witnessProblem(overview.members);
  const advice = [
    ...(await clusterAdvice(members, connection, status)),
    ...[versionAdvice, witnessAdvice].filter((problem) => problem !== undefined),
  ];
  return { advice, sites: groupBySite(overview?.members ?? []) };
}

/**
 * Returns advice about the number of voters and the number of brokers in a running cluster. A development
 * cluster always has one broker, so it gets no advice about brokers.
 */
export async function clusterAdvice(
  members: readonly Pick<Member, "isLearner">[],
  { servers, isDevelopment, tls }: ConnectionInfo,
  { witness }: Pick<MemberStatus, "witness"> = {},
): Promise<Advice[]> {
  const voterCount = members.filter(({ isLearner }) => !isLearner).length;
  const brokerCount = isDevelopment
    ? undefined
    : await countIndependentBrokers(servers, BROKER_TIMEOUT_MS, tls);
  return [
    voterCountAdvice(voterCount, witness !== undefined),
    brokerCount === undefined ? undefined : brokerCountAdvice(voterCount, brokerCount),
  ].filter((advice) => advice !== undefined);
}

function witnessErrorProblem({ members }: Overview): Advice | undefined {
  const problem = witnessProblem(members);
  return problem?.state === "error"
    ? { ...problem, text: `the witness stops this member: ${problem.text}` }
    : undefined;
}
