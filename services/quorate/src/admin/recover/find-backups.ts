import { existsSync } from "node:fs";
import {
  HistoryChoiceError,
  historyOfCluster,
  chainLinksById,
  listedIdOf,
  NoSuchBackupError,
  PointUnavailableError,
  readLastOfChain,
  toRememberedBackups,
  type History,
  type Manifest,
} from "@quorate/backup";
import { hideQuotedCredentials, messageOf, parseHexId, pushAll } from "@quorate/base";
import { BACKUP, withDisplayName, type SurveyResponse } from "@quorate/lifecycle";
import type { ClusterIdentity } from "@quorate/lineage";
import { readAnchor, dataDirectoryHandle } from "@quorate/member-directory";
import { roleIn } from "@quorate/quorum";
import { CommandError } from "../../terminal/command-error";
import { resolveStoreAddress } from "../../connection/s3-settings";
import { readBackupMembership, readBackupTerm } from "../restore/former-members";
import { withPointFlags } from "../restore/refusal";
import type { BackupChoice } from "../restore/restore-flags";
import { NoReadableBackupError, openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";
import { knownTargets, type KnownTarget } from "./known-backups";

export type BackupFlags = Partial<
  Pick<BackupChoice, "from" | "clusterOf" | "history" | "backup" | "encryptionKeyFile">
>;

export interface FoundBackup extends SurveyResponse {
  readonly point?: OpenRestorePoint;
}

/**
 * Returns the backups in the store that `--from` names, or else in all known backup targets. A store that the
 * user has named must be readable.
 */
export async function findBackups(
  directories: readonly string[],
  flags: BackupFlags,
  stack: AsyncDisposableStack,
): Promise<FoundBackup[]> {
  const { targets, gaps } = await knownTargets(directories);
  const { from } = flags;
  if (from !== undefined) {
    const address = await resolveStoreAddress(from);
    const sameTarget = targets.find(({ target }) => target === address);
    const [mostAdvanced] = targets.toSorted((a, b) => (b.revision ?? 0) - (a.revision ?? 0));
    const keyFile = (sameTarget ?? mostAdvanced)?.encryptionKeyFile;
    // The store of `--from` must reach the highest revision that any known target has.
    const lastBackup = mostAdvanced && { ...mostAdvanced, s3Files: sameTarget?.s3Files };
    const read = (encryptionKeyFile?: string): Promise<FoundBackup[]> =>
      findBackupsInTarget({ ...lastBackup, target: from, encryptionKeyFile }, directories, flags, stack);
    // The store may have a copy of the known backups, or other backups that are not encrypted. So the known
    // key is tried first, and then no key.
    const hasKey = flags.encryptionKeyFile === undefined && keyFile !== undefined && existsSync(keyFile);
    const reading = hasKey
      ? read(keyFile).catch((error: unknown) =>
          needsChoice(error) ? Promise.reject(error as Error) : read(),
        )
      : read();
    return await reading.catch((error: unknown) => {
      if (needsChoice(error)) throw error;
      throw new CommandError(`Cannot read the backups: ${messageOf(error)}`);
    });
  }
  const results: FoundBackup[] = gaps.map((gap) => ({ gap }));
  for (const target of targets) {
    const backups = await findBackupsInTarget(target, directories, flags, stack).catch((error: unknown) => {
      if (needsChoice(error)) throw error;
      return [unreadableTargetGap(target, error)];
    });
    pushAll(results, backups);
  }
  return results.length > 0
    ? results
    : [{ gap: { name: BACKUP, why: "no backups are known; give the store with --from" } }];
}

/** Returns true if the user must choose a history. Such an error lists the command for each history. */
function needsChoice(error: unknown): boolean {
  return error instanceof CommandError && error.cause instanceof HistoryChoiceError;
}

function unreadableTargetGap({ target, revision }: KnownTarget, error: unknown): FoundBackup {
  const shownTarget = hideQuotedCredentials(target);
  const why = `${shownTarget}: ${messageOf(error).replace(/\.$/, "")}`;
  const isEmpty = error instanceof NoSuchBackupError && !(error instanceof NoReadableBackupError);
  if (isEmpty && revision === undefined) return { gap: { name: BACKUP, why } };
  const reachText = revision === undefined ? "" : `, which reach revision ${revision} at least,`;
  const need =
    `The backups in ${shownTarget}${reachText} can't be read, and may have more. ` +
    "Make that target readable, give another one with --from, or give their key with --encryption-key-file.";
  return { gap: { name: BACKUP, why, howToRead: need } };
}

/**
 * Returns the newest backup in a target. That may be from a clone of the cluster that uses the same store, so
 * the newest backup of the data directories' own cluster is returned too.
 */
async function findBackupsInTarget(
  target: KnownTarget,
  directories: readonly string[],
  flags: BackupFlags,
  stack: AsyncDisposableStack,
): Promise<FoundBackup[]> {
  const localCluster = directories.map(readClusterIdentity).find((cluster) => cluster !== undefined);
  const {
    clusterOf = localCluster?.name ?? target.cluster,
    history,
    backup,
    encryptionKeyFile = target.encryptionKeyFile,
  } = flags;
  const choice = {
    from: target.target,
    s3Files: target.s3Files,
    remembered: toRememberedBackups(target),
    ...(clusterOf && { clusterOf }),
    ...(history && { history }),
    ...(backup && { backup }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
  };
  const gaps: FoundBackup[] = [];
  const newest = await openBackup(BACKUP, choice, stack, localCluster).catch((error: unknown) => {
    const refusal = error instanceof CommandError ? error.cause : undefined;
    const fallback = refusal instanceof PointUnavailableError ? refusal.alternatives.at(-1) : undefined;
    if (fallback === undefined || backup !== undefined) throw error;
    const { message: why, doubt } = refusal as PointUnavailableError;
    const need =
      `${why}. Give complete backups with --from, or their key with --encryption-key-file. ` +
      `To take revision ${fallback.point.revision} of these, run \`${withPointFlags(fallback)}\`.`;
    gaps.push({
      gap: { name: `newer-${BACKUP}`, why, howToRead: need, highestRevision: doubt?.highestRevision },
    });
    return openBackup(BACKUP, { ...choice, backup: fallback.point.id }, stack);
  });
  const ownHistory = localCluster && historyOfCluster(newest.point.histories, localCluster);
  if ((backup ?? history) !== undefined || ownHistory === newest.point.history) return [newest, ...gaps];
  const ownBackup = [...chainLinksById(ownHistory?.ownBackups ?? []).values()].at(-1)?.backup;
  if (ownBackup === undefined) return [newest, ...gaps];
  const name = `older-${BACKUP}`;
  const older = await openBackup(name, { ...choice, backup: ownBackup.id }, stack).catch(
    (error: unknown) => ({
      gap: { name, why: messageOf(error) },
    }),
  );
  return [newest, older, ...gaps];
}

/**
 * Reads the identity of the cluster whose data are in a directory. The record of a separate raft-node may
 * lack the cluster's name.
 */
function readClusterIdentity(
  directory: string,
): (ClusterIdentity & { readonly name: string | undefined }) | undefined {
  const dataDir = dataDirectoryHandle(directory);
  const { identity, lineage } = dataDir.read();
  const clusterId = identity?.clusterId ?? readAnchor(dataDir.nodeDir)?.clusterId;
  return clusterId === undefined ? undefined : { clusterId, mark: lineage?.mark, name: identity?.cluster };
}

/**
 * Chooses the backup history that the recovery compares with the data on disk: normally the newest. If
 * several clusters ran at the same time, it is that of the directories' own cluster, or of its successor.
 */
function chooseHistory(
  histories: readonly History<Manifest>[],
  cluster: ClusterIdentity | undefined,
): History<Manifest> | undefined {
  const newest = histories.at(-1);
  const ownHistory = cluster && historyOfCluster(histories, cluster);
  if (cluster === undefined || newest?.concurrentHistories.length === 0) return cluster && newest;
  return ownHistory?.isReplaced === true
    ? histories.findLast(({ predecessors }) => predecessors.has(ownHistory))
    : ownHistory;
}

async function openBackup(
  name: string,
  choice: BackupChoice,
  stack: AsyncDisposableStack,
  cluster?: ClusterIdentity,
): Promise<Required<Pick<FoundBackup, "copy" | "members" | "point">>> {
  const point = stack.use(await openRestorePoint(choice, (histories) => chooseHistory(histories, cluster)));
  const manifest = point.point.chain.at(-1)!;
  const { revision, index, createdAt: madeAt } = point.point;
  // A merged backup records only the term of its last segment.
  const term =
    index === manifest.appliedIndex
      ? manifest.appliedTerm
      : await readBackupTerm(readLastOfChain(point.repository, point.point));
  const row = await readBackupMembership(readLastOfChain(point.repository, point.point));
  const members = row?.members.map((member) =>
    withDisplayName({ ...member, id: parseHexId(member.id), role: roleIn(row, member.id) }),
  );
  const copy = {
    name,
    where: `${listedIdOf(point.point)} in ${choice.from}`,
    lineage: manifest.lineage ?? { clusterId: manifest.clusterId, ancestors: [] },
    revision,
    last: { term, index },
    committed: { index, revision },
    backupCreatedAt: madeAt,
  };
  return { copy, members: members ?? [], point };
}
