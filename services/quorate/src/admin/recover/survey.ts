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
import { timeText } from "../../terminal/time-text";
import { BrokerConnection } from "../backup/broker-connection";
import { runningCopy } from "../running-copy";
import { readQuarantined, readStoppedCopy } from "./stopped-copies";

const REQUEST_TIMEOUT_MS = 2000;
/**
 * How long a running member may take to report the status of all members. The member notices the request only
 * when it polls between other checks, and then waits for the members that are down.
 */
const SURVEY_TIMEOUT_MS = 8000;

/**
 * Finds all copies of the cluster's data, and changes nothing. First reads the local data directories. Then
 * queries the members that are reachable through the local members' brokers. Finally queries all remaining
 * members at their own addresses.
 *
 * @param ignoresOthers See {@link buildSurvey}.
 */
export async function survey(
  directories: readonly string[],
  backups: readonly SurveyResponse[],
  flags: ConnectionFlags,
  ignoresOthers: boolean,
): Promise<Survey> {
  const activeCopies: SurveyResponse[] = [];
  const emptyDirectories: SurveyGap[] = [];
  for (const directory of directories) {
    const results = await surveyDirectory(directory, flags);
    pushAll(activeCopies, results);
    if (results.length === 0)
      emptyDirectories.push({
        name: directory,
        why: existsSync(directory) ? "no member has data in use there" : "it doesn't exist",
      });
  }
  const quarantinedCopies: SurveyResponse[] = [];
  for (const directory of directories) pushAll(quarantinedCopies, await readQuarantined(directory));
  const localCopy = activeCopies.find(({ members }) => members?.length)?.copy;
  // If the cluster uses external brokers, no member listens at a peer URL, so there is no address to query.
  // Those brokers have been queried already.
  const usesSharedBrokers =
    localCopy?.directory !== undefined && memberLogin(localCopy.directory) === undefined;
  const queryMember = async (member: KnownMember): Promise<SurveyResponse> =>
    usesSharedBrokers
      ? { gap: { name: member.name, memberId: member.id, why: "it doesn't answer at the brokers" } }
      : ((await queryRetiredCopy(member, directories)) ?? (await queryAtAddresses(member, flags)));
  const responses = { inUse: activeCopies, backups, quarantined: quarantinedCopies };
  pushAll(activeCopies, await Promise.all(membersToQuery(responses).map(queryMember)));
  const combinedSurvey = buildSurvey(responses, ignoresOthers);
  return { ...combinedSurvey, gaps: [...combinedSurvey.gaps, ...emptyDirectories] };
}

export function surveyLines({ copies, gaps }: Survey): string[] {
  const nameColumnWidth = maxOf([0, ...[...copies, ...gaps].map(({ name }) => name.length)]);
  const formatLine = (name: string, text: string): string => `  ${name.padEnd(nameColumnWidth)}  ${text}`;
  const positionText = ({
    revision,
    last: { term, index },
    backupCreatedAt,
    writtenAt,
    mayHaveLongerLog,
  }: SurveyedCopy): string =>
    `revision ${revision}, log entry ${index}${mayHaveLongerLog === true ? " or later, up to" : " of"} term ${term}` +
    (backupCreatedAt === undefined ? "" : `, made at ${timeText(backupCreatedAt)}`) +
    (writtenAt === undefined ? "" : `, ${ageText(writtenAt, Date.now())}`);
  return [
    ...(copies.length > 0 ? ["Copies, the most up-to-date first:"] : []),
    ...mostUpToDateFirst(copies).map((copy) =>
      formatLine(copy.name, `${positionText(copy)} (${copy.where})`),
    ),
    ...(gaps.length > 0 ? ["Could not be asked:"] : []),
    ...gaps.map(({ name, why }) => formatLine(name, why)),
  ];
}

