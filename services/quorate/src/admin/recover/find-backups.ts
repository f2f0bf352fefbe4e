import { existsSync } from "node:fs";
import {
  HistoryChoiceError,
  historyOfCluster,
  linksOf,
  listedIdOf,
  NoSuchBackupError,
  PointUnavailableError,
  readEnd,
  type History,
  type Manifest,
} from "@quorate/backup";
import { hideQuotedCredentials, messageOf, parseHexId, pushAll } from "@quorate/base";
import { BACKUP, withName, type SurveyAnswer } from "@quorate/lifecycle";
import type { ClusterIdentity } from "@quorate/lineage";
import { anchorOf, dataPlaceAt } from "@quorate/member-folder";
import { roleIn } from "@quorate/quorum";
import { CommandError } from "../../terminal/command-error";
import { rememberedOf } from "../restore/remembered-backups";
import { addressOf } from "../../connection/s3-settings";
import { membershipIn, termIn } from "../restore/former-members";
import { withPointFlags } from "../restore/refusal";
import type { BackupChoice } from "../restore/restore-flags";
import { NoReadableBackupError, openRestorePoint, type OpenRestorePoint } from "../restore/restore-point";
import { knownTargets, type KnownTarget } from "./known-backups";

export type BackupFlags = Partial<
  Pick<BackupChoice, "from" | "clusterOf" | "history" | "backup" | "encryptionKeyFile">
>;

export interface FoundBackup extends SurveyAnswer {
  readonly point?: OpenRestorePoint;
}

/** Returns the backups in the store that the flags name, or else in all that are known. A store that was given must be readable. */
export async function findBackups(
  folders: readonly string[],
  flags: BackupFlags,
  stack: AsyncDisposableStack,
): Promise<FoundBackup[]> {
  const { targets, gaps } = await knownTargets(folders);
  const { from } = flags;
  if (from !== undefined) {
    const address = await addressOf(from);
    const known = targets.find(({ target }) => target === address);
    const [furthest] = targets.toSorted((a, b) => (b.revision ?? 0) - (a.revision ?? 0));
    const keyFile = (known ?? furthest)?.encryptionKeyFile;
    // The given store must reach as far as any that is known.
    const lastBackup = furthest && { ...furthest, s3Files: known?.s3Files };
    const read = (encryptionKeyFile?: string): Promise<FoundBackup[]> =>
      backupsIn({ ...lastBackup, target: from, encryptionKeyFile }, folders, flags, stack);
    // The place may have a copy of the known backups, or others that are not encrypted.
    const hasKey = flags.encryptionKeyFile === undefined && keyFile !== undefined && existsSync(keyFile);
    return await (
      hasKey
        ? read(keyFile).catch((error: unknown) =>
            needsChoice(error) ? Promise.reject(error as Error) : read(),
          )
        : read()
    ).catch((error: unknown) => {
      if (needsChoice(error)) throw error;
      throw new CommandError(`Cannot read the backups: ${messageOf(error)}`);
    });
  }
  const found: FoundBackup[] = gaps.map((gap) => ({ gap }));
  for (const known of targets) {
    const answers = await backupsIn(known, folders, flags, stack).catch((error: unknown) => {
      if (needsChoice(error)) throw error;
      return [unread(known, error)];
    });
    pushAll(found, answers);
  }
  return found.length > 0
    ? found
    : [{ gap: { name: BACKUP, why: "no backups are known; give the store with --from" } }];
}

/** Such an error names the command for each history. */
function needsChoice(error: unknown): boolean {
  return error instanceof CommandError && error.cause instanceof HistoryChoiceError;
}

function unread({ target, revision }: KnownTarget, error: unknown): FoundBackup {
  const shown = hideQuotedCredentials(target);
  const why = `${shown}: ${messageOf(error).replace(/\.$/, "")}`;
  const isEmpty = error instanceof NoSuchBackupError && !(error instanceof NoReadableBackupError);
  if (isEmpty && revision === undefined) return { gap: { name: BACKUP, why } };
  const reach = revision === undefined ? "" : `, which reach revision ${revision} at least,`;
  const need =
    `The backups in ${shown}${reach} can't be read, and may have more. ` +
    "Make that target readable, give another one with --from, or give their key with --encryption-key-file.";
  return { gap: { name: BACKUP, why, need } };
}

