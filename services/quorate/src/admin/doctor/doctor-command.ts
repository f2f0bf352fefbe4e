import { hexId } from "@quorate/base";
import { QuorateError, type Member, type MemberStatus, type QuorateClient } from "@quorate/client";
import {
  partitionProblem,
  fullQuotaProblems,
  leaderlessCopyProblem,
  machineProblems,
  noLeaderProblem,
  findProblems,
  getRemedyContext,
  type Overview,
} from "@quorate/inspection";
import type { Command } from "commander";
import { checkClocks } from "@quorate/member";
import type { Finding } from "@quorate/options";
import { BrokerConnection, NoAgentError } from "../backup/broker-connection";
import { exitCodeOf, renderFindings } from "../check/check-output";
import { CommandError } from "../../terminal/command-error";
import { lacksInspection } from "../inspect/inspection-flags";
import { readQuotaGauges } from "../inspect/quota-gauges";
import { clusterAdvice } from "../../connection/cluster-advice";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { resolveEndpointFlags, findInstallation } from "../../connection/cluster-resolver";
import { withClient, type ConnectionInfo } from "../../connection/connection";
import { fetchHomeMemberStatus } from "../../connection/unresponsive-members";
import { withEtcdctlVariables } from "../../endpoints/endpoint-settings";
import { parseOutputFormat } from "../../output/output-format";
import { brokerPingFindings } from "./broker-pings";
import { diagnose, type DiagnosisInput, type ExaminedMember } from "./diagnose";
import { measurePings } from "./measure-pings";
import {
  keptWritesFindings,
  lacksClientCertificate,
  fetchOverviewAt,
  splitBrainProblem,
  probeStatus,
  type StatusProbe,
} from "./other-members";
import { securityFindings, checkServedCertificates } from "./security";

/** The responses of the member that this command is connected to, and of the other members. */
interface ClusterResponses {
  /**
   * The status of the member that this command is connected to. A standalone gateway reports the status of
   * one assigned member (its home member), so the status is missing while that member is down.
   */
  readonly status: MemberStatus | undefined;
  /** The cluster overview. etcd has none. */
  readonly overview: Overview | undefined;
  /** The results of the status requests to the members' client addresses. */
  readonly probes: readonly StatusProbe[];
}

/** `quorate doctor`: examines a running cluster. */
export function doctorCommand(): Command {
  return clusterCommand("doctor")
    .description("diagnose the health and security of a running cluster, and say what to do first")
    .action(async (flags: OutputFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const findings = await withClient({ ...flags, healthIsEnough: true }, async (client, connection) => {
        const status = await fetchHomeMemberStatus(client);
        const overview = await fetchOverview(client);
        // A leader that has just lost its quorum still reports itself as leader, but serves no other request.
        const hasLeader =
          status?.leaderId !== 0n && (overview === undefined || getRemedyContext(overview).hasLeader);
        const listedMembers = hasLeader ? await client.members() : undefined;
        const probes = await probeMembers(listedMembers ?? overview?.members ?? [], flags, overview);
        const responses = { status, overview, probes };
        const [clusterFindings, splitBrainFinding, keptWriteWarnings] = await Promise.all([
          listedMembers
            ? examineCluster(client, listedMembers, responses, flags, connection)
            : leaderlessFindings(responses),
          status &&
            splitBrainProblem({ status, overview }, probes, (url) =>
              url === undefined ? fetchOverview(client) : fetchOverviewAt(url, flags),
            ),
          keptWritesFindings(client, overview),
        ]);
        const isSplitBrainAlreadyReported = clusterFindings.some(
          ({ subject, state }) => subject === splitBrainFinding?.subject && state === "error",
        );
        return [
          ...(splitBrainFinding === undefined || isSplitBrainAlreadyReported ? [] : [splitBrainFinding]),
          ...clusterFindings,
          ...keptWriteWarnings,
        ];
      });
      process.stdout.write(renderFindings(findings, format === "json" ? "json" : "table"));
      process.exitCode = exitCodeOf(findings);
    });
}

