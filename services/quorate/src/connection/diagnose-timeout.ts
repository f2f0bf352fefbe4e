import { hideCredentials, messageOf } from "@quorate/base";
import { AccessError, type QuorateClient } from "@quorate/client";
import { leaderlessAdvice } from "./cluster-advice";
import { findRespondingClusters } from "./responding-clusters";
import type { ConnectionFlags } from "./cluster-address";
import { resolveClusterAddress, resolveEndpointFlags } from "./cluster-resolver";
import { withClient } from "./connection";
import { underlyingFailure } from "./error-advice";
import { findUnresponsiveMembers } from "./unresponsive-members";

const STATUS_TIMEOUT_MS = 2000;
/**
 * The timeout for fetching the cluster overview. The first such request after an idle period can take almost
 * three seconds.
 */
const OVERVIEW_TIMEOUT_MS = 3500;
const NO_MEMBER_RESPONDS_TEXT =
  "no member answers it. Start the members. If they have formed a new cluster, such as from a backup, restart all separate gateways and fan-outs.";

/** Queries the cluster to find out why a call timed out, and returns the reason with advice. */
export async function diagnoseTimeout(connectionFlags: ConnectionFlags): Promise<string> {
  const flags = { ...connectionFlags, healthIsEnough: true, isOverviewOptional: true };
  const [leaderIdOrReason, unresponsiveMembers] = await Promise.all([
    fetchLeaderId(flags).catch((error: unknown) =>
      error instanceof AccessError ? "refused" : lostResponsesExplanation(error),
    ),
    withClient(flags, (client) => findUnresponsiveMembers(client, { timeoutMs: OVERVIEW_TIMEOUT_MS })).catch(
      () => undefined,
    ),
  ]);
  if (leaderIdOrReason === "refused")
    return "A member answers, but it may see no leader. `status` tells that to a --user with a valid password.";
  if (typeof leaderIdOrReason === "string") return `${capitalized(leaderIdOrReason)}.`;
  if (leaderIdOrReason === 0n) {
    const { text, remedy } = await withClient(flags, leaderlessAdvice);
    return `${capitalized(text)}. ${remedy}`;
  }
  if (leaderIdOrReason !== undefined)
    return "The cluster works, but this call took too long. Try again, or wait longer with --timeout SECONDS.";
  if (Array.isArray(unresponsiveMembers))
    return `The gateway runs, but gets no answer from ${unresponsiveMembers.join(", ")}. Its status and snapshots need its --home-member. Run \`quorate doctor\` for the next step.`;
  const endpoints = resolveEndpointFlags(flags, process.env)?.endpoints;
  if (endpoints !== undefined)
    return unresponsiveMembers === "all"
      ? `A gateway runs at ${hideCredentials(endpoints)}, but ${NO_MEMBER_RESPONDS_TEXT}`
      : `Nothing answers at ${hideCredentials(endpoints)}. The member may be stopped or hang, or this machine may not reach it.`;
  const address = await resolveClusterAddress(flags);
  const respondingClusters = await findRespondingClusters(address).catch((): string[] => []);
  const { cluster, servers } = address;
  const shownServers = hideCredentials(servers);
  if (respondingClusters.includes(cluster))
    return `A gateway of the cluster "${cluster}" runs at ${shownServers}, but ${NO_MEMBER_RESPONDS_TEXT}`;
  const noGatewayRespondsText = `No gateway of a cluster "${cluster}" answers at ${shownServers}.`;
  return respondingClusters.length === 0
    ? `${noGatewayRespondsText} Start the cluster, or choose another with --cluster or --nats-url.`
    : `${noGatewayRespondsText} These clusters do: ${respondingClusters.join(", ")}. Choose one with --cluster.`;
}

/**
 * Returns the client library's explanation if it has detected that responses are being lost, and otherwise
 * `undefined`.
 */
function lostResponsesExplanation(error: unknown): string | undefined {
  if (underlyingFailure(error) !== "answers-lost") return undefined;
  return messageOf(error).replace("context deadline exceeded: ", "");
}

function fetchLeaderId(flags: ConnectionFlags): Promise<bigint> {
  const requestLeaderId = async (client: QuorateClient): Promise<bigint> =>
    (await client.status({ timeoutMs: STATUS_TIMEOUT_MS })).leaderId;
  return withClient(flags, requestLeaderId);
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
