import { linksOf, readEnd } from "@quorate/backup";
import { targetAddressOf } from "@quorate/backup-agent";
import { messageOf, parseHexId } from "@quorate/base";
import { BACKUP } from "@quorate/lifecycle";
import { memberLogin } from "@quorate/member";
import { ownDirectoryIn, readMember } from "@quorate/member-folder";
import { roleIn } from "@quorate/quorum";
import { CommandError } from "../../terminal/command-error";
import { BrokerConnection } from "../backup/broker-connection";
import { membershipIn, termIn } from "../restore/former-members";
import type { BackupChoice } from "../restore/restore-flags";
import { openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";
import { named, type SurveyAnswer } from "./survey-answer";

export type BackupFlags = Partial<Pick<BackupChoice, "from" | "clusterOf" | "backup" | "encryptionKeyFile">>;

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
    const stored = folders.map((folder) => readMember(ownDirectoryIn(folder))).find(Boolean);
    const { clusterOf = stored?.cluster, backup, encryptionKeyFile } = flags;
    const choice = {
      from,
      ...(clusterOf && { clusterOf }),
      ...(backup && { backup }),
      ...(encryptionKeyFile && { encryptionKeyFile }),
    };
    const newest = await openBackup(BACKUP, choice, stack);
    if (backup !== undefined || newest.copy.lineage.clusterId === stored?.clusterId) return [newest];
    const { manifests } = await newest.point.repository.list();
    const restorable = linksOf(manifests);
    const own = manifests.findLast(
      ({ id, clusterId, stream }) => clusterId === stored?.clusterId && (!stream || restorable.has(id)),
    );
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

async function openBackup(
  name: string,
  choice: BackupChoice,
  stack: AsyncDisposableStack,
): Promise<Required<Pick<FoundBackup, "copy" | "members" | "point">>> {
  const point = stack.use(await openRestorePoint(choice));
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
    lineage: await point.repository.lineageOf(manifest),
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