async function surveyDirectory(directory: string, flags: ConnectionFlags): Promise<SurveyResponse[]> {
  const dataDir = dataDirectoryHandle(directory);
  const { nodeDir } = dataDir;
  if (!hasActiveLog(nodeDir)) return [];
  const record = dataDir.read();
  const memberId = (dataDir.isSeparateNode ? readAnchor(nodeDir) : record.identity)?.memberId;
  if (memberId === undefined) return [];
  const name = record.identity?.name ?? hexId(memberId);
  // A member's data directory contains broker credentials. With those, the directory's owner can query the
  // members without an etcd user or a client certificate.
  const login = memberLogin(directory, "admin", "inner");
  const lockHolderPid = logLockHolder(directory);
  const [statusViaBroker] = (login && (await requestNodeStatuses(login, [memberId]).catch(() => []))) ?? [];
  if (statusViaBroker !== undefined || lockHolderPid !== undefined) {
    const memberSurvey = await requestSurvey(nodeDir, SURVEY_TIMEOUT_MS).catch(() => undefined);
    // A member that is too busy or has a full disk may not answer the request in its data directory. Then
    // query all members through that member's broker instead.
    const statusesViaBroker =
      memberSurvey || !statusViaBroker
        ? []
        : await requestNodeStatuses(
            login!,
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
    const { copy, ...response } = surveyFromStatus(ownStatus, record, directory);
    return [
      { ...response, copy: { ...copy, writtenAt: memberSurvey?.writtenAt } },
      ...peerStatuses.map((status) => surveyFromStatus(status, record, undefined)),
    ];
  }
  try {
    const { copy, ...details } = await readStoppedCopy(nodeDir, directory, record);
    const stoppedCopy = {
      ...details,
      copy: {
        ...copy,
        name: record.identity?.name ?? copy.name,
        memberId,
        where: `stopped, in ${directory}`,
      },
    };
    return [
      stoppedCopy,
      ...(memberLogin(directory) === undefined ? await querySharedBrokers(stoppedCopy, record, flags) : []),
    ];
  } catch (error) {
    const howToRead = `The data in ${directory} may have more. Run the command as root, with the member's build and with room on that disk.`;
    return [
      {
        gap: {
          name,
          memberId,
          why: `${directory} can't be used: ${messageOf(error)}`,
          ...(mayBeIntact(error) && { howToRead }),
        },
      },
    ];
  }
}

/**
 * Returns true if data that couldn't be read may still be intact. Corrupt data are useless, but data behind
 * an OS error or in an unsupported format may be fine. RocksDB reports OS errors only as text, so the message
 * is matched.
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

async function querySharedBrokers(
  { copy, cluster, members = [] }: SurveyResponse & { readonly copy: SurveyedCopy; readonly cluster: string },
  record: MemberRecord,
  flags: ConnectionFlags,
): Promise<SurveyResponse[]> {
  const otherMemberIds = members.flatMap(({ id }) => (id === copy.memberId ? [] : id));
  if (otherMemberIds.length === 0) return [];
  try {
    const statuses = await requestNodeStatuses({ ...flags, cluster }, otherMemberIds);
    // A member that has joined a newer cluster (one that a recovery created) still responds under its old
    // member id.
    return statuses.map((status) => surveyFromStatus(status, record, undefined));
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
  members: readonly bigint[],
): Promise<NodeStatus[]> {
  await using broker = await BrokerConnection.open(login);
  const requestStatus = (member: bigint): Promise<Uint8Array | undefined> =>
    requestOnce(broker.transport, broker.subjects.node(member, "status"), EMPTY_BYTES, REQUEST_TIMEOUT_MS);
  const responses = await broker.denied.guard(Promise.all(members.map(requestStatus)));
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
  // Log in with the backup role. It is the only command-line role that may publish to a member's extension
  // subjects.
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
  // A stopped member's data lack the client addresses of members that first started later. Those members may
  // well form a live cluster, so report this member as possibly running.
  if (clientUrls.length === 0)
    return {
      gap: { name, memberId: id, why: "it runs, but its client address is not known here", mayRun: true },
    };
  // Skip the loopback addresses of a remote member: they would lead to this machine instead.
  const isLoopback = (url: string): boolean => /\/\/(?:localhost|127\.|0\.0\.0\.0|\[::1?\])|^unix/.test(url);
  const urls = clientUrls.filter((url) => !isLoopback(url) || peerUrls.some(isLoopback));
  // A member serves clients only once it has data.
  if (urls.length > 0 && !(await isAnyListening(urls)))
    return {
      gap: {
        name,
        memberId: id,
        why: "it runs, but serves no clients, like a member whose data are lost or retired",
      },
    };
  try {
    if (urls.length === 0) throw new Error("it has no client address for other machines");
    const endpoints = urls.join();
    const [status, overview] = await withClient({ ...flags, endpoints, healthIsEnough: true }, (client) =>
      Promise.all([client.status(), client.inspection.overview().catch(() => undefined)]),
    );
    const { memberId, revision, leaderId } = status;
    const runningCopyFields = runningCopy(status, overview);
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
      const path = socketPathOf(url);
      const socket = connect(path === undefined ? parseListenUrl(url) : { path }, () => {
        resolve(true);
        socket.destroy();
      });
      socket.setTimeout(REQUEST_TIMEOUT_MS, () => socket.destroy());
      socket.on("error", () => undefined).once("close", () => resolve(false));
    }).catch(() => false); // the URL may be invalid, because `member add` accepts any text
  return (await Promise.all(urls.map(isListening))).includes(true);
}
