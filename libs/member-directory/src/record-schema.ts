import type { MemberRecord } from "@quorate/lifecycle";
import { ID, TEXTS_BY_ID } from "@quorate/storage";
import * as z from "zod";

const COUNT = z.number().optional();
const URLS = z.array(z.string());
const CLUSTER_IDENTITY = z.object({ clusterId: ID, mark: COUNT });
export const FORK = z.object({ term: z.number(), index: z.number(), revision: z.number() });
const FLAG = z.boolean().optional();
const ANCESTOR = CLUSTER_IDENTITY.extend({
  fork: FORK.optional(),
  replacedAt: COUNT,
  isFailover: FLAG,
  isInPlace: FLAG,
  nextRevision: COUNT,
});
export const RECOVERY_ID = z.object({ clusterId: ID, orderedAt: z.number() });
export const LINEAGE = CLUSTER_IDENTITY.extend({
  ancestors: z.array(ANCESTOR),
  outlived: z.array(RECOVERY_ID).optional(),
  restoredIndex: COUNT,
  origin: CLUSTER_IDENTITY.extend({
    index: z.int(),
    revision: z.int(),
    rollbacks: COUNT,
    hasJumped: FLAG,
  }).optional(),
});
export const SUCCESSION = z.object({
  lineage: LINEAGE,
  isSource: z.boolean(),
  mayBeUnlisted: FLAG,
  sites: z.array(z.string()).optional(),
  peerUrls: URLS.optional(),
  formerPeers: URLS.optional(),
});
/** The agreement on a new cluster's id, as initial members store it and send it to each other. */
export const AGREEMENT = z.object({
  clusterId: ID,
  hasInitialBackup: z.boolean().optional(),
  directories: TEXTS_BY_ID.prefault({}),
});
export const IDENTITY = z.object({
  name: z.string(),
  memberId: ID,
  clusterId: ID,
  cluster: z.string(),
  origin: z.enum(["founder", "joined"]),
  hasRun: z.boolean(),
  peers: URLS,
  forced: z.object({ clusterId: ID, token: z.string().optional() }).optional(),
});
export const RETIRED = z.object({
  state: z.enum(["rolled-back", "diverged", "removed", "replaced"]),
  clusterId: ID,
  fromIndex: COUNT,
  extraWrites: z.object({ fromRevision: COUNT, toRevision: COUNT }).optional(),
});
export const OTHER_SIDE = RECOVERY_ID.extend({ nextRevision: COUNT });
export const ADDRESSES = z.object({
  own: URLS.optional(),
  rejoin: URLS.optional(),
  formerPeers: URLS.optional(),
  predecessorPeers: URLS.optional(),
  vacated: z.array(z.object({ memberId: ID, url: z.string() })).optional(),
  forcedFrom: z
    .object({ clusterId: ID, voters: z.array(z.object({ name: z.string(), peerUrls: URLS })) })
    .optional(),
});
const NONE = z.object({ state: z.literal("none") });

/** A `MemberRecord` as it is stored. Its field names are therefore a format: a rename needs a migration. */
export const RECORD = z.object({
  membership: z.discriminatedUnion("state", [
    z.object({ state: z.literal("blank") }),
    z.object({ state: z.enum(["joining", "admitted"]), memberId: ID }),
    z.object({ state: z.literal("active"), admittedId: ID.optional() }),
  ]),
  retirement: z.discriminatedUnion("state", [NONE, RETIRED]),
  recovery: z.discriminatedUnion("state", [
    z.object({ state: z.enum(["none", "following"]) }),
    z.object({ state: z.literal("applying"), order: SUCCESSION, next: z.enum(["none", "following"]) }),
  ]),
  cancellation: z.discriminatedUnion("state", [
    z.object({ state: z.enum(["none", "ruled-out"]) }),
    z.object({ state: z.literal("checking"), predecessorUrls: URLS }),
    z.object({ state: z.literal("cancelled"), recovery: RECOVERY_ID }),
  ]),
  splitBrain: z.discriminatedUnion("state", [
    NONE,
    z.object({ state: z.enum(["serving", "fenced"]), clusterId: ID, otherSide: OTHER_SIDE }),
  ]),
  directoryId: z.string().optional(),
  identity: IDENTITY.optional(),
  lineage: LINEAGE.optional(),
  agreement: AGREEMENT.optional(),
  addresses: ADDRESSES,
  notedSuccessor: LINEAGE.optional(),
  proposedFailovers: z.array(ID).optional(),
  etcdRestore: z.object({ revivedClusterId: ID.optional(), isMarked: FLAG, writtenAt: COUNT }),
} satisfies Record<keyof MemberRecord, z.ZodType>);

/** Holds a member's record. It lies in the raft-node's directory, and moves with its data. */
export const RECORD_FILE = "lifecycle.json";
export const RECORD_FORMAT = 2;
