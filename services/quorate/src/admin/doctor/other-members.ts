import { hexId, messageOf } from "@quorate/base";
import { QuorateError, type MemberStatus, type QuorateClient } from "@quorate/client";
import { remedyFields, assessQuorum, type Overview, type Problem } from "@quorate/inspection";
import { compareCopies, isSameCluster, type Relation } from "@quorate/lineage";
import type { Finding } from "@quorate/options";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { withClient } from "../../connection/connection";
import { withEtcdctlVariables } from "../../endpoints/endpoint-settings";
import { describeRunningCopy } from "../running-copy";
import { probeTls } from "./handshake";

/** The result of a status request to a client address. */
export interface StatusProbe {
  readonly url: string;
  readonly status: MemberStatus | undefined;
  /** Why there is no status. */
  readonly failure: string | undefined;
  /**
   * True if the request failed because the address uses TLS, and the user gave no CA or no client
   * certificate. The failure is then not the member's fault.
   */
  readonly needsTlsFiles?: boolean;
}

/**
 * Returns true if a TLS handshake at `url` would fail because the user gave no client certificate. Such a
 * handshake would put a warning in the member's log, so the caller relies on the cluster overview instead.
 */
export function lacksClientCertificate(
  url: string,
  flags: ConnectionFlags,
  overview: Overview | undefined,
): boolean {
  const gateways = overview?.details?.gateways ?? [];
  return (
    url.startsWith("https:") &&
    withEtcdctlVariables(flags, process.env).cert === undefined &&
    gateways.length > 0 &&
    gateways.every(({ certificates }) => certificates.some(({ flag }) => flag === "--trusted-ca-file"))
  );
}

/**
 * Requests a member's status at its client address. This bypasses the brokers, because they may be
 * partitioned or belong to another cluster.
 */
export async function probeStatus(
  url: string,
  flags: ConnectionFlags,
  overview: Overview | undefined,
): Promise<StatusProbe> {
  if (lacksClientCertificate(url, flags, overview))
    return { url, status: undefined, failure: `${url} demands a client certificate`, needsTlsFiles: true };
  const untrustedReason = await describeUntrustedCertificate(url, flags);
  if (untrustedReason !== undefined)
    return { url, status: undefined, failure: untrustedReason, needsTlsFiles: true };
  try {
    return { url, status: await withClientAt(url, flags, (client) => client.status()), failure: undefined };
  } catch (error) {
    const isTimeout = error instanceof QuorateError && error.code === "DEADLINE_EXCEEDED";
    const failure = isTimeout ? `it doesn't answer at ${url}` : messageOf(error).replace(/\.$/, "");
    return { url, status: undefined, failure };
  }
}

/**
 * Returns an explanation if the member's certificate is from a private CA, and the user hasn't given
 * `--cacert`.
 */
async function describeUntrustedCertificate(
  urls: string,
  flags: ConnectionFlags,
): Promise<string | undefined> {
  const { cacert, cert, key, insecureSkipTlsVerify } = withEtcdctlVariables(flags, process.env);
  if (cacert !== undefined || insecureSkipTlsVerify === true) return undefined;
  for (const url of urls.split(",")) {
    const handshake = url.startsWith("https:") ? await probeTls(url, { cert, key }, "server") : undefined;
    if (handshake?.isUntrusted !== true) return undefined;
  }
  return `the certificate of ${urls} is not signed by a trusted CA: give that CA with --cacert`;
}

export function fetchOverviewAt(url: string, flags: ConnectionFlags): Promise<Overview | undefined> {
  return withClientAt(url, flags, (client) => client.inspection.overview()).catch(() => undefined);
}

/** Describes another cluster in a split-brain message, by how its data relate to those of this cluster. */
const RELATION_TEXTS: Readonly<Record<Relation, string>> = {
  unrelated: "which has other data",
  equal: "which has the same data",
  behind: "which quorate recover has replaced by this one. It has no writes that this one lacks",
  ahead: "by which quorate recover has replaced this one. This one has no writes that it lacks",
  diverged: "which quorate recover has split from this one. Each may have writes that the other lacks",
};

