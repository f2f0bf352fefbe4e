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
 * How long a running member may take for a survey. It polls for the request between its other checks, and
 * then waits for the members that are down.
 */
const SURVEY_TIMEOUT_MS = 8000;

/**
 * Finds all copies of the cluster's data. It reads the local directories, queries the members that their
 * brokers reach, and then all other members at their addresses. Nothing is changed.
 *
 * @param ignoresOthers See {@link buildSurvey}.
 */
export async function survey(
  directories: readonly string[],
  backups: readonly SurveyResponse[],
  flags: ConnectionFlags,
  ignoresOthers: boolean,
): Promise<Survey> {
  const inUse: SurveyResponse[] = [];
  const empty: SurveyGap[] = [];
  for (const directory of directories) {
    const results = await surveyDirectory(directory, flags);
    pushAll(inUse, results);
    if (results.length === 0)
      empty.push({
        name: directory,
        why: existsSync(directory) ? "no member has data in use there" : "it doesn't exist",
      });
  }
  const quarantined: SurveyResponse[] = [];
  for (const directory of directories) pushAll(quarantined, await readQuarantined(directory));
  const localCopy = inUse.find(({ members }) => members?.length)?.copy;
  // With shared brokers, no member listens at a peer URL. Those brokers have been queried already.
  const usesSharedBrokers =
    localCopy?.directory !== undefined && memberLogin(localCopy.directory) === undefined;
  const queryMember = async (member: KnownMember): Promise<SurveyResponse> =>
    usesSharedBrokers
      ? { gap: { name: member.name, memberId: member.id, why: "it doesn't answer at the brokers" } }
      : ((await queryRetiredCopy(member, directories)) ?? (await queryAtAddresses(member, flags)));
  const responses = { inUse, backups, quarantined };
  pushAll(inUse, await Promise.all(membersToQuery(responses).map(queryMember)));
  const joined = buildSurvey(responses, ignoresOthers);
  return { ...joined, gaps: [...joined.gaps, ...empty] };
}

export function surveyLines({ copies, gaps }: Survey): string[] {
  const width = maxOf([0, ...[...copies, ...gaps].map(({ name }) => name.length)]);
  const line = (name: string, text: string): string => `  ${name.padEnd(width)}  ${text}`;
  const positionText = ({
    revision,
    last: { term, index },
    backupCreatedAt: madeAt,
    writtenAt,
    mayHaveLongerLog: mayHaveMore,
  }: SurveyedCopy): string =>
    `revision ${revision}, log entry ${index}${mayHaveMore === true ? " or later, up to" : " of"} term ${term}` +
    (madeAt === undefined ? "" : `, made at ${timeText(madeAt)}`) +
    (writtenAt === undefined ? "" : `, ${ageText(writtenAt, Date.now())}`);
  return [
    ...(copies.length > 0 ? ["Copies, the most up-to-date first:"] : []),
    ...mostUpToDateFirst(copies).map((copy) => line(copy.name, `${positionText(copy)} (${copy.where})`)),
    ...(gaps.length > 0 ? ["Could not be asked:"] : []),
    ...gaps.map(({ name, why }) => line(name, why)),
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
  // The secret in a member's directory lets the directory's owner query the members directly, without a user
  // or a certificate.
  const login = memberLogin(directory, "admin", "inner");
  const lockHolderPid = logLockHolder(directory);
  const [brokerStatus] = (login && (await requestNodeStatuses(login, [memberId]).catch(() => []))) ?? [];
  if (brokerStatus !== undefined || lockHolderPid !== undefined) {
    const memberSurvey = await requestSurvey(nodeDir, SURVEY_TIMEOUT_MS).catch(() => undefined);
    // A member that is too busy, or has a full disk, answers only at its broker.
    const others =
      memberSurvey || !brokerStatus
        ? []
        : await requestNodeStatuses(
            login!,
            brokerStatus.members.map(({ id }) => id),
          );
    const statuses = memberSurvey?.statuses ?? others;
    const ownStatus = statuses.find((status) => status.memberId === memberId) ?? brokerStatus;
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
    const need = `The data in ${directory} may have more. Run the command as root, with the member's build and with room on that disk.`;
    return [
      {
        gap: {
          name,
          memberId,
          why: `${directory} can't be used: ${messageOf(error)}`,
          ...(mayBeIntact(error) && { howToRead: need }),
        },
      },
    ];
  }
}

/**
 * Returns true if data that couldn't be read may still be intact. Corrupt data are known to be useless,
 * unlike data that an OS error hides. RocksDB reports the OS error only as text.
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
  const others = members.flatMap(({ id }) => (id === copy.memberId ? [] : id));
  if (others.length === 0) return [];
  try {
    const statuses = await requestNodeStatuses({ ...flags, cluster }, others);
    // A member of a successor cluster still responds under its old id.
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

/** Queries a member that is waiting with retired data, through the broker of a member on this machine. */
async function queryRetiredCopy(
  { id, name }: KnownMember,
  directories: readonly string[],
): Promise<SurveyResponse | undefined> {
  // Of the logins that commands use, only the one for backups may send extension requests to a member.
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
    const where = "retired, on another machine or directory";
    return { copy: { ...copy, ...copyFieldsFromRecord(record, clusterId), name, memberId: id, where } };
  }
  return undefined;
}

/**
 * Returns the pid of the process that has the member's log open. A member opens its log after its broker has
 * started.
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
  // A stopped copy lacks the client addresses of members that first started after it stopped. These members
  // may well form a live cluster.
  if (clientUrls.length === 0)
    return {
      gap: { name, memberId: id, why: "it runs, but its client address is not known here", mayRun: true },
    };
  // A loopback address leads to this machine, whichever member has advertised it.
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
    const running = runningCopy(status, overview);
    const copy = {
      name,
      memberId,
      revision,
      where: `running at ${hideCredentials(endpoints)}`,
      ...running,
      unappliedEntries: running.last.index - status.appliedIndex,
    };
    return { copy, isRunning: true, hasLeader: leaderId !== 0n };
  } catch (error) {
    return { gap: { name, memberId: id, why: `it runs, but: ${messageOf(error)}`, mayRun: true } };
  }
}

async function isAnyListening(urls: readonly string[]): Promise<boolean> {
  const listens = (url: string): Promise<boolean> =>
    new Promise<boolean>((resolve) => {
      const path = socketPathOf(url);
      const socket = connect(path === undefined ? parseListenUrl(url) : { path }, () => {
        resolve(true);
        socket.destroy();
      });
      socket.setTimeout(REQUEST_TIMEOUT_MS, () => socket.destroy());
      socket.on("error", () => undefined).once("close", () => resolve(false));
    }).catch(() => false); // `member add` takes any text as a URL
  return (await Promise.all(urls.map(listens))).includes(true);
}
