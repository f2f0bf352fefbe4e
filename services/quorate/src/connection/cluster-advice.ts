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
/** The timeout of an overview request. It is long, because a gateway first waits for unresponsive members. */
const OVERVIEW_TIMEOUT_MS = 3000;
/**
 * The timeout of the overview that `status` uses to compare versions. It is short, so that a member which is
 * down doesn't slow `status`. The versions are then not compared.
 */
const VERSION_CHECK_TIMEOUT_MS = 500;
const WITHOUT_LEADER =
  "Without a leader, this member answers only `get --consistency s`, and that only to clients that need no password.";

/** Returns why a member sees no leader, as far as the overview shows. etcd has no overview. */
export async function leaderlessAdvice(client: Pick<QuorateClient, "inspection">): Promise<Advice> {
  const overview = await client.inspection
    .overview({ timeoutMs: OVERVIEW_TIMEOUT_MS })
    .catch(() => undefined);
  if (overview !== undefined && getRemedyContext(overview).hasLeader)
    return partitionProblem(overview.members.filter(({ role }) => role === "leader"));
  const { text, remedy } =
    (overview && (blockedQuorumProblem(overview) ?? lostClaimProblem(overview))) ??
    noLeaderProblem(overview?.members);
  return { text, remedy: `${remedy} ${WITHOUT_LEADER}` };
}

/**
 * Returns the hints and the sites for the status of a cluster. The list of members is only known while there
 * is a leader.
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
  const versions = overview && versionProblem(overview.members);
  const witness = overview && witnessProblem(overview.members);
  const advice = [
    ...(await clusterAdvice(members, connection, status)),
    ...[versions, witness].filter((problem) => problem !== undefined),
  ];
  return { advice, sites: groupBySite(overview?.members ?? []) };
}

/**
 * Returns hints about the numbers of voters and brokers of a running cluster. The brokers of a development
 * cluster are not counted, because it always has a single one.
 */
export async function clusterAdvice(
  members: readonly Pick<Member, "isLearner">[],
  { servers, isDevelopment, tls }: ConnectionInfo,
  { witness }: Pick<MemberStatus, "witness"> = {},
): Promise<Advice[]> {
  const voters = members.filter(({ isLearner }) => !isLearner).length;
  const brokers = isDevelopment ? undefined : await countIndependentBrokers(servers, BROKER_TIMEOUT_MS, tls);
  return [
    voterCountAdvice(voters, witness !== undefined),
    brokers === undefined ? undefined : brokerCountAdvice(voters, brokers),
  ].filter((advice) => advice !== undefined);
}

function lostClaimProblem({ members }: Overview): Advice | undefined {
  const problem = witnessProblem(members);
  return problem?.state === "error"
    ? { ...problem, text: `the witness stops this member: ${problem.text}` }
    : undefined;
}
