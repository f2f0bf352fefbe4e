import { hideCredentials, messageOf } from "@quorate/base";
import { AccessError, type QuorateClient } from "@quorate/client";
import { leaderlessAdvice } from "./cluster-advice";
import { clustersHeard } from "./clusters-heard";
import type { ConnectionFlags } from "./cluster-address";
import { clusterAddressOf, endpointFlagsOf } from "./cluster-resolver";
import { withClient } from "./connection";
import { failureBehind } from "./error-advice";
import { silentMembers } from "./silent-home";

const STATUS_MS = 2000;
/** The first overview after a pause can take almost three seconds. */
const OVERVIEW_MS = 3500;
const NO_MEMBER =
  "no member answers it. Start the members. If they have formed a new cluster, such as from a backup, restart all separate gateways and fan-outs.";

/** Returns why a call had no response in time, and what to do, after looking at the cluster once more. */
export async function reasonForNoAnswer(given: ConnectionFlags): Promise<string> {
  const flags = { ...given, healthIsEnough: true, isOverviewOptional: true };
  const [leaderId, silent] = await Promise.all([
    leaderOf(flags).catch((error: unknown) =>
      error instanceof AccessError ? "refused" : lostAnswersIn(error),
    ),
    withClient(flags, (client) => silentMembers(client, { timeoutMs: OVERVIEW_MS })).catch(() => undefined),
  ]);
  if (leaderId === "refused")
    return "A member answers, but it may see no leader. `status` tells that to a --user with a valid password.";
  if (typeof leaderId === "string") return `${capitalized(leaderId)}.`;
  if (leaderId === 0n) {
    const { text, remedy } = await withClient(flags, leaderlessAdvice);
    return `${capitalized(text)}. ${remedy}`;
  }
  if (leaderId !== undefined)
    return "The cluster works, but this call took too long. Try again, or wait longer with --timeout SECONDS.";
  if (Array.isArray(silent))
    return `The gateway runs, but gets no answer from ${silent.join(", ")}. Its status and snapshots need its --home-member. Run \`quorate doctor\` for the next step.`;
  const endpoints = endpointFlagsOf(flags, process.env)?.endpoints;
  if (endpoints !== undefined)
    return silent === "all"
      ? `A gateway runs at ${hideCredentials(endpoints)}, but ${NO_MEMBER}`
      : `Nothing answers at ${hideCredentials(endpoints)}. The member may be stopped or hang, or this machine may not reach it.`;
  const address = await clusterAddressOf(flags);
  const heard = await clustersHeard(address).catch((): string[] => []);
  const { cluster, servers } = address;
  const where = hideCredentials(servers);
  if (heard.includes(cluster))
    return `A gateway of the cluster "${cluster}" runs at ${where}, but ${NO_MEMBER}`;
  const missing = `No gateway of a cluster "${cluster}" answers at ${where}.`;
  return heard.length === 0
    ? `${missing} Start the cluster, or choose another with --cluster or --nats-url.`
    : `${missing} These clusters do: ${heard.join(", ")}. Choose one with --cluster.`;
}

/** Returns the client library's explanation of why no response arrives, if it has one. */
function lostAnswersIn(error: unknown): string | undefined {
  if (failureBehind(error) !== "answers-lost") return undefined;
  return messageOf(error).replace("context deadline exceeded: ", "");
}

function leaderOf(flags: ConnectionFlags): Promise<bigint> {
  const status = async (client: QuorateClient): Promise<bigint> =>
    (await client.status({ timeoutMs: STATUS_MS })).leaderId;
  return withClient(flags, status);
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
