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
import { BACKUP_COPY_NAME, withDisplayName, type SurveyResponse } from "@quorate/lifecycle";
import type { ClusterIdentity } from "@quorate/lineage";
import { readAnchor, dataDirectoryHandle } from "@quorate/member-directory";
import { roleIn } from "@quorate/quorum";
import { CommandError } from "../../terminal/command-error";
import { resolveStoreAddress } from "../../connection/s3-settings";
import { readBackupMembership, readBackupTerm } from "../restore/former-members";
import { commandWithPointFlags } from "../restore/refusal";
import type { BackupChoice } from "../restore/restore-flags";
import { NoReadableBackupError, openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";
import { knownTargets, type KnownTarget } from "./known-backups";

export type BackupFlags = Partial<
  Pick<BackupChoice, "from" | "clusterOf" | "history" | "backup" | "encryptionKeyFile">
>;

/** What the search of a backup store found: a backup, or the reason why none could be read. */
export interface FoundBackup extends SurveyResponse {
  /** The backup, opened as a restore point. Absent if it couldn't be read. */
  readonly point?: OpenRestorePoint;
}

/**
 * Finds the backups in the store that `--from` names, or else in all known backup targets. An unreadable
 * `--from` store is an error, whereas an unreadable known target is only reported.
 */
export async function findBackups(
  directories: readonly string[],
  flags: BackupFlags,
  cleanupStack: AsyncDisposableStack,
): Promise<FoundBackup[]> {
  const { targets, gaps: unreadableSources } = await knownTargets(directories);
  const { from } = flags;
  if (from !== undefined) {
    const canonicalAddress = await resolveStoreAddress(from);
    const matchingKnownTarget = targets.find(({ target }) => target === canonicalAddress);
    const [targetWithHighestRevision] = targets.toSorted((a, b) => (b.revision ?? 0) - (a.revision ?? 0));
    const knownKeyFile = (matchingKnownTarget ?? targetWithHighestRevision)?.encryptionKeyFile;
    // The `--from` store may be a copy of any known backup target. So its backups should reach the highest
    // revision that is recorded for those targets.
    const expectedTarget = targetWithHighestRevision && {
      ...targetWithHighestRevision,
      s3Files: matchingKnownTarget?.s3Files,
    };
    const readBackups = (encryptionKeyFile?: string): Promise<FoundBackup[]> =>
      findBackupsInTarget(
        { ...expectedTarget, target: from, encryptionKeyFile },
        directories,
        flags,
        cleanupStack,
      );
    // The store may hold a copy of the known, encrypted backups, or other backups that are not encrypted. So
    // try the known encryption key first, and then no key.
    const shouldTryKnownKey =
      flags.encryptionKeyFile === undefined && knownKeyFile !== undefined && existsSync(knownKeyFile);
    const pendingBackups = shouldTryKnownKey
      ? readBackups(knownKeyFile).catch((error: unknown) =>
          needsHistoryChoice(error) ? Promise.reject(error as Error) : readBackups(),
        )
      : readBackups();
    return await pendingBackups.catch((error: unknown) => {
      if (needsHistoryChoice(error)) throw error;
      throw new CommandError(`Cannot read the backups: ${messageOf(error)}`);
    });
  }
  const results: FoundBackup[] = unreadableSources.map((gap) => ({ gap }));
  for (const target of targets) {
    const backups = await findBackupsInTarget(target, directories, flags, cleanupStack).catch(
      (error: unknown) => {
        if (needsHistoryChoice(error)) throw error;
        return [describeUnreadableTarget(target, error)];
      },
    );
    pushAll(results, backups);
  }
  return results.length > 0
    ? results
    : [{ gap: { name: BACKUP_COPY_NAME, why: "no backups are known; give the store with --from" } }];
}

/**
 * Returns true if the store has backups of several clusters, and the user must choose with `--history`. Such
 * an error lists the command for each choice.
 */
function needsHistoryChoice(error: unknown): boolean {
  return error instanceof CommandError && error.cause instanceof HistoryChoiceError;
}

function describeUnreadableTarget({ target, revision }: KnownTarget, error: unknown): FoundBackup {
  const shownTarget = hideQuotedCredentials(target);
  const reason = `${shownTarget}: ${messageOf(error).replace(/\.$/, "")}`;
  const hasNoBackups = error instanceof NoSuchBackupError && !(error instanceof NoReadableBackupError);
  if (hasNoBackups && revision === undefined) return { gap: { name: BACKUP_COPY_NAME, why: reason } };
  const revisionText = revision === undefined ? "" : `, which reach revision ${revision} at least,`;
  const howToRead =
    `The backups in ${shownTarget}${revisionText} can't be read, and may have more. ` +
    "Make that target readable, give another one with --from, or give their key with --encryption-key-file.";
  return { gap: { name: BACKUP_COPY_NAME, why: reason, howToRead } };
}

/**
 * Returns the newest backup in a backup target. That backup may have been made by a clone of the cluster,
 * which writes to the same target. In that case the result also has the newest backup of the local cluster,
 * whose data are in `directories`.
 */
async function findBackupsInTarget(
  target: KnownTarget,
  directories: readonly string[],
  flags: BackupFlags,
  cleanupStack: AsyncDisposableStack,
): Promise<FoundBackup[]> {
  const localCluster = directories.map(readClusterIdentity).find((cluster) => cluster !== undefined);
  const {
    clusterOf = localCluster?.name ?? target.cluster,
    history,
    backup,
    encryptionKeyFile = target.encryptionKeyFile,
  } = flags;
  const backupChoice = {
    from: target.target,
    s3Files: target.s3Files,
    remembered: toRememberedBackups(target),
    ...(clusterOf && { clusterOf }),
    ...(history && { history }),
    ...(backup && { backup }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
  };
  const unreadableBackups: FoundBackup[] = [];
  const newestBackup = await openBackup(BACKUP_COPY_NAME, backupChoice, cleanupStack, localCluster).catch(
    (error: unknown) => {
      const plannerError = error instanceof CommandError ? error.cause : undefined;
      const fallbackPlan =
        plannerError instanceof PointUnavailableError ? plannerError.alternatives.at(-1) : undefined;
      if (fallbackPlan === undefined || backup !== undefined) throw error;
      const { message: reason, doubt } = plannerError as PointUnavailableError;
      const howToRead =
        `${reason}. Give complete backups with --from, or their key with --encryption-key-file. ` +
        `To take revision ${fallbackPlan.point.revision} of these, run \`${commandWithPointFlags(fallbackPlan)}\`.`;
      unreadableBackups.push({
        gap: {
          name: `newer-${BACKUP_COPY_NAME}`,
          why: reason,
          howToRead,
          highestRevision: doubt?.highestRevision,
        },
      });
      return openBackup(BACKUP_COPY_NAME, { ...backupChoice, backup: fallbackPlan.point.id }, cleanupStack);
    },
  );
  const ownHistory = localCluster && historyOfCluster(newestBackup.point.histories, localCluster);
  if ((backup ?? history) !== undefined || ownHistory === newestBackup.point.history)
    return [newestBackup, ...unreadableBackups];
  const ownBackup = [...chainLinksById(ownHistory?.ownBackups ?? []).values()].at(-1)?.backup;
  if (ownBackup === undefined) return [newestBackup, ...unreadableBackups];
  const name = `older-${BACKUP_COPY_NAME}`;
  const olderBackup = await openBackup(name, { ...backupChoice, backup: ownBackup.id }, cleanupStack).catch(
    (error: unknown) => ({
      gap: { name, why: messageOf(error) },
    }),
  );
  return [newestBackup, olderBackup, ...unreadableBackups];
}

/**
 * Reads the identity of the cluster whose data are in a directory. The directory of a standalone raft-node
 * may not record the cluster's name.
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
 * Chooses the backup history (the backups of one cluster) that the recovery compares with the data on disk.
 * Normally this is the newest history. If several clusters wrote backups at the same time, it is the history
 * of the cluster whose data are on disk. If that cluster has been replaced, it is the history of its
 * successor.
 */
function chooseHistory(
  histories: readonly History<Manifest>[],
  localCluster: ClusterIdentity | undefined,
): History<Manifest> | undefined {
  const newestHistory = histories.at(-1);
  const ownHistory = localCluster && historyOfCluster(histories, localCluster);
  if (localCluster === undefined || newestHistory?.concurrentHistories.length === 0)
    return localCluster && newestHistory;
  return ownHistory?.isReplaced === true
    ? histories.findLast(({ predecessors }) => predecessors.has(ownHistory))
    : ownHistory;
}

async function openBackup(
  displayName: string,
  choice: BackupChoice,
  cleanupStack: AsyncDisposableStack,
  cluster?: ClusterIdentity,
): Promise<Required<Pick<FoundBackup, "copy" | "members" | "point">>> {
  const restorePoint = cleanupStack.use(
    await openRestorePoint(choice, (histories) => chooseHistory(histories, cluster)),
  );
  const manifest = restorePoint.point.chain.at(-1)!;
  const { revision, index, createdAt } = restorePoint.point;
  // The manifest has only the Raft term of the backup's last entry. A restore point may lie before that
  // entry, if the backup was merged from segments of a continuous backup. The term must then be read from the
  // data.
  const term =
    index === manifest.appliedIndex
      ? manifest.appliedTerm
      : await readBackupTerm(readLastOfChain(restorePoint.repository, restorePoint.point));
  const membershipRow = await readBackupMembership(
    readLastOfChain(restorePoint.repository, restorePoint.point),
  );
  const members = membershipRow?.members.map((member) =>
    withDisplayName({ ...member, id: parseHexId(member.id), role: roleIn(membershipRow, member.id) }),
  );
  const copy = {
    name: displayName,
    where: `${listedIdOf(restorePoint.point)} in ${choice.from}`,
    lineage: manifest.lineage ?? { clusterId: manifest.clusterId, ancestors: [] },
    revision,
    last: { term, index },
    committed: { index, revision },
    backupCreatedAt: createdAt,
  };
  return { copy, members: members ?? [], point: restorePoint };
}
