import { connect } from "node:net";
import { join } from "node:path";
import { EMPTY_BYTES, hexId, messageOf, pushAll } from "@quorate/base";
import { lockHolder, memberLogin, ownDirectoryIn, readMember } from "@quorate/member";
import { hasBegun, LOG_DIRECTORY, openMemberCopy } from "@quorate/raft-node";
import { parseListenUrl, socketPathOf } from "@quorate/service";
import { decodeNodeStatus, type NodeStatus } from "@quorate/wire";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { withClient } from "../../connection/connection";
import { CommandError } from "../../terminal/command-error";
import { AgentConnection } from "../backup/agent-connection";
import type { Copy, Gap, KnownMember, Survey } from "./copies";

const ANSWER_MS = 2000;

/** What one folder, member or store has told. */
export interface Finding {
  readonly copy?: Copy;
  readonly gap?: Gap;
  readonly members?: readonly KnownMember[];
  readonly isRunning?: boolean;
  readonly hasLeader?: boolean;
}

/** Asks the folders, the members that their brokers reach, and then all others at their addresses. Nothing is changed. */
export async function survey(
  folders: readonly string[],
  backup: Finding,
  flags: ConnectionFlags,
): Promise<Survey> {
  const found: Finding[] = [];
  for (const folder of folders) pushAll(found, await askFolder(folder));
  const clusters = new Set(found.flatMap(({ copy }) => (copy ? hexId(copy.clusterId) : [])));
  if (clusters.size > 1)
    throw new CommandError(
      `These folders belong to different clusters: ${[...clusters].join(", ")}. Give only those of one with --data-dir. If one was ` +
        "recovered already, start the other members: they join it.",
    );
  const newest = found
    .filter((each) => each.members !== undefined)
    .sort((a, b) => (b.copy?.last.index ?? 0) - (a.copy?.last.index ?? 0));
  const members = newest[0]?.members ?? backup.members ?? [];
  const unknown = members.filter(({ name }) => !found.some((finding) => nameOf(finding) === name));
  pushAll(found, await Promise.all(unknown.map((member) => askAddresses(member, flags))));
  found.push(backup);
  // A member may have been heard through another's broker, and be here with its folder, too.
  const best = found
    .toSorted((a, b) => Number(b.copy?.folder !== undefined) - Number(a.copy?.folder !== undefined))
    .filter((finding, at, all) => all.findIndex((other) => nameOf(other) === nameOf(finding)) === at);
  return {
    members,
    copies: best.flatMap(({ copy }) => copy ?? []),
    gaps: best.flatMap(({ gap }) => gap ?? []),
    running: [...new Set(found.filter(({ isRunning }) => isRunning).map(nameOf))],
    led: found.filter(({ hasLeader }) => hasLeader).map(nameOf)[0],
  };
}

function nameOf({ copy, gap }: Finding): string {
  return (copy ?? gap)?.name ?? "";
}

async function askFolder(folder: string): Promise<Finding[]> {
  const dataDir = ownDirectoryIn(folder);
  const nodeDir = join(dataDir, "member");
  const stored = readMember(dataDir);
  if (stored === undefined || !hasBegun(nodeDir)) return [];
  const { name, memberId } = stored;
  const statuses = await askBroker(folder, memberId);
  if (statuses.length > 0)
    return statuses.map((status) => findingOf(status, status.memberId === memberId ? folder : undefined));
  const holder = lockHolder(join(nodeDir, LOG_DIRECTORY, "LOCK"));
  if (holder !== undefined)
    return [{ gap: { name, why: `process ${holder} uses ${folder}, and doesn't answer`, mayRun: true } }];
  try {
    await using copy = await openMemberCopy(nodeDir, join(folder, "recovery.look"));
    const { clusterId, last, position, membership } = copy;
    const members = membership.members.map((member) =>
      named({ ...member, learner: membership.configuration.learners.includes(member.id) }),
    );
    const where = `stopped, in ${folder}`;
    return [{ copy: { name, where, clusterId, revision: position.revision, last, folder }, members }];
  } catch (error) {
    return [{ gap: { name, why: `${folder} can't be used: ${messageOf(error)}` } }];
  }
}

/** The secret in the folder lets its owner ask the members themselves, without a user or a certificate. */
async function askBroker(folder: string, self: bigint): Promise<NodeStatus[]> {
  const login = memberLogin(folder, "admin", "inner");
  if (login === undefined) return [];
  await using broker = await AgentConnection.open(login).catch(() => undefined);
  if (broker === undefined) return [];
  const ask = (member: bigint): Promise<NodeStatus[]> =>
    new Promise((resolve) => {
      const subject = broker.subjects.node(member, "status");
      broker.transport.request(subject, EMPTY_BYTES, { timeoutMs: ANSWER_MS }, (result) =>
        resolve(result.kind === "answer" ? [decodeNodeStatus(Uint8Array.from(result.payload))] : []),
      );
    });
  const own = await ask(self);
  const others = own[0]?.members.filter(({ id }) => id !== self) ?? [];
  return [...own, ...(await Promise.all(others.map(({ id }) => ask(id)))).flat()];
}

function findingOf(status: NodeStatus, folder: string | undefined): Finding {
  const { memberId, clusterId, revision, lastTerm: term, lastIndex: index } = status;
  const members = status.members.map(named);
  const name = members.find(({ id }) => id === memberId)?.name ?? hexId(memberId);
  const where = folder === undefined ? "running on another machine or folder" : `running in ${folder}`;
  const copy = {
    name,
    where,
    clusterId,
    revision,
    last: { term, index },
    ...(folder !== undefined && { folder }),
  };
  // A member whose log has lost its end can't help to elect a leader.
  return { copy, members, isRunning: !status.repairing, hasLeader: status.leader !== undefined };
}

export function named(member: KnownMember): KnownMember {
  return { ...member, name: member.name || hexId(member.id) };
}

async function askAddresses(
  { name, peerUrls, clientUrls }: KnownMember,
  flags: ConnectionFlags,
): Promise<Finding> {
  if (!(await anyListens(peerUrls))) return { gap: { name, why: `nothing answers at ${peerUrls.join()}` } };
  // Such an address leads to this machine, whoever has advertised it.
  const isHere = (url: string): boolean => /\/\/(?:localhost|127\.|0\.0\.0\.0|\[::1?\])|^unix/.test(url);
  const urls = clientUrls.filter((url) => !isHere(url) || peerUrls.some(isHere));
  // A member serves clients only once it has data.
  if (clientUrls.length === 0 || (urls.length > 0 && !(await anyListens(urls))))
    return { gap: { name, why: "it runs, but serves no clients, like a member that has lost its data" } };
  try {
    if (urls.length === 0) throw new Error("it has no client address for other machines");
    const endpoints = urls.join();
    const status = await withClient({ ...flags, endpoints, healthIsEnough: true }, (client) =>
      client.status(),
    );
    const { clusterId, revision, raftIndex: index, leaderId } = status;
    const copy = {
      name,
      where: `running at ${endpoints}`,
      clusterId,
      revision,
      last: { term: undefined, index },
    };
    return { copy, isRunning: true, hasLeader: leaderId !== 0n };
  } catch (error) {
    return { gap: { name, why: `it runs, but: ${messageOf(error)}`, mayRun: true } };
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
