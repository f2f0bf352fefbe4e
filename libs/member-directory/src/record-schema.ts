import type { MemberRecord } from "@quorate/lifecycle";
import { ID, TEXTS_BY_ID } from "@quorate/storage";
import * as z from "zod";

const OPTIONAL_NUMBER = z.number().optional();
const URL_LIST_SCHEMA = z.array(z.string());
const CLUSTER_IDENTITY_SCHEMA = z.object({ clusterId: ID, mark: OPTIONAL_NUMBER });
/**
 * The schema of a `Fork`: the last log entry that a recovered cluster has from the cluster that it replaces.
 */
export const FORK_SCHEMA = z.object({ term: z.number(), index: z.number(), revision: z.number() });
const OPTIONAL_BOOLEAN = z.boolean().optional();
const REPLACED_CLUSTER_SCHEMA = CLUSTER_IDENTITY_SCHEMA.extend({
  fork: FORK_SCHEMA.optional(),
  replacedAt: OPTIONAL_NUMBER,
  isFailover: OPTIONAL_BOOLEAN,
  isInPlace: OPTIONAL_BOOLEAN,
  nextRevision: OPTIONAL_NUMBER,
});
export const RECOVERY_ID_SCHEMA = z.object({ clusterId: ID, orderedAt: z.number() });
/** The schema of a `Lineage`: a cluster's identity, with the clusters that it has replaced. */
export const LINEAGE_SCHEMA = CLUSTER_IDENTITY_SCHEMA.extend({
  ancestors: z.array(REPLACED_CLUSTER_SCHEMA),
  outlived: z.array(RECOVERY_ID_SCHEMA).optional(),
  restoredIndex: OPTIONAL_NUMBER,
  origin: CLUSTER_IDENTITY_SCHEMA.extend({
    index: z.int(),
    revision: z.int(),
    rollbacks: OPTIONAL_NUMBER,
    hasJumped: OPTIONAL_BOOLEAN,
  }).optional(),
});
/** The schema of a `RecoveryIntent`: the recovery that the operator has confirmed in `quorate recover`. */
export const IN_PLACE_INTENT_SCHEMA = z.object({
  lineage: LINEAGE_SCHEMA,
  isSource: z.boolean(),
  mayBeUnlisted: OPTIONAL_BOOLEAN,
  sites: z.array(z.string()).optional(),
  peerUrls: URL_LIST_SCHEMA.optional(),
  formerPeers: URL_LIST_SCHEMA.optional(),
});
/**
 * The schema of the initial members' agreement on a new cluster's id. The members store the agreement and
 * send it to each other.
 */
export const BOOTSTRAP_AGREEMENT_SCHEMA = z.object({
  clusterId: ID,
  hasInitialBackup: z.boolean().optional(),
  directories: TEXTS_BY_ID.prefault({}),
});
export const MEMBER_IDENTITY_SCHEMA = z.object({
  name: z.string(),
  memberId: ID,
  clusterId: ID,
  cluster: z.string(),
  origin: z.enum(["founder", "joined"]),
  hasRun: z.boolean(),
  peers: URL_LIST_SCHEMA,
  forced: z.object({ clusterId: ID, token: z.string().optional() }).optional(),
});
/** The schema of the state of a member whose data may no longer be used. `state` gives the reason. */
export const RETIRED_SCHEMA = z.object({
  state: z.enum(["rolled-back", "diverged", "removed", "replaced"]),
  clusterId: ID,
  fromIndex: OPTIONAL_NUMBER,
  extraWrites: z.object({ fromRevision: OPTIONAL_NUMBER, toRevision: OPTIONAL_NUMBER }).optional(),
});
/** The schema that identifies the competing cluster in a split brain. */
export const OTHER_SIDE_SCHEMA = RECOVERY_ID_SCHEMA.extend({ nextRevision: OPTIONAL_NUMBER });
export const ADDRESSES_SCHEMA = z.object({
  own: URL_LIST_SCHEMA.optional(),
  rejoin: URL_LIST_SCHEMA.optional(),
  formerPeers: URL_LIST_SCHEMA.optional(),
  predecessorPeers: URL_LIST_SCHEMA.optional(),
  vacated: z.array(z.object({ memberId: ID, url: z.string() })).optional(),
  forcedFrom: z
    .object({ clusterId: ID, voters: z.array(z.object({ name: z.string(), peerUrls: URL_LIST_SCHEMA })) })
    .optional(),
});
const NONE_STATE_SCHEMA = z.object({ state: z.literal("none") });

/**
 * The schema of a stored `MemberRecord`. The field names are part of the file format, so renaming a field
 * needs a migration.
 */
export const MEMBER_RECORD_SCHEMA = z.object({
  membership: z.discriminatedUnion("state", [
    z.object({ state: z.literal("blank") }),
    z.object({ state: z.enum(["joining", "admitted"]), memberId: ID }),
    z.object({ state: z.literal("active"), admittedId: ID.optional() }),
  ]),
  retirement: z.discriminatedUnion("state", [NONE_STATE_SCHEMA, RETIRED_SCHEMA]),
  recovery: z.discriminatedUnion("state", [
    z.object({ state: z.enum(["none", "following"]) }),
    z.object({
      state: z.literal("applying"),
      order: IN_PLACE_INTENT_SCHEMA,
      next: z.enum(["none", "following"]),
    }),
  ]),
  cancellation: z.discriminatedUnion("state", [
    z.object({ state: z.enum(["none", "ruled-out"]) }),
    z.object({ state: z.literal("checking"), predecessorUrls: URL_LIST_SCHEMA }),
    z.object({ state: z.literal("cancelled"), recovery: RECOVERY_ID_SCHEMA }),
  ]),
  splitBrain: z.discriminatedUnion("state", [
    NONE_STATE_SCHEMA,
    z.object({ state: z.enum(["serving", "fenced"]), clusterId: ID, otherSide: OTHER_SIDE_SCHEMA }),
  ]),
  directoryId: z.string().optional(),
  identity: MEMBER_IDENTITY_SCHEMA.optional(),
  lineage: LINEAGE_SCHEMA.optional(),
  agreement: BOOTSTRAP_AGREEMENT_SCHEMA.optional(),
  addresses: ADDRESSES_SCHEMA,
  notedSuccessor: LINEAGE_SCHEMA.optional(),
  proposedFailovers: z.array(ID).optional(),
  etcdRestore: z.object({
    revivedClusterId: ID.optional(),
    isMarked: OPTIONAL_BOOLEAN,
    writtenAt: OPTIONAL_NUMBER,
  }),
} satisfies Record<keyof MemberRecord, z.ZodType>);

/**
 * The file that holds a member's lifecycle record. The file is in the raft-node's directory, and is moved
 * together with the raft-node's data.
 */
export const RECORD_FILE = "lifecycle.json";
/** The current format version of `lifecycle.json`. */
export const RECORD_FORMAT = 2;