async function fetchOverview(client: QuorateClient): Promise<Overview | undefined> {
  try {
    return await client.inspection.overview();
  } catch (error) {
    if (lacksInspection(error)) return undefined;
    throw error;
  }
}

/**
 * Queries each member's status at its client addresses. If `--endpoints` lists several addresses, those are
 * queried too: after a split brain, one of them may belong to a second cluster that the member list doesn't
 * show.
 */
function probeMembers(
  members: readonly Pick<Member, "clientUrls">[],
  flags: OutputFlags,
  overview: Overview | undefined,
): Promise<StatusProbe[]> {
  const endpoints = resolveEndpointFlags(flags, process.env)?.endpoints.split(",") ?? [];
  const urls = new Set([
    ...members.map(({ clientUrls }) => clientUrls.join()),
    ...(endpoints.length > 1 ? endpoints : []),
  ]);
  return Promise.all([...urls].filter((url) => url !== "").map((url) => probeStatus(url, flags, overview)));
}

/**
 * Returns the findings for the case that the connected member sees no leader. The other members may still
 * have a leader. Then only this member is cut off, and running `quorate recover` would cause a split brain.
 */
function leaderlessFindings({ status: ownStatus, overview, probes }: ClusterResponses): Finding[] {
  if (overview === undefined) return [noLeaderProblem()];
  const { hasLeader } = getRemedyContext(overview);
  const membersWithLeader = overview.members.filter(({ role, state, clientUrls }) => {
    const status = probes.find(({ url }) => url === clientUrls.join())?.status;
    if (state !== undefined) return hasLeader && role === "leader";
    return (
      ownStatus !== undefined &&
      status?.clusterId === ownStatus.clusterId &&
      status.memberId !== ownStatus.memberId &&
      status.leaderId !== 0n
    );
  });
  if (membersWithLeader.length > 0)
    return [
      partitionProblem(membersWithLeader),
      ...(hasLeader ? findProblems(overview) : machineProblems(overview)),
    ];
  if (overview.isWithoutBroker === true) return findProblems(overview);
  const dataCopyProblem = leaderlessCopyProblem(overview.members);
  const rootCause = noLeaderProblem(overview.members);
  const otherProblems = findProblems(overview).filter(({ subject }) => subject !== rootCause.subject);
  return [...(dataCopyProblem ? [dataCopyProblem] : []), rootCause, ...otherProblems];
}

