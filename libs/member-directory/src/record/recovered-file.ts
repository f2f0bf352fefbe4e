/* eslint-disable quorate/no-blocking-calls -- a small file, which changes only at the start or in a command */
// `recovered.json` has those parts of a member's record that must outlast a quarantine, which moves
// `lifecycle.json` away with the data.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { NONE, type MemberRecord } from "@quorate/lifecycle";
import type { Lineage } from "@quorate/lineage";
import { ID, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import { reusesClusterName } from "../ids/cluster-id";
import { RECOVERY_ID } from "../record-schema";
import { readRecoveryFile, RECOVERY_FORMAT } from "./recovery-file";

const RECOVERED_FILE = "recovered.json";
const RECOVERED_JSON = {
  format: RECOVERY_FORMAT,
  schema: z.object({
    /** The clusters that this member's cluster replaces, the newest first. */
    formerIds: z.array(ID),
    rejoin: z.array(z.string()).optional(),
    /** See `EtcdRestore.revivedClusterId`. */
    rival: ID.optional(),
    cancelled: RECOVERY_ID.optional(),
  }),
};

/**
 * Writes `recovered.json`, or removes it if the record has nothing to store there.
 *
 * @param directory `--data-dir`.
 */
export function writeRecoveredFile(directory: string, record: MemberRecord): void {
  const { lineage, addresses, etcdRestore, cancellation } = record;
  const formerIds = (lineage?.ancestors ?? []).map(({ clusterId }) => clusterId);
  const { rejoin } = addresses;
  const revivedClusterId = etcdRestore.revivedClusterId;
  const cancelled = cancellation.state === "cancelled" ? cancellation.recovery : undefined;
  const path = join(directory, RECOVERED_FILE);
  if (formerIds.length === 0 && rejoin === undefined && revivedClusterId === undefined)
    rmSync(path, { force: true });
  else writeJsonFile(path, RECOVERED_JSON, { formerIds, rejoin, rival: revivedClusterId, cancelled });
}

/**
 * Returns the record, updated from `recovered.json`. That file is written first, so it wins where the two
 * differ.
 *
 * @param directory `--data-dir`.
 */
export function withRecoveredFile(directory: string, record: MemberRecord): MemberRecord {
  const stored = readRecoveryFile(join(directory, RECOVERED_FILE), RECOVERED_JSON);
  return {
    ...record,
    lineage: resolveLineage(record, stored?.formerIds ?? []),
    addresses: { ...record.addresses, rejoin: stored?.rejoin },
    etcdRestore: { ...record.etcdRestore, revivedClusterId: stored?.rival },
    cancellation: resolveCancellation(record, stored?.cancelled),
  };
}

/**
 * The file outlives the data when an operator restores `member/`. So its ids count only for a cluster that a
 * recovery can have made.
 */
function resolveLineage(
  { identity, lineage }: MemberRecord,
  formerIds: readonly bigint[],
): Lineage | undefined {
  if (identity === undefined) return lineage;
  const { clusterId, forced } = identity;
  if (lineage !== undefined && [clusterId, forced?.clusterId].includes(lineage.clusterId)) return lineage;
  const isOwn = reusesClusterName(clusterId) && formerIds.length > 0 && !formerIds.includes(clusterId);
  return isOwn ? { clusterId, ancestors: formerIds.map((id) => ({ clusterId: id })) } : undefined;
}

/**
 * A kill between the two files may leave an unfinished check beside `cancelled`. The check is repeated then.
 */
function resolveCancellation(
  { cancellation }: MemberRecord,
  cancelled: z.infer<typeof RECOVERY_ID> | undefined,
): MemberRecord["cancellation"] {
  if (cancellation.state === "checking") return cancellation;
  if (cancelled !== undefined) return { state: "cancelled", recovery: cancelled };
  return cancellation.state === "cancelled" ? NONE : cancellation;
}