/**
 * Returns the newest backup. That may be of a copy of the cluster which uses the same store, so the newest one of the directories' own cluster
 * is returned, too.
 */
async function backupsIn(
  known: KnownTarget,
  folders: readonly string[],
  flags: BackupFlags,
  stack: AsyncDisposableStack,
): Promise<FoundBackup[]> {
  const stored = folders.map(clusterIn).find((one) => one !== undefined);
  const {
    clusterOf = stored?.name ?? known.cluster,
    history,
    backup,
    encryptionKeyFile = known.encryptionKeyFile,
  } = flags;
  const choice = {
    from: known.target,
    s3Files: known.s3Files,
    remembered: rememberedOf(known),
    ...(clusterOf && { clusterOf }),
    ...(history && { history }),
    ...(backup && { backup }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
  };
  const gaps: FoundBackup[] = [];
  const newest = await openBackup(BACKUP, choice, stack, stored).catch((error: unknown) => {
    const refusal = error instanceof CommandError ? error.cause : undefined;
    const offer = refusal instanceof PointUnavailableError ? refusal.offers.at(-1) : undefined;
    if (offer === undefined || backup !== undefined) throw error;
    const { message: why, doubt } = refusal as PointUnavailableError;
    const need =
      `${why}. Give complete backups with --from, or their key with --encryption-key-file. ` +
      `To take revision ${offer.point.revision} of these, run \`${withPointFlags(offer)}\`.`;
    gaps.push({ gap: { name: `newer-${BACKUP}`, why, need, reach: doubt?.reach } });
    return openBackup(BACKUP, { ...choice, backup: offer.point.id }, stack);
  });
  const ownHistory = stored && historyOfCluster(newest.point.histories, stored);
  if ((backup ?? history) !== undefined || ownHistory === newest.point.history) return [newest, ...gaps];
  const own = [...linksOf(ownHistory?.made ?? []).values()].at(-1)?.backup;
  if (own === undefined) return [newest, ...gaps];
  const name = `older-${BACKUP}`;
  const older = await openBackup(name, { ...choice, backup: own.id }, stack).catch((error: unknown) => ({
    gap: { name, why: messageOf(error) },
  }));
  return [newest, older, ...gaps];
}

/** The record of a separate raft-node may lack its cluster's name. */
function clusterIn(folder: string): (ClusterIdentity & { readonly name: string | undefined }) | undefined {
  const place = dataPlaceAt(folder);
  const { identity, lineage } = place.read();
  const clusterId = identity?.clusterId ?? anchorOf(place.nodeDir)?.clusterId;
  return clusterId === undefined ? undefined : { clusterId, mark: lineage?.mark, name: identity?.cluster };
}

/** The recovery ranks the newest history against the disks. Among clusters that ran at the same time, only the directories' own one or its successor is meant. */
function historyFor(
  histories: readonly History<Manifest>[],
  cluster: ClusterIdentity | undefined,
): History<Manifest> | undefined {
  const newest = histories.at(-1);
  const own = cluster && historyOfCluster(histories, cluster);
  if (cluster === undefined || newest?.rivals.length === 0) return cluster && newest;
  return own?.isReplaced === true ? histories.findLast(({ predecessors }) => predecessors.has(own)) : own;
}

async function openBackup(
  name: string,
  choice: BackupChoice,
  stack: AsyncDisposableStack,
  cluster?: ClusterIdentity,
): Promise<Required<Pick<FoundBackup, "copy" | "members" | "point">>> {
  const point = stack.use(await openRestorePoint(choice, (histories) => historyFor(histories, cluster)));
  const manifest = point.point.chain.at(-1)!;
  const { revision, index, createdAt: madeAt } = point.point;
  // A merged backup names only the term of its last piece.
  const term =
    index === manifest.appliedIndex
      ? manifest.appliedTerm
      : await termIn(readEnd(point.repository, point.point));
  const row = await membershipIn(readEnd(point.repository, point.point));
  const members = row?.members.map((member) =>
    withName({ ...member, id: parseHexId(member.id), role: roleIn(row, member.id) }),
  );
  const copy = {
    name,
    where: `${listedIdOf(point.point)} in ${choice.from}`,
    lineage: manifest.lineage ?? { clusterId: manifest.clusterId, ancestors: [] },
    revision,
    last: { term, index },
    committed: { index, revision },
    madeAt,
  };
  return { copy, members: members ?? [], point };
}
