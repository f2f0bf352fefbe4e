import { existsSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { EMPTY_BYTES, hexId, hideCredentials, maxOf, messageOf, pushAll } from "@quorate/base";
import {
  ageText,
  mostUpToDateFirst,
  buildSurvey,
  membersToQuery,
  copyFieldsFromRecord,
  type SurveyedCopy,
  type SurveyGap,
  type KnownMember,
  type MemberRecord,
  type Survey,
  type SurveyResponse,
} from "@quorate/lifecycle";
import { decodeRetiredCopy, RETIRED_COPY, lockHolder, memberLogin } from "@quorate/member";
import { readAnchor, dataDirectoryHandle, hasActiveLog, LOG_DIRECTORY } from "@quorate/member-directory";
import { parseListenUrl, socketPathOf } from "@quorate/options";
import { surveyFromStatus, requestSurvey } from "@quorate/raft-node";
import { StorageFormatError, StorageFullError } from "@quorate/storage";
import { requestOnce } from "@quorate/transport";
import { decodeNodeStatus, type NodeStatus } from "@quorate/wire";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { withClient } from "../../connection/connection";
import { isoTimeText } from "../../terminal/time-text";
import { BrokerConnection } from "../backup/broker-connection";
import { describeRunningCopy } from "../running-copy";
import { readQuarantined, readStoppedCopy } from "./stopped-copies";

const REQUEST_TIMEOUT_MS = 2000;
/**
 * How long a running member may take to collect the status of all members for `quorate recover`. The request
 * is left in the member's data directory, which the member polls only between other checks. The member then
 * waits for the members that are down.
 */
const MEMBER_SURVEY_TIMEOUT_MS = 8000;

/**
 * Finds all copies of the cluster's data, and changes nothing. First reads the local data directories. Then
 * queries the members that are reachable through the local members' brokers. Finally queries all remaining
 * members at their own addresses.
 *
 * @param ignoresOtherClusters If true, running members of another cluster don't count as evidence that this
 *   cluster still runs.
 */
export async function surveyClusterCopies(
  directories: readonly string[],
  backups: readonly SurveyResponse[],
  flags: ConnectionFlags,
  ignoresOtherClusters: boolean,
): Promise<Survey> {
  const inUseResponses: SurveyResponse[] = [];
  const emptyDirectories: SurveyGap[] = [];
  for (const directory of directories) {
    const results = await surveyDirectory(directory, flags);
    pushAll(inUseResponses, results);
    if (results.length === 0)
      emptyDirectories.push({
        name: directory,
        why: existsSync(directory) ? "no member has data in use there" : "it doesn't exist",
      });
  }
  const quarantinedResponses: SurveyResponse[] = [];
  for (const directory of directories) pushAll(quarantinedResponses, await readQuarantined(directory));
  const localCopy = inUseResponses.find(({ members }) => members?.length)?.copy;
  // If the cluster uses external brokers, its members don't listen at peer URLs, so they can't be queried
  // directly. `surveyDirectory` has already queried them through those brokers.
  const usesExternalBrokers =
    localCopy?.directory !== undefined && memberLogin(localCopy.directory) === undefined;
  const queryMember = async (member: KnownMember): Promise<SurveyResponse> =>
    usesExternalBrokers
      ? { gap: { name: member.name, memberId: member.id, why: "it doesn't answer at the brokers" } }
      : ((await queryRetiredCopy(member, directories)) ?? (await queryAtAddresses(member, flags)));
  const responses = { inUse: inUseResponses, backups, quarantined: quarantinedResponses };
  pushAll(inUseResponses, await Promise.all(membersToQuery(responses).map(queryMember)));
  const combinedSurvey = buildSurvey(responses, ignoresOtherClusters);
  return { ...combinedSurvey, gaps: [...combinedSurvey.gaps, ...emptyDirectories] };
}

export function surveyLines({ copies, gaps }: Survey): string[] {
  const nameColumnWidth = maxOf([0, ...[...copies, ...gaps].map(({ name }) => name.length)]);
  const formatLine = (name: string, text: string): string => `  ${name.padEnd(nameColumnWidth)}  ${text}`;
  const revisionAndLogText = ({
    revision,
    last: { term, index },
    backupCreatedAt,
    writtenAt,
    mayHaveLongerLog,
  }: SurveyedCopy): string =>
    `revision ${revision}, log entry ${index}${mayHaveLongerLog === true ? " or later, up to" : " of"} term ${term}` +
    (backupCreatedAt === undefined ? "" : `, made at ${isoTimeText(backupCreatedAt)}`) +
    (writtenAt === undefined ? "" : `, ${ageText(writtenAt, Date.now())}`);
  return [
    ...(copies.length > 0 ? ["Copies, the most up-to-date first:"] : []),
    ...mostUpToDateFirst(copies).map((copy) =>
      formatLine(copy.name, `${revisionAndLogText(copy)} (${copy.where})`),
    ),
    ...(gaps.length > 0 ? ["Could not be asked:"] : []),
    ...gaps.map(({ name, why }) => formatLine(name, why)),
  ];
}

async function surveyDirectory(directory: string, flags: ConnectionFlags): Promise<SurveyResponse[]> {
  const dataDir = dataDirectoryHandle(directory);
  const { nodeDir } = dataDir;
  if (!hasActiveLog(nodeDir)) return [];
  const memberRecord = dataDir.read();
  const memberId = (dataDir.isSeparateNode ? readAnchor(nodeDir) : memberRecord.identity)?.memberId;
  if (memberId === undefined) return [];
  const name = memberRecord.identity?.name ?? hexId(memberId);
  // A member's data directory contains broker credentials. With those, the directory's owner can query the
  // members without an etcd user or a client certificate.
  const brokerLogin = memberLogin(directory, "admin", "inner");
  const lockHolderPid = logLockHolder(directory);
  const [statusViaBroker] =
    (brokerLogin && (await requestNodeStatuses(brokerLogin, [memberId]).catch(() => []))) ?? [];
  if (statusViaBroker !== undefined || lockHolderPid !== undefined) {
    const memberSurvey = await requestSurvey(nodeDir, MEMBER_SURVEY_TIMEOUT_MS).catch(() => undefined);
    // `requestSurvey` reaches the member through its data directory. A member that is too busy or has a full
    // disk may not answer. In that case, query all members through that member's broker.
    const statusesViaBroker =
      memberSurvey || !statusViaBroker
        ? []
        : await requestNodeStatuses(
            brokerLogin!,
            statusViaBroker.members.map(({ id }) => id),
          );
    const statuses = memberSurvey?.statuses ?? statusesViaBroker;
    const ownStatus = statuses.find((status) => status.memberId === memberId) ?? statusViaBroker;
    const peerStatuses = statuses.filter((status) => status.memberId !== memberId);
    if (ownStatus === undefined)
      return [
        {
          gap: {
            name,
            memberId,
            why: `process ${lockHolderPid} uses ${directory}, and doesn't answer`,
            mayRun: true,
          },
        },
      ];
    const { copy, ...response } = surveyFromStatus(ownStatus, memberRecord, directory);
    return [
      { ...response, copy: { ...copy, writtenAt: memberSurvey?.writtenAt } },
      ...peerStatuses.map((status) => surveyFromStatus(status, memberRecord, undefined)),
    ];
  }
  try {
    const { copy, ...otherResponseFields } = await readStoppedCopy(nodeDir, directory, memberRecord);
    const stoppedCopy = {
      ...otherResponseFields,
      copy: {
        ...copy,
        name: memberRecord.identity?.name ?? copy.name,
        memberId,
        where: `stopped, in ${directory}`,
      },
    };
    return [
      stoppedCopy,
      ...(memberLogin(directory) === undefined
        ? await queryExternalBrokers(stoppedCopy, memberRecord, flags)
        : []),
    ];
  } catch (error) {
    const howToReadAdvice = `The data in ${directory} may have more. Run the command as root, with the member's build and with room on that disk.`;
    return [
      {
        gap: {
          name,
          memberId,
          why: `${directory} can't be used: ${messageOf(error)}`,
          ...(mayBeIntact(error) && { howToRead: howToReadAdvice }),
        },
      },
    ];
  }
}

/**
 * Returns true if the error from reading a member's data suggests that the data are still intact. That holds
 * for an OS error and for an unsupported storage format, but not for corruption. RocksDB reports OS errors
 * only as text, so they are recognized by their message.
 */
function mayBeIntact(error: unknown): boolean {
  return (
    error instanceof StorageFormatError ||
    error instanceof StorageFullError ||
    /permission denied|not permitted|no space left|read-only file system|(?:input\/output|i\/o) error|too many open files/i.test(
      messageOf(error),
    )
  );
}

/** Asks the other members for their status through the cluster's external brokers. */
async function queryExternalBrokers(
  { copy, cluster, members = [] }: SurveyResponse & { readonly copy: SurveyedCopy; readonly cluster: string },
  memberRecord: MemberRecord,
  flags: ConnectionFlags,
): Promise<SurveyResponse[]> {
  const otherMemberIds = members.flatMap(({ id }) => (id === copy.memberId ? [] : id));
  if (otherMemberIds.length === 0) return [];
  try {
    const statuses = await requestNodeStatuses({ ...flags, cluster }, otherMemberIds);
    // A member that has joined a newer cluster (one that a recovery created) still responds under its old
    // member id.
    return statuses.map((status) => surveyFromStatus(status, memberRecord, undefined));
  } catch (error) {
    return [
      {
        gap: { name: "another member", why: `its brokers can't be asked: ${messageOf(error)}`, mayRun: true },
      },
    ];
  }
}

async function requestNodeStatuses(
  login: ConnectionFlags,
  memberIds: readonly bigint[],
): Promise<NodeStatus[]> {
  await using broker = await BrokerConnection.open(login);
  const requestStatus = (memberId: bigint): Promise<Uint8Array | undefined> =>
    requestOnce(broker.transport, broker.subjects.node(memberId, "status"), EMPTY_BYTES, REQUEST_TIMEOUT_MS);
  const responses = await broker.denied.guard(Promise.all(memberIds.map(requestStatus)));
  return responses.flatMap((response) => (response === undefined ? [] : decodeNodeStatus(response)));
}

/**
 * Queries a member that has stopped using its data (retired them) and waits to be healed. Such a member runs
 * no raft-node that could report its status. The request goes through the broker of a member on this machine.
 */
async function queryRetiredCopy(
  { id, name }: KnownMember,
  directories: readonly string[],
): Promise<SurveyResponse | undefined> {
  // Log in as the broker's backup user. Of the users that the command line can use, only this one may publish
  // to a member's extension subjects, such as `RETIRED_COPY`.
  for (const login of directories.flatMap((directory) => memberLogin(directory, "backup", "inner") ?? [])) {
    await using broker = await BrokerConnection.open(login, "backup").catch(() => undefined);
    if (broker === undefined) continue;
    const response = await requestOnce(
      broker.transport,
      broker.subjects.nodeExtension(id, RETIRED_COPY),
      EMPTY_BYTES,
      REQUEST_TIMEOUT_MS,
    );
    if (response === undefined) continue;
    const { record, clusterId, ...copy } = decodeRetiredCopy(response);
    const locationText = "retired, on another machine or directory";
    return {
      copy: { ...copy, ...copyFieldsFromRecord(record, clusterId), name, memberId: id, where: locationText },
    };
  }
  return undefined;
}

/**
 * Returns the pid of the process that has the member's Raft log open. A starting member opens its log only
 * after its broker has started.
 */
export function logLockHolder(directory: string): number | undefined {
  return lockHolder(join(dataDirectoryHandle(directory).nodeDir, LOG_DIRECTORY, "LOCK"));
}

async function queryAtAddresses(
  { id, name, peerUrls, clientUrls }: KnownMember,
  flags: ConnectionFlags,
): Promise<SurveyResponse> {
  if (!(await isAnyListening(peerUrls)))
    return { gap: { name, memberId: id, why: `nothing answers at ${peerUrls.join()}` } };
  // The member's client URLs are unknown. This happens if the member list comes from a stopped member's data,
  // and this member first started later. Such members may form a live cluster, so report this member as
  // possibly running.
  if (clientUrls.length === 0)
    return {
      gap: { name, memberId: id, why: "it runs, but its client address is not known here", mayRun: true },
    };
  // Skip the loopback addresses of a remote member: they would lead to this machine instead.
  const isLoopback = (url: string): boolean => /\/\/(?:localhost|127\.|0\.0\.0\.0|\[::1?\])|^unix/.test(url);
  const reachableClientUrls = clientUrls.filter((url) => !isLoopback(url) || peerUrls.some(isLoopback));
  // A member serves clients only once it has data.
  if (reachableClientUrls.length > 0 && !(await isAnyListening(reachableClientUrls)))
    return {
      gap: {
        name,
        memberId: id,
        why: "it runs, but serves no clients, like a member whose data are lost or retired",
      },
    };
  try {
    if (reachableClientUrls.length === 0) throw new Error("it has no client address for other machines");
    const endpoints = reachableClientUrls.join();
    const [status, overview] = await withClient({ ...flags, endpoints, healthIsEnough: true }, (client) =>
      Promise.all([client.status(), client.inspection.overview().catch(() => undefined)]),
    );
    const { memberId, revision, leaderId } = status;
    const runningCopyFields = describeRunningCopy(status, overview);
    const copy = {
      name,
      memberId,
      revision,
      where: `running at ${hideCredentials(endpoints)}`,
      ...runningCopyFields,
      unappliedEntries: runningCopyFields.last.index - status.appliedIndex,
    };
    return { copy, isRunning: true, hasLeader: leaderId !== 0n };
  } catch (error) {
    return { gap: { name, memberId: id, why: `it runs, but: ${messageOf(error)}`, mayRun: true } };
  }
}

async function isAnyListening(urls: readonly string[]): Promise<boolean> {
  const isListening = (url: string): Promise<boolean> =>
    new Promise<boolean>((resolve) => {
      const socketPath = socketPathOf(url);
      const socket = connect(socketPath === undefined ? parseListenUrl(url) : { path: socketPath }, () => {
        resolve(true);
        socket.destroy();
      });
      socket.setTimeout(REQUEST_TIMEOUT_MS, () => socket.destroy());
      socket.on("error", () => undefined).once("close", () => resolve(false));
    }).catch(() => false); // the URL may be invalid, because `member add` accepts any text
  return (await Promise.all(urls.map(isListening))).includes(true);
}
