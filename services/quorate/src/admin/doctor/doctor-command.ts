import { hexId } from "@quorate/base";
import { QuorateError, type Member, type MemberStatus, type QuorateClient } from "@quorate/client";
import {
  cutOffProblem,
  fullQuotaProblems,
  leaderlessCopyProblem,
  machineProblems,
  noLeaderProblem,
  problemsOf,
  situationOf,
  type Overview,
} from "@quorate/inspection";
import type { Command } from "commander";
import { checkClocks, type Finding } from "@quorate/member";
import { BrokerConnection, NoAgentError } from "../backup/broker-connection";
import { exitCodeOf, renderFindings } from "../check/check-output";
import { CommandError } from "../../terminal/command-error";
import { lacksInspection } from "../inspect/inspection-flags";
import { readGauges } from "../inspect/quota-gauges";
import { clusterAdvice } from "../../connection/cluster-advice";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { endpointFlagsOf, installationOf } from "../../connection/cluster-resolver";
import { withClient, type ReachedCluster } from "../../connection/connection";
import { homeStatus } from "../../connection/silent-home";
import { withEtcdctlVariables } from "../../endpoints/endpoint-settings";
import { parseOutputFormat } from "../../output/output-format";
import { brokerPingFindings } from "./broker-pings";
import { diagnose, type ClusterFacts, type ExaminedMember } from "./diagnose";
import { measurePings } from "./measure-pings";
import {
  keptBySilentMembers,
  lacksClientCertificate,
  overviewAt,
  secondClusterProblem,
  statusAt,
  type Answer,
} from "./other-members";
import { securityFindings, checkServedCertificates } from "./security";

/** What the examined member and the others have answered. */
interface Survey {
  /** Missing while the home member of a separate gateway is down. */
  readonly status: MemberStatus | undefined;
  /** etcd has none. */
  readonly overview: Overview | undefined;
  readonly answers: readonly Answer[];
}

/** `quorate doctor`: examines a running cluster. */
export function doctorCommand(): Command {
  return clusterCommand("doctor")
    .description("diagnose the health and security of a running cluster, and say what to do first")
    .action(async (flags: OutputFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const findings = await withClient({ ...flags, healthIsEnough: true }, async (client, reached) => {
        const status = await homeStatus(client);
        const overview = await overviewOf(client);
        // A leader that has just lost its majority still calls itself so, but answers nothing more.
        const hasLeader =
          status?.leaderId !== 0n && (overview === undefined || situationOf(overview).hasLeader);
        const listed = hasLeader ? await client.members() : undefined;
        const answers = await askAll(listed ?? overview?.members ?? [], flags, overview);
        const survey = { status, overview, answers };
        const [found, second, kept] = await Promise.all([
          listed ? examine(client, listed, survey, flags, reached) : withoutLeader(survey),
          status &&
            secondClusterProblem({ status, overview }, answers, (url) =>
              url === undefined ? overviewOf(client) : overviewAt(url, flags),
            ),
          keptBySilentMembers(client, overview),
        ]);
        const isTold = found.some(({ subject, state }) => subject === second?.subject && state === "error");
        return [...(second === undefined || isTold ? [] : [second]), ...found, ...kept];
      });
      process.stdout.write(renderFindings(findings, format === "json" ? "json" : "table"));
      process.exitCode = exitCodeOf(findings);
    });
}

async function overviewOf(client: QuorateClient): Promise<Overview | undefined> {
  try {
    return await client.inspection.overview();
  } catch (error) {
    if (lacksInspection(error)) return undefined;
    throw error;
  }
}

/** Asks each member at its client addresses. Several `--endpoints` are asked too, because a second cluster may list only itself. */
function askAll(
  members: readonly Pick<Member, "clientUrls">[],
  flags: OutputFlags,
  overview: Overview | undefined,
): Promise<Answer[]> {
  const given = endpointFlagsOf(flags, process.env)?.endpoints.split(",") ?? [];
  const urls = new Set([
    ...members.map(({ clientUrls }) => clientUrls.join()),
    ...(given.length > 1 ? given : []),
  ]);
  return Promise.all([...urls].filter((url) => url !== "").map((url) => statusAt(url, flags, overview)));
}

