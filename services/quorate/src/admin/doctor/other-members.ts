import { hexId, messageOf } from "@quorate/base";
import { QuorateError, type MemberStatus, type QuorateClient } from "@quorate/client";
import { remedyFields, assessQuorum, type Overview, type Problem } from "@quorate/inspection";
import { compareCopies, isSameCluster, type Relation } from "@quorate/lineage";
import type { Finding } from "@quorate/options";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { withClient } from "../../connection/connection";
import { withEtcdctlVariables } from "../../endpoints/endpoint-settings";
import { runningCopy } from "../running-copy";
import { probeTls } from "./handshake";

/** The result of a status request to a client address. */
export interface StatusProbe {
  readonly url: string;
  readonly status: MemberStatus | undefined;
  /** Why there is no status. */
  readonly failure: string | undefined;
  /**
   * True if the address uses TLS, and the user has given no CA or no client certificate for it. That isn't a
   * fault of the member.
   */
  readonly needsTlsFiles?: boolean;
}

/**
 * Returns true if a handshake at `url` would fail for lack of a client certificate, and leave a warning in
 * the member's log. The overview is then used for that member instead.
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
  const untrusted = await whyUntrusted(url, flags);
  if (untrusted !== undefined) return { url, status: undefined, failure: untrusted, needsTlsFiles: true };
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
async function whyUntrusted(urls: string, flags: ConnectionFlags): Promise<string | undefined> {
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
 * @param connected The responses of the connected member.
 * @param overviewOf Fetches the overview at a URL, or without a URL from the connected member.
 */
export async function splitBrainProblem(
  connected: { readonly status: MemberStatus; readonly overview: Overview | undefined },
  probes: readonly StatusProbe[],
  overviewOf: (url?: string) => Promise<Overview | undefined>,
): Promise<Problem | undefined> {
  const { clusterId, leaderId, term } = connected.status;
  const ownCopy = runningCopy(connected.status, connected.overview);
  const ownLeader = leaderWithMajority(connected.overview);
  const describeConflict = async ({ url, status }: StatusProbe): Promise<string | undefined> => {
    if (status === undefined) return undefined;
    // An overview is expensive, and a member with the same leader in the same term is very unlikely to be in
    // another cluster.
    if (status.clusterId === clusterId && status.leaderId === leaderId && status.term === term)
      return undefined;
    const overview = await overviewOf(url);
    const copy = runningCopy(status, overview);
    if (!isSameCluster(copy.lineage, ownCopy.lineage))
      return `${url} answers for cluster ${hexId(status.clusterId)}, ${RELATION_TEXTS[compareCopies(copy, ownCopy)]}`;
    // Two clusters can have the same identity: if all disks were cloned, or if their lineages have no nonce.
    // A second leader proves a split brain only if it has a majority, because a deposed leader takes a moment
    // to notice.
    const leader = leaderWithMajority(overview);
    if (ownLeader === undefined || leader === undefined || leader === ownLeader) return undefined;
    const isOwnLeaderUnchanged = leaderWithMajority(await overviewOf()) === ownLeader;
    return isOwnLeaderUnchanged ? `${url} has another leader, with a majority of its own` : undefined;
  };
  const text = (await Promise.all(probes.map(describeConflict))).find((conflict) => conflict !== undefined);
  return text === undefined
    ? undefined
    : { subject: "two clusters", state: "error", text, ...remedyFields({ kind: "choose-cluster" }) };
}

/**
 * Returns warnings about writes that unresponsive members have kept. Such a member can't report them itself,
 * but the cluster's event timeline may have them.
 */
export async function keptWritesFindings(
  client: Pick<QuorateClient, "inspection">,
  overview: Overview | undefined,
): Promise<Finding[]> {
  const unresponsive = overview?.members.filter(({ state }) => state === undefined) ?? [];
  if (unresponsive.length === 0) return [];
  // The other findings matter more, so they don't depend on this response.
  const events = (await client.inspection.events().catch(() => undefined))?.events ?? [];
  return unresponsive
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
  const { natsUrl: _, cluster: _cluster, dataDir: _dir, ...others } = flags;
  return withClient({ ...others, endpoints: url, healthIsEnough: true }, action);
}
