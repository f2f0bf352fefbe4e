/**
 * Migrates format 1 of a member's lifecycle record. Format 1 is a flat list of optional fields in
 * `lifecycle.json`, and some of the fields are repeated in `founding.json` and `admission.json`. The oldest
 * directories have only the latter two files, or none of the three.
 *
 * These functions are pure, so that `quorate recover` can read a stopped or quarantined directory without
 * changing the directory.
 */
import {
  lineageOf,
  withRecoveryIntent,
  NONE,
  createSourceIntent,
  type RecoveryIntent,
  type MemberRecord,
  type Retired,
} from "@quorate/lifecycle";
import type { Lineage } from "@quorate/lineage";
import { ID } from "@quorate/storage";
import * as z from "zod";
import {
  ADDRESSES_SCHEMA,
  BOOTSTRAP_AGREEMENT_SCHEMA,
  FORK_SCHEMA,
  MEMBER_IDENTITY_SCHEMA,
  LINEAGE_SCHEMA,
  OTHER_SIDE_SCHEMA,
  RECOVERY_ID_SCHEMA,
  RETIRED_SCHEMA,
  IN_PLACE_INTENT_SCHEMA,
} from "../record-schema";

export const BOOTSTRAP_FILE_SCHEMA = BOOTSTRAP_AGREEMENT_SCHEMA.partial().extend({
  directoryId: z.string(),
  hasBegun: z.boolean(),
});
export const ADMISSION_FILE_SCHEMA = z.object({ memberId: ID, isGranted: z.boolean() });
export const FORMAT_1_RETIREMENT_SCHEMA = RETIRED_SCHEMA.pick({ clusterId: true, fromIndex: true }).extend({
  cause: RETIRED_SCHEMA.shape.state,
  kept: RETIRED_SCHEMA.shape.extraWrites,
});
const FORMAT_1_FAILOVER_SCHEMA = RECOVERY_ID_SCHEMA.extend({
  held: FORK_SCHEMA,
  abandoned: z.array(ID).optional(),
});
export const FLAT_RECORD_SCHEMA = ADDRESSES_SCHEMA.omit({ own: true }).extend({
  directoryId: z.string().optional(),
  hasBegun: z.boolean(),
  identity: MEMBER_IDENTITY_SCHEMA.optional(),
  lineage: LINEAGE_SCHEMA.optional(),
  agreement: BOOTSTRAP_AGREEMENT_SCHEMA.optional(),
  admission: ADMISSION_FILE_SCHEMA.optional(),
  retirement: FORMAT_1_RETIREMENT_SCHEMA.optional(),
  rivalId: ID.optional(),
  peerUrls: ADDRESSES_SCHEMA.shape.own,
  marksRestores: z.boolean().optional(),
  restoredAt: z.number().optional(),
  cancelled: RECOVERY_ID_SCHEMA.optional(),
  failoverOrder: FORMAT_1_FAILOVER_SCHEMA.optional(),
  proposals: z.array(ID).optional(),
  successor: LINEAGE_SCHEMA.optional(),
  succession: IN_PLACE_INTENT_SCHEMA.optional(),
  mayBeUnlisted: z.boolean().optional(),
  outlivedBy: z.array(z.string()).optional(),
  isUsed: z.boolean().optional(),
  split: z.object({ clusterId: ID, rival: OTHER_SIDE_SCHEMA, isHeld: z.boolean() }).optional(),
});

export type FlatRecord = z.infer<typeof FLAT_RECORD_SCHEMA>;

/**
 * The contents of the files that hold a member's lifecycle record in the old format 1. A field is `undefined`
 * if its file is missing or corrupt.
 */
export interface OldFiles {
  readonly record?: FlatRecord | undefined;
  readonly bootstrap?: z.infer<typeof BOOTSTRAP_FILE_SCHEMA> | undefined;
  readonly admission?: z.infer<typeof ADMISSION_FILE_SCHEMA> | "corrupt" | undefined;
  readonly hasLog?: boolean;
  readonly anchor?: { readonly memberId: bigint; readonly clusterId: bigint } | undefined;
}

export function upgradeOldFiles(files: OldFiles): MemberRecord {
  const flatRecord = mergeOldFiles(files);
  const { directoryId, identity, lineage, agreement, failoverOrder } = flatRecord;
  const {
    peerUrls: ownPeerUrls,
    rejoin: rejoinUrls,
    formerPeers,
    predecessorPeers,
    vacated: vacatedPeerUrls,
    forcedFrom,
  } = flatRecord;
  const record: MemberRecord = {
    membership: toMembershipState(flatRecord),
    retirement: flatRecord.retirement === undefined ? NONE : retirementOf(flatRecord.retirement),
    recovery: toRecoveryState(flatRecord),
    cancellation: toCancellationState(flatRecord),
    splitBrain: toSplitBrainState(flatRecord),
    directoryId,
    identity,
    lineage,
    agreement,
    addresses: {
      own: ownPeerUrls,
      rejoin: rejoinUrls,
      formerPeers,
      predecessorPeers,
      vacated: vacatedPeerUrls,
      forcedFrom,
    },
    notedSuccessor: flatRecord.successor,
    proposedFailovers: flatRecord.proposals,
    etcdRestore: {
      revivedClusterId: flatRecord.rivalId,
      isMarked: flatRecord.marksRestores,
      writtenAt: flatRecord.restoredAt,
    },
  };
  if (failoverOrder === undefined || flatRecord.succession !== undefined) return record;
  // Format 1 doesn't record which cluster a confirmed failover replaces, so that cluster's id is taken from
  // the member's other files.
  const replacedClusterLineage = lineageOf(record, (files.anchor ?? identity ?? lineage)?.clusterId ?? 0n);
  return withRecoveryIntent(record, toRecoveryIntent(failoverOrder, replacedClusterLineage));
}

