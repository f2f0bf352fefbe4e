/**
 * Format 1 of a member's record: a flat list of optional fields in `lifecycle.json`, with parts of it
 * repeated in `founding.json` and `admission.json`. The oldest directories have only those two files, or none
 * of the three.
 *
 * These functions are pure, so that `quorate recover` can read a stopped or quarantined directory without
 * changing it.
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
  ADDRESSES,
  AGREEMENT,
  FORK,
  IDENTITY,
  LINEAGE,
  OTHER_SIDE,
  RECOVERY_ID,
  RETIRED,
  SUCCESSION,
} from "../record-schema";

export const BOOTSTRAP_FILE_SCHEMA = AGREEMENT.partial().extend({
  directoryId: z.string(),
  hasBegun: z.boolean(),
});
export const ADMISSION_FILE_SCHEMA = z.object({ memberId: ID, isGranted: z.boolean() });
export const FLAT_RETIREMENT = RETIRED.pick({ clusterId: true, fromIndex: true }).extend({
  cause: RETIRED.shape.state,
  kept: RETIRED.shape.extraWrites,
});
const FAILOVER_INTENT = RECOVERY_ID.extend({ held: FORK, abandoned: z.array(ID).optional() });
export const FLAT_RECORD = ADDRESSES.omit({ own: true }).extend({
  directoryId: z.string().optional(),
  hasBegun: z.boolean(),
  identity: IDENTITY.optional(),
  lineage: LINEAGE.optional(),
  agreement: AGREEMENT.optional(),
  admission: ADMISSION_FILE_SCHEMA.optional(),
  retirement: FLAT_RETIREMENT.optional(),
  rivalId: ID.optional(),
  peerUrls: ADDRESSES.shape.own,
  marksRestores: z.boolean().optional(),
  restoredAt: z.number().optional(),
  cancelled: RECOVERY_ID.optional(),
  failoverOrder: FAILOVER_INTENT.optional(),
  proposals: z.array(ID).optional(),
  successor: LINEAGE.optional(),
  succession: SUCCESSION.optional(),
  mayBeUnlisted: z.boolean().optional(),
  outlivedBy: z.array(z.string()).optional(),
  isUsed: z.boolean().optional(),
  split: z.object({ clusterId: ID, rival: OTHER_SIDE, isHeld: z.boolean() }).optional(),
});

export type FlatRecord = z.infer<typeof FLAT_RECORD>;

/**
 * The format 1 files in a raft-node's directory. A field is `undefined` if its file is missing or corrupt.
 */
export interface OldFiles {
  readonly record?: FlatRecord | undefined;
  readonly bootstrap?: z.infer<typeof BOOTSTRAP_FILE_SCHEMA> | undefined;
  readonly admission?: z.infer<typeof ADMISSION_FILE_SCHEMA> | "corrupt" | undefined;
  readonly hasLog?: boolean;
  readonly anchor?: { readonly memberId: bigint; readonly clusterId: bigint } | undefined;
}

export function upgradeOldFiles(files: OldFiles): MemberRecord {
  const flat = mergeOldFiles(files);
  const { directoryId, identity, lineage, agreement, failoverOrder } = flat;
  const { peerUrls: own, rejoin, formerPeers, predecessorPeers, vacated, forcedFrom } = flat;
  const record: MemberRecord = {
    membership: membershipOf(flat),
    retirement: flat.retirement === undefined ? NONE : retirementOf(flat.retirement),
    recovery: recoveryOf(flat),
    cancellation: cancellationOf(flat),
    splitBrain: splitBrainOf(flat),
    directoryId,
    identity,
    lineage,
    agreement,
    addresses: { own, rejoin, formerPeers, predecessorPeers, vacated, forcedFrom },
    notedSuccessor: flat.successor,
    proposedFailovers: flat.proposals,
    etcdRestore: { revivedClusterId: flat.rivalId, isMarked: flat.marksRestores, writtenAt: flat.restoredAt },
  };
  if (failoverOrder === undefined || flat.succession !== undefined) return record;
  // A format 1 failover intent doesn't name the cluster that it replaces.
  const source = lineageOf(record, (files.anchor ?? identity ?? lineage)?.clusterId ?? 0n);
  return withRecoveryIntent(record, toRecoveryIntent(failoverOrder, source));
}

