/**
 * Decides whether initial members with empty disks may begin a new cluster. The initial members are the
 * members in `--initial-cluster`.
 *
 * An empty disk looks the same before the first start and after a loss, and the flags are the same too. In
 * etcd, a majority of empty initial members can begin. Suppose that A and B lose their disks while C is down.
 * They then begin an empty cluster and serve it, although C still has the data.
 *
 * Here a cluster begins only when *every* initial member has said that it is empty. The price is that the
 * first start waits for all of them. An operator can leave some out with `--initial-cluster-without`, as long
 * as a majority is present.
 *
 * Initial members don't begin at the same moment, so an empty initial member may find that others have begun.
 * It must then tell whether it is only late, or has run and lost its disk. For this, each data directory gets
 * a random id, and the initial members store an *agreement* that lists these ids. An initial member that
 * finds its present id in an agreement is only late, and begins too. One that is listed with another id has
 * lost its disk, and must never vote under its old identity.
 *
 * The initial member with the lowest member id makes the agreement, and the others copy it. So all of them
 * give the cluster the same id.
 */
import { isMajority } from "@quorate/quorum";
import type { QueriedInitialMember, Flags, InitialMemberResponse } from "../inputs";
import type { EarlierRun } from "../join";
import type { BootstrapAgreement, MemberRecord } from "../record";
import { checkBackupTarget, type BackupFindings } from "./backup-target";

/** The input of {@link decideBootstrap}: this initial member, and the responses of the other ones. */
export interface BootstrapInput {
  /** The member id of this initial member. */
  readonly self: bigint;
  /** The id of this initial member's data directory, which is empty. */
  readonly directoryId: string;
  /**
   * The ids of the initial members in `--initial-cluster-without`. The bootstrap may go ahead although they
   * don't respond.
   */
  readonly without: readonly bigint[];
  /** Whether this member was started with `--initial-backup`. */
  readonly hasInitialBackup?: boolean | undefined;
  /** The other initial members, each with its response. */
  readonly others: readonly QueriedInitialMember[];
  /**
   * Derives the new cluster's id from the initial members' data directory ids, which are keyed by member id.
   */
  readonly deriveClusterId: (directories: ReadonlyMap<bigint, string>) => bigint;
}

export type BootstrapDecision =
  /**
   * Bootstrap the cluster. `agreement` has the cluster id and the initial members' data directory ids.
   * `isNew` is true if this member is the first to bootstrap, and so has created the agreement.
   */
  | { readonly kind: "begin"; readonly agreement: BootstrapAgreement; readonly isNew: boolean }
  /**
   * Wait. `missing` names the initial members that have not responded. The list is empty if this member only
   * waits for another initial member to create the bootstrap agreement.
   */
  | { readonly kind: "wait"; readonly missing: readonly string[] }
  | ({ readonly kind: "has-run" } & EarlierRun);

/**
 * Decides whether an initial member with an empty disk may bootstrap the cluster. It may if all initial
 * members are empty. It also may if others have already bootstrapped, and their stored agreement lists the id
 * of this member's data directory.
 */
export function decideBootstrap(input: BootstrapInput): BootstrapDecision {
  const { self: ownMemberId, directoryId, others: otherInitialMembers, deriveClusterId } = input;
  const startedMembers = otherInitialMembers.flatMap(({ name, response }) =>
    response?.kind === "begun" ? [{ name, ...response }] : [],
  );
  const ownDirectoryIdPerAgreement = startedMembers.map(({ agreement }) =>
    agreement?.directories.get(ownMemberId),
  );
  const existingAgreement = startedMembers[ownDirectoryIdPerAgreement.indexOf(directoryId)]?.agreement;
  if (existingAgreement !== undefined) return { kind: "begin", agreement: existingAgreement, isNew: false };
  if (startedMembers.length > 0) {
    const hasLostData = ownDirectoryIdPerAgreement.some((agreedId) => agreedId !== undefined);
    return { kind: "has-run", hasLostData, copies: startedMembers.map(({ name, copy }) => ({ name, copy })) };
  }

  const respondingMembers = [{ ...input, id: ownMemberId }, ...otherInitialMembers.flatMap(asEmptyMember)];
  // A member is excluded if any responding initial member names it in `--initial-cluster-without`.
  const allExcludedIds = new Set(respondingMembers.flatMap(({ without: excludedIds }) => excludedIds));
  const unresponsive = otherInitialMembers.filter(({ response }) => response === undefined);
  const missingMembers = isMajority(respondingMembers.length, otherInitialMembers.length + 1)
    ? unresponsive.filter(({ id }) => !allExcludedIds.has(id))
    : unresponsive;
  if (missingMembers.length > 0) return { kind: "wait", missing: missingMembers.map(({ name }) => name) };

  const directoryIdsByMember = new Map(
    respondingMembers.map((initialMember) => [initialMember.id, initialMember.directoryId]),
  );
  const nonExcludedIds = respondingMembers.map(({ id }) => id).filter((id) => !allExcludedIds.has(id));
  if (nonExcludedIds.some((id) => id < ownMemberId) || !nonExcludedIds.includes(ownMemberId))
    return { kind: "wait", missing: [] };
  const hasInitialBackup =
    respondingMembers.some((initialMember) => initialMember.hasInitialBackup) || undefined;
  return {
    kind: "begin",
    agreement: {
      clusterId: deriveClusterId(directoryIdsByMember),
      directories: directoryIdsByMember,
      hasInitialBackup,
    },
    isNew: true,
  };
}

/**
 * Returns what a starting initial member responds when another initial member asks whether it is empty or has
 * already bootstrapped.
 */
export function initialMemberResponse(
  { directoryId = "", agreement, identity }: MemberRecord,
  flags: Pick<Flags, "without" | "hasInitialBackup" | "backupTarget" | "ignoreBackupsUntil">,
  backupFindings: BackupFindings = {},
): InitialMemberResponse {
  const { without: excludedIds, hasInitialBackup } = flags;
  const isEmpty = agreement === undefined && identity === undefined;
  return isEmpty
    ? {
        kind: "empty",
        directoryId,
        without: excludedIds,
        hasInitialBackup,
        awaitsTarget: checkBackupTarget(flags, backupFindings) !== undefined || undefined,
      }
    : { kind: "begun", agreement, copy: undefined };
}

function asEmptyMember({ id, response }: QueriedInitialMember) {
  return response?.kind === "empty" ? [{ id, ...response }] : [];
}