/**
 * Merges the files of record format 1 into one flat record. Where `founding.json` or `admission.json` differs
 * from `lifecycle.json`, it takes precedence. Those two files were written last, and some releases wrote only
 * those two.
 */
function mergeOldFiles({
  record: storedRecord,
  bootstrap,
  admission: storedJoinAdmission,
  hasLog,
  anchor,
}: OldFiles): FlatRecord {
  const record =
    bootstrap === undefined || bootstrap.directoryId === storedRecord?.directoryId ? storedRecord : undefined;
  const recordSaysMemberHasBegun = record?.hasBegun === true;
  const joinAdmissionFromAnchorFile = anchor && { memberId: anchor.memberId, isGranted: true };
  const admission =
    storedJoinAdmission === "corrupt"
      ? (record?.admission ?? joinAdmissionFromAnchorFile)
      : (storedJoinAdmission ?? (recordSaysMemberHasBegun ? record.admission : undefined));
  if (bootstrap === undefined)
    return { ...record, admission, hasBegun: recordSaysMemberHasBegun || hasLog === true };
  const { directoryId, clusterId, hasInitialBackup, directories = new Map<bigint, string>() } = bootstrap;
  const bootstrapAgreement =
    clusterId === undefined ? undefined : { clusterId, directories, hasInitialBackup };
  return {
    ...record,
    directoryId,
    hasBegun: bootstrap.hasBegun || recordSaysMemberHasBegun,
    agreement: bootstrapAgreement,
    admission,
  };
}

function toMembershipState({ hasBegun, admission }: FlatRecord): MemberRecord["membership"] {
  if (hasBegun)
    return { state: "active", admittedId: admission?.isGranted === true ? admission.memberId : undefined };
  if (admission === undefined) return { state: "blank" };
  return { state: admission.isGranted ? "admitted" : "joining", memberId: admission.memberId };
}

export function retirementOf({
  cause,
  kept: extraWrites,
  ...otherFields
}: z.infer<typeof FORMAT_1_RETIREMENT_SCHEMA>): Retired {
  return { ...otherFields, state: cause, extraWrites };
}

function toRecoveryState({
  succession: recoveryIntent,
  mayBeUnlisted,
}: FlatRecord): MemberRecord["recovery"] {
  const state = mayBeUnlisted === true ? "following" : "none";
  return recoveryIntent === undefined ? { state } : { state: "applying", order: recoveryIntent, next: state };
}

/**
 * Converts the format 1 fields that track the cancellation of a recovery. Several of the fields may be set at
 * once: some releases didn't clear one field when they set the next, or the process was killed in between.
 * The state "checking" then wins, so that the member checks again whether it can cancel the recovery.
 */
function toCancellationState({ outlivedBy, isUsed, cancelled }: FlatRecord): MemberRecord["cancellation"] {
  if (outlivedBy !== undefined) return { state: "checking", predecessorUrls: outlivedBy };
  if (cancelled !== undefined) return { state: "cancelled", recovery: cancelled };
  return isUsed === true ? { state: "ruled-out" } : NONE;
}

function toSplitBrainState({ split }: FlatRecord): MemberRecord["splitBrain"] {
  if (split === undefined) return NONE;
  return { state: split.isHeld ? "fenced" : "serving", clusterId: split.clusterId, otherSide: split.rival };
}

/**
 * Converts a confirmed failover from record format 1 to the current format. Format 1 doesn't store the new
 * cluster's first revision, so the failover can't be started anew. It is completed if the log already has the
 * failover's entry, and is dropped otherwise.
 */
function toRecoveryIntent(
  failoverIntent: z.infer<typeof FORMAT_1_FAILOVER_SCHEMA>,
  replacedClusterLineage: Lineage,
): RecoveryIntent {
  const {
    clusterId,
    held: fork,
    orderedAt: confirmedAt,
    abandoned: abandonedClusterIds = [],
  } = failoverIntent;
  const abandonedClusters = abandonedClusterIds.map((id) => ({ clusterId: id, ancestors: [] }));
  const { lineage, ...otherIntentFields } = createSourceIntent({
    clusterId,
    source: replacedClusterLineage,
    fork,
    others: abandonedClusters,
    confirmedAt,
    revision: 0,
    isFailover: true,
  });
  const ancestors = lineage.ancestors.with(0, { ...lineage.ancestors[0]!, nextRevision: undefined });
  return { ...otherIntentFields, lineage: { ...lineage, ancestors } };
}