/**
 * Merges the files into one flat record. The two small files were written last, and some builds wrote only
 * them. So they win wherever they differ from `lifecycle.json`.
 */
function mergeOldFiles({
  record: storedRecord,
  bootstrap,
  admission: storedAdmission,
  hasLog,
  anchor,
}: OldFiles): FlatRecord {
  const record =
    bootstrap === undefined || bootstrap.directoryId === storedRecord?.directoryId ? storedRecord : undefined;
  const hadBegun = record?.hasBegun === true;
  const admissionFromAnchor = anchor && { memberId: anchor.memberId, isGranted: true };
  const admission =
    storedAdmission === "corrupt"
      ? (record?.admission ?? admissionFromAnchor)
      : (storedAdmission ?? (hadBegun ? record.admission : undefined));
  if (bootstrap === undefined) return { ...record, admission, hasBegun: hadBegun || hasLog === true };
  const { directoryId, clusterId, hasInitialBackup, directories = new Map<bigint, string>() } = bootstrap;
  const agreement = clusterId === undefined ? undefined : { clusterId, directories, hasInitialBackup };
  return { ...record, directoryId, hasBegun: bootstrap.hasBegun || hadBegun, agreement, admission };
}

function membershipOf({ hasBegun, admission }: FlatRecord): MemberRecord["membership"] {
  if (hasBegun)
    return { state: "active", admittedId: admission?.isGranted === true ? admission.memberId : undefined };
  if (admission === undefined) return { state: "blank" };
  return { state: admission.isGranted ? "admitted" : "joining", memberId: admission.memberId };
}

export function retirementOf({ cause, kept, ...rest }: z.infer<typeof FLAT_RETIREMENT>): Retired {
  return { ...rest, state: cause, extraWrites: kept };
}

function recoveryOf({ succession: intent, mayBeUnlisted }: FlatRecord): MemberRecord["recovery"] {
  const state = mayBeUnlisted === true ? "following" : "none";
  return intent === undefined ? { state } : { state: "applying", order: intent, next: state };
}

/**
 * Some builds didn't clear one field when they set the next, and a kill may have left two. An unfinished
 * check is repeated then.
 */
function cancellationOf({ outlivedBy, isUsed, cancelled }: FlatRecord): MemberRecord["cancellation"] {
  if (outlivedBy !== undefined) return { state: "checking", predecessorUrls: outlivedBy };
  if (cancelled !== undefined) return { state: "cancelled", recovery: cancelled };
  return isUsed === true ? { state: "ruled-out" } : NONE;
}

function splitBrainOf({ split }: FlatRecord): MemberRecord["splitBrain"] {
  if (split === undefined) return NONE;
  return { state: split.isHeld ? "fenced" : "serving", clusterId: split.clusterId, otherSide: split.rival };
}

/**
 * Converts a format 1 failover intent, which has no revision. The failover is completed if the log already
 * has its entry, and dropped otherwise.
 */
function toRecoveryIntent(intent: z.infer<typeof FAILOVER_INTENT>, source: Lineage): RecoveryIntent {
  const { clusterId, held: fork, orderedAt: at, abandoned = [] } = intent;
  const others = abandoned.map((id) => ({ clusterId: id, ancestors: [] }));
  const { lineage, ...rest } = createSourceIntent({
    clusterId,
    source,
    fork,
    others,
    confirmedAt: at,
    revision: 0,
    isFailover: true,
  });
  const ancestors = lineage.ancestors.with(0, { ...lineage.ancestors[0]!, nextRevision: undefined });
  return { ...rest, lineage: { ...lineage, ancestors } };
}