async function examineCluster(
  client: QuorateClient,
  listedMembers: readonly Member[],
  responses: ClusterResponses,
  flags: OutputFlags,
  connection: ConnectionInfo,
): Promise<Finding[]> {
  const { overview } = responses;
  const members = listedMembers.map((member) => examineMember(member, responses));
  const [alarms, backups, topologyAdvice] = await Promise.all([
    overview ? [] : client.alarms(),
    overview?.details?.backups ?? fetchBackupStatus(flags, connection),
    clusterAdvice(listedMembers, connection, responses.status),
  ]);
  // Remove duplicates, because several raft-nodes may advertise the client URL of the same gateway.
  const reachableClientUrls = [
    ...new Set(members.flatMap(({ member, failure }) => (failure === undefined ? member.clientUrls : []))),
  ];
  const [clockFindings, certificateFindings, pingFindings] = await Promise.all([
    checkClocks(reachableClientUrls),
    checkServedCertificates(
      reachableClientUrls.filter((url) => !lacksClientCertificate(url, flags, overview)),
      withEtcdctlVariables(flags, process.env),
      Date.now(),
    ),
    // The pings aren't checked for `quorate dev`, which configures its broker itself.
    overview === undefined || connection.isDevelopment || overview.serviceCounts.isDevelopment
      ? []
      : brokerPingFindings(overview, async () =>
          connection.servers.length === 0 ? [] : measurePings(flags),
        ),
  ]);
  // The overview includes quotas only for root. For other users, list the quotas that they may see.
  const quotaFindings = overview?.details?.quotas ? [] : fullQuotaProblems(await readQuotaGauges(client));
  const securityCheckFindings = securityFindings({
    hasUsers: await isAuthEnabled(client),
    gateways: overview?.details?.gateways,
    // The members that are expected to have a gateway with the member's name. These are the `quorate member`
    // processes, which are recognized by their HTTP or Unix peer URLs. A member that is down is skipped,
    // because another finding reports it. A separate raft-node is skipped too. It is recognized by having no
    // peer URL in the overview, even if `member add` gave it one.
    memberNames: members
      .filter(
        ({ overviewEntry }) =>
          overviewEntry === undefined ||
          (overviewEntry.state !== undefined && overviewEntry.peerUrls.length !== 0),
      )
      .map(({ member }) => member)
      .filter(({ name, peerUrls }) => name !== "" && /^(?:http|unix)/.test(peerUrls.join()))
      .map(({ name }) => name),
    lastBackup: backups !== undefined && "last" in backups ? backups.last : undefined,
  });
  return [
    ...diagnose({
      overview,
      members,
      alarms,
      backups,
      servesKubernetes: backups !== undefined && "failure" in backups && (await servesKubernetes(client)),
      topologyAdvice,
      otherFindings: [...clockFindings, ...certificateFindings, ...quotaFindings, ...pingFindings],
    }),
    ...securityCheckFindings,
  ];
}

/**
 * Returns true if the cluster is the datastore of Kubernetes. The test is a key that every Kubernetes API
 * server writes. Returns false if this user may not read that key.
 */
function servesKubernetes(client: QuorateClient): Promise<boolean> {
  return client.get("/registry/namespaces/kube-system").then(Boolean, () => false);
}

/**
 * Returns whether authentication is enabled. etcd 3.4 doesn't report that, and newer versions report it only
 * to root.
 */
async function isAuthEnabled(client: QuorateClient): Promise<boolean | undefined> {
  try {
    return (await client.auth.status()).enabled;
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === "PERMISSION_DENIED") return true;
    if (error.code === "UNIMPLEMENTED") return undefined;
    throw error;
  }
}

function examineMember(
  member: Member,
  { probes, status: ownStatus, overview }: ClusterResponses,
): ExaminedMember {
  const { status, failure, needsTlsFiles } = probes.find(({ url }) => url === member.clientUrls.join()) ?? {};
  // A gateway that isn't assigned to a member reports the leader's status, so check whose status this is.
  const isStatusOfThisMember = status?.memberId === member.id && status.clusterId === ownStatus?.clusterId;
  const overviewEntry = overview?.members.find(({ id }) => id === hexId(member.id));
  if (needsTlsFiles === true && overviewEntry !== undefined)
    return { member, status, failure: undefined, overviewEntry };
  return { member, status: isStatusOfThisMember ? status : undefined, failure, overviewEntry };
}

/**
 * Returns the backup agent's status, or why there is none. Returns `undefined` if no broker is known, and for
 * a development cluster, which needs no backups.
 */
async function fetchBackupStatus(
  flags: OutputFlags,
  connection: ConnectionInfo,
): Promise<DiagnosisInput["backups"]> {
  if (connection.isDevelopment) return undefined;
  const isInstalled = findInstallation(flags) !== undefined;
  if (connection.servers.length === 0 && !isInstalled) return undefined;
  try {
    await using brokerConnection = await BrokerConnection.open(flags);
    return await brokerConnection.status();
  } catch (error) {
    if (isInstalled && error instanceof NoAgentError)
      return {
        failure: "no backup agent answers. On a member's machine, run `systemctl start backup-agent@NAME`",
      };
    if (error instanceof CommandError) return { failure: error.message.replace(/\.$/, "") };
    throw error;
  }
}