/** The others may have a leader. Then nothing is wrong with them, and `quorate recover` would split the cluster. */
function withoutLeader({ status: own, overview, answers }: Survey): Finding[] {
  if (overview === undefined) return [noLeaderProblem()];
  const { hasLeader } = situationOf(overview);
  const witnesses = overview.members.filter(({ role, state, clientUrls }) => {
    const status = answers.find(({ url }) => url === clientUrls.join())?.status;
    if (state !== undefined) return hasLeader && role === "leader";
    return (
      own !== undefined &&
      status?.clusterId === own.clusterId &&
      status.memberId !== own.memberId &&
      status.leaderId !== 0n
    );
  });
  if (witnesses.length > 0)
    return [cutOffProblem(witnesses), ...(hasLeader ? problemsOf(overview) : machineProblems(overview))];
  if (overview.isWithoutBroker === true) return problemsOf(overview);
  const copy = leaderlessCopyProblem(overview.members);
  const cause = noLeaderProblem(overview.members);
  const others = problemsOf(overview).filter(({ subject }) => subject !== cause.subject);
  return [...(copy ? [copy] : []), cause, ...others];
}

async function examine(
  client: QuorateClient,
  listed: readonly Member[],
  survey: Survey,
  flags: OutputFlags,
  reached: ReachedCluster,
): Promise<Finding[]> {
  const { overview } = survey;
  const members = listed.map((member) => examineMember(member, survey));
  const [alarms, backups, shape] = await Promise.all([
    overview ? [] : client.alarms(),
    overview?.details?.backups ?? backupsOf(flags, reached),
    clusterAdvice(listed, reached, survey.status),
  ]);
  // Several raft-nodes may advertise one gateway.
  const urls = [
    ...new Set(members.flatMap(({ member, silence }) => (silence === undefined ? member.clientUrls : []))),
  ];
  const [clocks, certificates, pings] = await Promise.all([
    checkClocks(urls),
    checkServedCertificates(
      urls.filter((url) => !lacksClientCertificate(url, flags, overview)),
      withEtcdctlVariables(flags, process.env),
      Date.now(),
    ),
    // `quorate dev` configures its broker itself.
    overview === undefined || reached.isDevelopment || overview.serviceCounts.isDevelopment
      ? []
      : brokerPingFindings(overview, async () => (reached.servers.length === 0 ? [] : measurePings(flags))),
  ]);
  // Only root gets the quotas with the overview. Other users may list some quotas.
  const quotas = overview?.details?.quotas ? [] : fullQuotaProblems(await readGauges(client));
  const security = securityFindings({
    hasUsers: await hasUsers(client),
    gateways: overview?.details?.gateways,
    // Only `quorate member` has peer URLs of this kind, and a gateway of its own name.
    // A member that is down has its own finding. A raft-node reports no peer URL, even if `member add` has listed one for it.
    memberNames: members
      .filter(({ seen }) => seen === undefined || (seen.state !== undefined && seen.peerUrls.length !== 0))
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
      isOfKubernetes: backups !== undefined && "silence" in backups && (await isOfKubernetes(client)),
      shape,
      others: [...clocks, ...certificates, ...quotas, ...pings],
    }),
    ...security,
  ];
}

/** Every API server writes this key. A user who may not read it gets the usual advice. */
function isOfKubernetes(client: QuorateClient): Promise<boolean> {
  return client.get("/registry/namespaces/kube-system").then(Boolean, () => false);
}

/** etcd 3.4 doesn't tell, and newer ones tell only root. */
async function hasUsers(client: QuorateClient): Promise<boolean | undefined> {
  try {
    return (await client.auth.status()).enabled;
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (error.code === "PERMISSION_DENIED") return true;
    if (error.code === "UNIMPLEMENTED") return undefined;
    throw error;
  }
}

function examineMember(member: Member, { answers, status: own, overview }: Survey): ExaminedMember {
  const { status, silence, needsTlsFiles } =
    answers.find(({ url }) => url === member.clientUrls.join()) ?? {};
  // A gateway without a home member answers for the leader.
  const isOwn = status?.memberId === member.id && status.clusterId === own?.clusterId;
  const seen = overview?.members.find(({ id }) => id === hexId(member.id));
  if (needsTlsFiles === true && seen !== undefined) return { member, status, silence: undefined, seen };
  return { member, status: isOwn ? status : undefined, silence, seen };
}

/** @returns `undefined` at a client address that leads to no broker, and for a development cluster, which needs no backups. */
async function backupsOf(flags: OutputFlags, reached: ReachedCluster): Promise<ClusterFacts["backups"]> {
  if (reached.isDevelopment) return undefined;
  const isInstalled = installationOf(flags) !== undefined;
  if (reached.servers.length === 0 && !isInstalled) return undefined;
  try {
    await using agents = await BrokerConnection.open(flags);
    return await agents.status();
  } catch (error) {
    if (isInstalled && error instanceof NoAgentError)
      return {
        silence: "no backup agent answers. On a member's machine, run `systemctl start backup-agent@NAME`",
      };
    if (error instanceof CommandError) return { silence: error.message.replace(/\.$/, "") };
    throw error;
  }
}
