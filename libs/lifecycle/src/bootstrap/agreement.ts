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
  readonly self: bigint;
  /** The id of this initial member's data directory, which is empty. */
  readonly directoryId: string;
  /**
   * The ids of the initial members in `--initial-cluster-without`. The bootstrap may go ahead although they
   * don't respond.
   */
  readonly without: readonly bigint[];
  readonly hasInitialBackup?: boolean | undefined;
  readonly others: readonly QueriedInitialMember[];
  readonly deriveClusterId: (directories: ReadonlyMap<bigint, string>) => bigint;
}

export type BootstrapDecision =
  /** `isNew` is true if no initial member has begun yet, so this one makes the agreement. */
  | { readonly kind: "begin"; readonly agreement: BootstrapAgreement; readonly isNew: boolean }
  /**
   * `missing` names the initial members that have not responded. It is empty while another initial member is
   * about to begin.
   */
  | { readonly kind: "wait"; readonly missing: readonly string[] }
  | ({ readonly kind: "has-run" } & EarlierRun);

/**
 * Decides whether an initial member with an empty disk may begin. It may if the cluster began with this disk,
 * or if every initial member is empty.
 */
export function decideBootstrap(input: BootstrapInput): BootstrapDecision {
  const { self, directoryId, others, deriveClusterId } = input;
  const startedMembers = others.flatMap(({ name, response }) =>
    response?.kind === "begun" ? [{ name, ...response }] : [],
  );
  const agreedDirectoryIds = startedMembers.map(({ agreement }) => agreement?.directories.get(self));
  const existingAgreement = startedMembers[agreedDirectoryIds.indexOf(directoryId)]?.agreement;
  if (existingAgreement !== undefined) return { kind: "begin", agreement: existingAgreement, isNew: false };
  if (startedMembers.length > 0) {
    const hasLostData = agreedDirectoryIds.some((agreedId) => agreedId !== undefined);
    return { kind: "has-run", hasLostData, copies: startedMembers.map(({ name, copy }) => ({ name, copy })) };
  }

  const present = [{ ...input, id: self }, ...others.flatMap(asEmptyMember)];
  // The flag of any one initial member counts for all.
  const excluded = new Set(present.flatMap(({ without: excludedIds }) => excludedIds));
  const unresponsive = others.filter(({ response }) => response === undefined);
  const missing = isMajority(present.length, others.length + 1)
    ? unresponsive.filter(({ id }) => !excluded.has(id))
    : unresponsive;
  if (missing.length > 0) return { kind: "wait", missing: missing.map(({ name }) => name) };

  const directories = new Map(present.map((initialMember) => [initialMember.id, initialMember.directoryId]));
  const eligibleIds = present.map(({ id }) => id).filter((id) => !excluded.has(id));
  if (eligibleIds.some((id) => id < self) || !eligibleIds.includes(self))
    return { kind: "wait", missing: [] };
  const hasInitialBackup = present.some((initialMember) => initialMember.hasInitialBackup) || undefined;
  return {
    kind: "begin",
    agreement: { clusterId: deriveClusterId(directories), directories, hasInitialBackup },
    isNew: true,
  };
}

/** Returns the response that an initial member gives to the other ones while it is still starting. */
export function initialMemberResponse(
  { directoryId = "", agreement, identity }: MemberRecord,
  flags: Pick<Flags, "without" | "hasInitialBackup" | "backupTarget" | "ignoreBackupsUntil">,
  findings: BackupFindings = {},
): InitialMemberResponse {
  const { without: excludedIds, hasInitialBackup } = flags;
  const isEmpty = agreement === undefined && identity === undefined;
  return isEmpty
    ? {
        kind: "empty",
        directoryId,
        without: excludedIds,
        hasInitialBackup,
        awaitsTarget: checkBackupTarget(flags, findings) !== undefined || undefined,
      }
    : { kind: "begun", agreement, copy: undefined };
}

function asEmptyMember({ id, response }: QueriedInitialMember) {
  return response?.kind === "empty" ? [{ id, ...response }] : [];
}
