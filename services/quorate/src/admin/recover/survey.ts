import { existsSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { EMPTY_BYTES, hexId, hideCredentials, maxOf, messageOf, pushAll } from "@quorate/base";
import {
  ageText,
  mostUpToDateFirst,
  joinAnswers,
  membersToAsk,
  recordedFacts,
  type FoundData,
  type Gap,
  type KnownMember,
  type MemberRecord,
  type Survey,
  type SurveyAnswer,
} from "@quorate/lifecycle";
import { decodeRetiredCopy, RETIRED_COPY, lockHolder, memberLogin } from "@quorate/member";
import { anchorOf, dataPlaceAt, hasBegun, LOG_DIRECTORY } from "@quorate/member-folder";
import { parseListenUrl, socketPathOf } from "@quorate/options";
import { answerOfStatus, askForSurvey } from "@quorate/raft-node";
import { StorageFormatError, StorageFullError } from "@quorate/storage";
import { answerTo } from "@quorate/transport";
import { decodeNodeStatus, type NodeStatus } from "@quorate/wire";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { withClient } from "../../connection/connection";
import { timeText } from "../../terminal/time-text";
import { BrokerConnection } from "../backup/broker-connection";
import { runningCopy } from "../running-copy";
import { readQuarantined, readStopped } from "./stopped-copies";

const ANSWER_MS = 2000;
/** A running member looks for the question between its other checks, and then waits for the members that are down. */
const SURVEY_MS = 8000;

/**
 * Asks the directories, the members that their brokers reach, and then all others at their addresses. Nothing is changed.
 *
 * @param ignoresOthers See {@link joinAnswers}.
 */
export async function survey(
  folders: readonly string[],
  backups: readonly SurveyAnswer[],
  flags: ConnectionFlags,
  ignoresOthers: boolean,
): Promise<Survey> {
  const inUse: SurveyAnswer[] = [];
  const empty: Gap[] = [];
  for (const folder of folders) {
    const answers = await askFolder(folder, flags);
    pushAll(inUse, answers);
    if (answers.length === 0)
      empty.push({
        name: folder,
        why: existsSync(folder) ? "no member has data in use there" : "it doesn't exist",
      });
  }
  const quarantined: SurveyAnswer[] = [];
  for (const folder of folders) pushAll(quarantined, await readQuarantined(folder));
  const own = inUse.find(({ members }) => members?.length)?.copy;
  // On shared brokers no member listens at a peer URL. Those brokers have been asked already.
  const isShared = own?.folder !== undefined && memberLogin(own.folder) === undefined;
  const ask = async (one: KnownMember): Promise<SurveyAnswer> =>
    isShared
      ? { gap: { name: one.name, memberId: one.id, why: "it doesn't answer at the brokers" } }
      : ((await askRetired(one, folders)) ?? (await askAddresses(one, flags)));
  const answers = { inUse, backups, quarantined };
  pushAll(inUse, await Promise.all(membersToAsk(answers).map(ask)));
  const joined = joinAnswers(answers, ignoresOthers);
  return { ...joined, gaps: [...joined.gaps, ...empty] };
}

export function surveyLines({ copies, gaps }: Survey): string[] {
  const width = maxOf([0, ...[...copies, ...gaps].map(({ name }) => name.length)]);
  const line = (name: string, text: string): string => `  ${name.padEnd(width)}  ${text}`;
  const reach = ({ revision, last: { term, index }, madeAt, writtenAt, mayHaveMore }: FoundData): string =>
    `revision ${revision}, log entry ${index}${mayHaveMore === true ? " or later, up to" : " of"} term ${term}` +
    (madeAt === undefined ? "" : `, made at ${timeText(madeAt)}`) +
    (writtenAt === undefined ? "" : `, ${ageText(writtenAt, Date.now())}`);
  return [
    ...(copies.length > 0 ? ["Copies, the most up-to-date first:"] : []),
    ...mostUpToDateFirst(copies).map((copy) => line(copy.name, `${reach(copy)} (${copy.where})`)),
    ...(gaps.length > 0 ? ["Could not be asked:"] : []),
    ...gaps.map(({ name, why }) => line(name, why)),
  ];
}

async function askFolder(folder: string, flags: ConnectionFlags): Promise<SurveyAnswer[]> {
  const place = dataPlaceAt(folder);
  const { nodeDir } = place;
  if (!hasBegun(nodeDir)) return [];
  const record = place.read();
  const memberId = (place.isSeparateNode ? anchorOf(nodeDir) : record.identity)?.memberId;
  if (memberId === undefined) return [];
  const name = record.identity?.name ?? hexId(memberId);
  // The secret in a member's directory lets its owner ask the members themselves, without a user or a certificate.
  const login = memberLogin(folder, "admin", "inner");
  const holder = holderOf(folder);
  const [heard] = (login && (await askBrokers(login, [memberId]).catch(() => []))) ?? [];
  if (heard !== undefined || holder !== undefined) {
    const told = await askForSurvey(nodeDir, SURVEY_MS).catch(() => undefined);
    // A member that is too busy, or has a full disk, answers only at its broker.
    const others =
      told || !heard
        ? []
        : await askBrokers(
            login!,
            heard.members.map(({ id }) => id),
          );
    const statuses = told?.statuses ?? others;
    const own = statuses.find((status) => status.memberId === memberId) ?? heard;
    const rest = statuses.filter((status) => status.memberId !== memberId);
    if (own === undefined)
      return [
        {
          gap: { name, memberId, why: `process ${holder} uses ${folder}, and doesn't answer`, mayRun: true },
        },
      ];
    const { copy, ...answer } = answerOfStatus(own, record, folder);
    return [
      { ...answer, copy: { ...copy, writtenAt: told?.writtenAt } },
      ...rest.map((status) => answerOfStatus(status, record, undefined)),
    ];
  }
  try {
    const { copy, ...found } = await readStopped(nodeDir, folder, record);
    const own = {
      ...found,
      copy: { ...copy, name: record.identity?.name ?? copy.name, memberId, where: `stopped, in ${folder}` },
    };
    return [own, ...(memberLogin(folder) === undefined ? await askSharedBrokers(own, record, flags) : [])];
  } catch (error) {
    const need = `The data in ${folder} may have more. Run the command as root, with the member's build and with room on that disk.`;
    return [
      {
        gap: {
          name,
          memberId,
          why: `${folder} can't be used: ${messageOf(error)}`,
          ...(mayBeWhole(error) && { need }),
        },
      },
    ];
  }
}

/** Corrupt data are known to be of no use, unlike those that the system withholds. RocksDB gives the system's reason only as text. */
function mayBeWhole(error: unknown): boolean {
  return (
    error instanceof StorageFormatError ||
    error instanceof StorageFullError ||
    /permission denied|not permitted|no space left|read-only file system|(?:input\/output|i\/o) error|too many open files/i.test(
      messageOf(error),
    )
  );
}

async function askSharedBrokers(
  { copy, cluster, members = [] }: SurveyAnswer & { readonly copy: FoundData; readonly cluster: string },
  record: MemberRecord,
  flags: ConnectionFlags,
): Promise<SurveyAnswer[]> {
  const others = members.flatMap(({ id }) => (id === copy.memberId ? [] : id));
  if (others.length === 0) return [];
  try {
    const statuses = await askBrokers({ ...flags, cluster }, others);
    // A member of a successor answers under its old id.
    return statuses.map((status) => answerOfStatus(status, record, undefined));
  } catch (error) {
    return [
      {
        gap: { name: "another member", why: `its brokers can't be asked: ${messageOf(error)}`, mayRun: true },
      },
    ];
  }
}

async function askBrokers(login: ConnectionFlags, members: readonly bigint[]): Promise<NodeStatus[]> {
  await using broker = await BrokerConnection.open(login);
  const ask = (member: bigint): Promise<Uint8Array | undefined> =>
    answerTo(broker.transport, broker.subjects.node(member, "status"), EMPTY_BYTES, ANSWER_MS);
  const answers = await broker.denied.orResultOf(Promise.all(members.map(ask)));
  return answers.flatMap((answer) => (answer === undefined ? [] : decodeNodeStatus(answer)));
}

/** Asks a member that waits with retired data, through the broker of a member here. */
async function askRetired(
  { id, name }: KnownMember,
  folders: readonly string[],
): Promise<SurveyAnswer | undefined> {
  // Of the logins for commands, only that for backups may send new kinds of requests to a member.
  for (const login of folders.flatMap((folder) => memberLogin(folder, "backup", "inner") ?? [])) {
    await using broker = await BrokerConnection.open(login, "backup").catch(() => undefined);
    if (broker === undefined) continue;
    const answer = await answerTo(
      broker.transport,
      broker.subjects.nodeExtension(id, RETIRED_COPY),
      EMPTY_BYTES,
      ANSWER_MS,
    );
    if (answer === undefined) continue;
    const { record, clusterId, ...copy } = decodeRetiredCopy(answer);
    const where = "retired, on another machine or directory";
    return { copy: { ...copy, ...recordedFacts(record, clusterId), name, memberId: id, where } };
  }
  return undefined;
}

/** Returns the process that has the member's log open. A member opens it after its broker has started. */
export function holderOf(folder: string): number | undefined {
  return lockHolder(join(dataPlaceAt(folder).nodeDir, LOG_DIRECTORY, "LOCK"));
}

async function askAddresses(
  { id, name, peerUrls, clientUrls }: KnownMember,
  flags: ConnectionFlags,
): Promise<SurveyAnswer> {
  if (!(await anyListens(peerUrls)))
    return { gap: { name, memberId: id, why: `nothing answers at ${peerUrls.join()}` } };
  // A stopped copy lacks the addresses of members that have first started after it has stopped. These may well be a living cluster.
  if (clientUrls.length === 0)
    return {
      gap: { name, memberId: id, why: "it runs, but its client address is not known here", mayRun: true },
    };
  // Such an address leads to this machine, whoever has advertised it.
  const isHere = (url: string): boolean => /\/\/(?:localhost|127\.|0\.0\.0\.0|\[::1?\])|^unix/.test(url);
  const urls = clientUrls.filter((url) => !isHere(url) || peerUrls.some(isHere));
  // A member serves clients only once it has data.
  if (urls.length > 0 && !(await anyListens(urls)))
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

async function anyListens(urls: readonly string[]): Promise<boolean> {
  const listens = (url: string): Promise<boolean> =>
    new Promise<boolean>((resolve) => {
      const path = socketPathOf(url);
      const socket = connect(path === undefined ? parseListenUrl(url) : { path }, () => {
        resolve(true);
        socket.destroy();
      });
      socket.setTimeout(ANSWER_MS, () => socket.destroy());
      socket.on("error", () => undefined).once("close", () => resolve(false));
    }).catch(() => false); // `member add` takes any text as a URL
  return (await Promise.all(urls.map(listens))).includes(true);
}