/**
 * Detects a split brain: returns a problem if the responses come from more than one cluster.
 *
 * @param connectedMemberResponses The responses of the connected member.
 * @param requestOverview Fetches the cluster overview from a URL. Without a URL, it asks the connected
 *   member.
 */
export async function splitBrainProblem(
  connectedMemberResponses: { readonly status: MemberStatus; readonly overview: Overview | undefined },
  probes: readonly StatusProbe[],
  requestOverview: (url?: string) => Promise<Overview | undefined>,
): Promise<Problem | undefined> {
  const { clusterId, leaderId, term } = connectedMemberResponses.status;
  const connectedMemberData = describeRunningCopy(
    connectedMemberResponses.status,
    connectedMemberResponses.overview,
  );
  const connectedClusterLeader = leaderWithMajority(connectedMemberResponses.overview);
  const describeConflict = async ({ url, status }: StatusProbe): Promise<string | undefined> => {
    if (status === undefined) return undefined;
    // If the member has the same leader and term, it is very unlikely to be in another cluster. So skip the
    // expensive request for its overview.
    if (status.clusterId === clusterId && status.leaderId === leaderId && status.term === term)
      return undefined;
    const overview = await requestOverview(url);
    const probedMemberData = describeRunningCopy(status, overview);
    if (!isSameCluster(probedMemberData.lineage, connectedMemberData.lineage))
      return `${url} answers for cluster ${hexId(status.clusterId)}, ${RELATION_TEXTS[compareCopies(probedMemberData, connectedMemberData)]}`;
    // Two separate clusters can have the same identity, if all disks were cloned or if the identity has no
    // random nonce. So also look for a second leader. It proves a split brain only if it has a majority.
    // Without one, it may be a deposed leader that is about to step down.
    const probedClusterLeader = leaderWithMajority(overview);
    if (
      connectedClusterLeader === undefined ||
      probedClusterLeader === undefined ||
      probedClusterLeader === connectedClusterLeader
    )
      return undefined;
    const isOwnLeaderUnchanged = leaderWithMajority(await requestOverview()) === connectedClusterLeader;
    return isOwnLeaderUnchanged ? `${url} has another leader, with a majority of its own` : undefined;
  };
  const conflictText = (await Promise.all(probes.map(describeConflict))).find(
    (conflict) => conflict !== undefined,
  );
  return conflictText === undefined
    ? undefined
    : {
        subject: "two clusters",
        state: "error",
        text: conflictText,
        ...remedyFields({ kind: "choose-cluster" }),
      };
}

/**
 * Returns a warning for each unresponsive member that has set aside (quarantined) writes that the cluster
 * lacks. Such a member can't report those writes itself, so they are looked up in the cluster's event
 * timeline.
 */
export async function keptWritesFindings(
  client: Pick<QuorateClient, "inspection">,
  overview: Overview | undefined,
): Promise<Finding[]> {
  const unresponsiveMembers = overview?.members.filter(({ state }) => state === undefined) ?? [];
  if (unresponsiveMembers.length === 0) return [];
  // Ignore a failure of this request, so that the more important findings are still printed.
  const events = (await client.inspection.events().catch(() => undefined))?.events ?? [];
  return unresponsiveMembers
    .flatMap(
      ({ id }) => events.findLast(({ kind, memberId }) => kind === "writes-kept" && memberId === id) ?? [],
    )
    .map(({ text }) => ({ subject: "kept writes", state: "warning", text }));
}

function leaderWithMajority(overview: Overview | undefined): string | undefined {
  const members = overview?.members ?? [];
  return assessQuorum(members).margin < 0 ? undefined : members.find(({ role }) => role === "leader")?.id;
}

function withClientAt<T>(
  url: string,
  flags: ConnectionFlags,
  action: (client: QuorateClient) => Promise<T>,
): Promise<T> {
  const { natsUrl: _, cluster: _cluster, dataDir: _dir, ...otherFlags } = flags;
  return withClient({ ...otherFlags, endpoints: url, healthIsEnough: true }, action);
}
