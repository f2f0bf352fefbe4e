import { ID, TEXTS_BY_ID } from "@quorate/storage";
import * as z from "zod";

const COUNT = z.number().optional();
const URLS = z.array(z.string());
const CLUSTER_IDENTITY = z.object({ clusterId: ID, mark: COUNT });
const FORK = z.object({ term: z.number(), index: z.number(), revision: z.number() });
const FLAG = z.boolean().optional();
const ANCESTOR = CLUSTER_IDENTITY.extend({
  ...{ fork: FORK.optional(), replacedAt: COUNT },
  ...{ isFailover: FLAG, isInPlace: FLAG, nextRevision: COUNT },
});
export const SUCCESSOR = z.object({ clusterId: ID, orderedAt: z.number() });
const LINEAGE = CLUSTER_IDENTITY.extend({
  ancestors: z.array(ANCESTOR),
  outlived: z.array(SUCCESSOR).optional(),
  restoredIndex: COUNT,
  origin: CLUSTER_IDENTITY.extend({ index: z.int(), revision: z.int(), rollbacks: COUNT }).optional(),
});
export const SUCCESSION = z.object({
  ...{ lineage: LINEAGE, isSource: z.boolean(), mayBeUnlisted: FLAG },
  ...{ sites: z.array(z.string()).optional(), peerUrls: URLS.optional(), formerPeers: URLS.optional() },
});
export const ADMISSION = z.object({ memberId: ID, isGranted: z.boolean() });
/** The fields of an agreement, as founders store it and tell it to each other. */
export const AGREEMENT = z.object({
  clusterId: ID,
  hasInitialBackup: z.boolean().optional(),
  directories: TEXTS_BY_ID.prefault({}),
});
export const RECORD = z.object({
  directoryId: z.string().optional(),
  hasBegun: z.boolean(),
  identity: z
    .object({
      ...{ name: z.string(), memberId: ID, clusterId: ID, cluster: z.string() },
      ...{ origin: z.enum(["founder", "joined"]), hasRun: z.boolean(), peers: URLS },
      forced: z.object({ clusterId: ID, token: z.string().optional() }).optional(),
    })
    .optional(),
  lineage: LINEAGE.optional(),
  agreement: AGREEMENT.optional(),
  admission: ADMISSION.optional(),
  retirement: z
    .object({
      cause: z.enum(["rolled-back", "diverged", "removed", "replaced"]),
      clusterId: ID,
      fromIndex: COUNT,
      kept: z.object({ fromRevision: COUNT, toRevision: COUNT }).optional(),
    })
    .optional(),
  rejoin: URLS.optional(),
  rivalId: ID.optional(),
  peerUrls: URLS.optional(),
  formerPeers: URLS.optional(),
  marksRestores: z.boolean().optional(),
  restoredAt: COUNT,
  predecessorPeers: z.array(z.string()).optional(),
  cancelled: SUCCESSOR.optional(),
  failoverOrder: SUCCESSOR.extend({ held: FORK, abandoned: z.array(ID).optional() }).optional(),
  proposals: z.array(ID).optional(),
  successor: LINEAGE.optional(),
  succession: SUCCESSION.optional(),
  mayBeUnlisted: FLAG,
  outlivedBy: URLS.optional(),
  isUsed: FLAG,
  split: z
    .object({ clusterId: ID, rival: SUCCESSOR.extend({ nextRevision: COUNT }), isHeld: z.boolean() })
    .optional(),
  vacated: z.array(z.object({ memberId: ID, url: z.string() })).optional(),
  forcedFrom: z
    .object({ clusterId: ID, voters: z.array(z.object({ name: z.string(), peerUrls: URLS })) })
    .optional(),
});
