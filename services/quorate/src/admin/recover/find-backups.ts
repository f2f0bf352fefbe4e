import { historyOfCluster, linksOf, readEnd, type History, type Manifest } from "@quorate/backup";
import { targetAddressOf } from "@quorate/backup-agent";
import { messageOf, parseHexId } from "@quorate/base";
import { BACKUP, type ClusterIdentity } from "@quorate/lifecycle";
import { memberLogin } from "@quorate/member";
import { ownDirectoryIn, readMember, readMemberRecord } from "@quorate/member-folder";
import { roleIn } from "@quorate/quorum";
import { CommandError } from "../../terminal/command-error";
import { BrokerConnection } from "../backup/broker-connection";
import { membershipIn, termIn } from "../restore/former-members";
import type { BackupChoice } from "../restore/restore-flags";
import { openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";
import { named, type SurveyAnswer } from "./survey-answer";

export type BackupFlags = Partial<
  Pick<BackupChoice, "from" | "clusterOf" | "history" | "backup" | "encryptionKeyFile">
>;

export interface FoundBackup extends SurveyAnswer {
  readonly point?: OpenRestorePoint;
}

/**
 * Returns the newest backup. That may be of a copy of the cluster which uses the same store, so the newest one of the folders' own cluster
 * is returned, too. A store that was given must be readable. One that an agent names may be on another machine.
 */
export async function findBackups(
  folders: readonly string[],
  flags: BackupFlags,
  stack: AsyncDisposableStack,
): Promise<FoundBackup[]> {
  const from = flags.from ?? (await agentTarget(folders));
  if (from === undefined)
    return [{ gap: { name: BACKUP, why: "no agent answers; give the store with --from" } }];
  try {
    const folder = folders.find((one) => readMember(ownDirectoryIn(one)) !== undefined);
    const stored = folder === undefined ? undefined : readMember(ownDirectoryIn(folder));
    const cluster = stored && { clusterId: stored.clusterId, mark: readMemberRecord(folder!).lineage?.mark };
    const { clusterOf = stored?.cluster, history, backup, encryptionKeyFile } = flags;
    const choice = {
      from,
      ...(clusterOf && { clusterOf }),
      ...(history && { history }),
      ...(backup && { backup }),
      ...(encryptionKeyFile && { encryptionKeyFile }),
    };
    const newest = await openBackup(BACKUP, choice, stack, cluster);
    const ownHistory = cluster && historyOfCluster(newest.point.histories, cluster);
    if ((backup ?? history) !== undefined || ownHistory === newest.point.history) return [newest];
    const own = [...linksOf(ownHistory?.made ?? []).values()].at(-1)?.backup;
    if (own === undefined) return [newest];
    const name = `older-${BACKUP}`;
    const older = await openBackup(name, { ...choice, backup: own.id }, stack).catch((error: unknown) => ({
      gap: { name, why: messageOf(error) },
    }));
    return [newest, older];
  } catch (error) {
    if (flags.from !== undefined) throw new CommandError(`Cannot read the backups: ${messageOf(error)}`);
    return [{ gap: { name: BACKUP, why: `${from}: ${messageOf(error)}` } }];
  }
}

/** Among clusters that ran at the same time, only the folders' own one or its successor is meant. */
function ownAmongRivals(
  histories: readonly History<Manifest>[],
  cluster: ClusterIdentity | undefined,
): History<Manifest> | undefined {
  const own = cluster && histories.at(-1)?.rivals.length ? historyOfCluster(histories, cluster) : undefined;
  return own?.isReplaced === true ? histories.findLast(({ predecessors }) => predecessors.has(own)) : own;
}

async function openBackup(
  name: string,
  choice: BackupChoice,
  stack: AsyncDisposableStack,
  cluster?: ClusterIdentity,
): Promise<Required<Pick<FoundBackup, "copy" | "members" | "point">>> {
  const point = stack.use(await openRestorePoint(choice, (histories) => ownAmongRivals(histories, cluster)));
  const manifest = point.point.chain.at(-1)!;
  const { revision, index, createdAt: madeAt } = point.point;
  // A merged backup names only the term of its last piece.
  const term =
    index === manifest.appliedIndex
      ? manifest.appliedTerm
      : await termIn(readEnd(point.repository, point.point));
  const row = await membershipIn(readEnd(point.repository, point.point));
  const members = row?.members.map((member) =>
    named({ ...member, id: parseHexId(member.id), role: roleIn(row, member.id) }),
  );
  const copy = {
    name,
    where: `${point.point.id} in ${choice.from}`,
    lineage: manifest.lineage ?? { clusterId: manifest.clusterId, ancestors: [] },
    revision,
    last: { term, index },
    committed: { index, revision },
    madeAt,
  };
  return { copy, members: members ?? [], point };
}

async function agentTarget(folders: readonly string[]): Promise<string | undefined> {
  for (const login of folders.flatMap((folder) => memberLogin(folder, "admin", "inner") ?? [])) {
    await using agents = await BrokerConnection.open({ ...login, timeout: "2" }).catch(() => undefined);
    const status = await agents?.status().catch(() => undefined);
    if (status !== undefined) return targetAddressOf(status);
  }
  return undefined;
}
