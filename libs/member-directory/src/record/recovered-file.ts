/* eslint-disable quorate/no-blocking-calls -- a small file, which changes only at the start or in a command */
// `recovered.json` holds the parts of a member's lifecycle record that must survive a quarantine of the
// member's data. The main record file, `lifecycle.json`, is moved away together with the data.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { NONE, type MemberRecord } from "@quorate/lifecycle";
import type { Lineage } from "@quorate/lineage";
import { ID, writeJsonFile } from "@quorate/storage";
import * as z from "zod";
import { reusesClusterName } from "../ids/cluster-id";
import { RECOVERY_ID_SCHEMA } from "../record-schema";
import { readRecoveryFile, RECOVERY_FORMAT } from "./recovery-file";

const RECOVERED_FILE = "recovered.json";
const RECOVERED_FILE_FORMAT = {
  format: RECOVERY_FORMAT,
  schema: z.object({
    /** The ids of the clusters that this member's cluster has replaced, newest first. */
    formerIds: z.array(ID),
    /** The peer URLs of a cluster that the member must join. */
    rejoin: z.array(z.string()).optional(),
    /**
     * The id of a replaced cluster that a restore with etcd's tools has brought back (`revivedClusterId` in
     * the member record).
     */
    rival: ID.optional(),
    /** The recovery that was cancelled, if the member is returning to the former cluster. */
    cancelled: RECOVERY_ID_SCHEMA.optional(),
  }),
};

/**
 * Writes `recovered.json`, or removes the file if the record has nothing to store there.
 *
 * @param directory The member's `--data-dir`.
 */
export function writeRecoveredFile(directory: string, record: MemberRecord): void {
  const { lineage, addresses, etcdRestore, cancellation } = record;
  const replacedClusterIds = (lineage?.ancestors ?? []).map(({ clusterId }) => clusterId);
  const { rejoin: rejoinUrls } = addresses;
  const revivedClusterId = etcdRestore.revivedClusterId;
  const cancelledRecovery = cancellation.state === "cancelled" ? cancellation.recovery : undefined;
  const path = join(directory, RECOVERED_FILE);
  if (replacedClusterIds.length === 0 && rejoinUrls === undefined && revivedClusterId === undefined)
    rmSync(path, { force: true });
  else
    writeJsonFile(path, RECOVERED_FILE_FORMAT, {
      formerIds: replacedClusterIds,
      rejoin: rejoinUrls,
      rival: revivedClusterId,
      cancelled: cancelledRecovery,
    });
}

/**
 * Returns the member's lifecycle record, updated from `recovered.json`. `recovered.json` is written before
 * the record file, so it takes precedence where the two differ.
 *
 * @param directory The member's `--data-dir`.
 */
export function withRecoveredFile(directory: string, record: MemberRecord): MemberRecord {
  const recoveredFile = readRecoveryFile(join(directory, RECOVERED_FILE), RECOVERED_FILE_FORMAT);
  return {
    ...record,
    lineage: resolveLineage(record, recoveredFile?.formerIds ?? []),
    addresses: { ...record.addresses, rejoin: recoveredFile?.rejoin },
    etcdRestore: { ...record.etcdRestore, revivedClusterId: recoveredFile?.rival },
    cancellation: resolveCancellation(record, recoveredFile?.cancelled),
  };
}

/**
 * Returns the cluster's lineage (its identity and the clusters that it has replaced). The lineage comes from
 * the record, or else from the replaced cluster ids in `recovered.json`. That file may be stale, because it
 * stays in place when an operator restores `member/`. So it is used only if the member's cluster id has the
 * checksum that a recovery puts into such ids.
 */
function resolveLineage(
  { identity, lineage }: MemberRecord,
  replacedClusterIds: readonly bigint[],
): Lineage | undefined {
  if (identity === undefined) return lineage;
  const { clusterId, forced } = identity;
  if (lineage !== undefined && [clusterId, forced?.clusterId].includes(lineage.clusterId)) return lineage;
  const idsBelongToThisCluster =
    reusesClusterName(clusterId) && replacedClusterIds.length > 0 && !replacedClusterIds.includes(clusterId);
  return idsBelongToThisCluster
    ? { clusterId, ancestors: replacedClusterIds.map((id) => ({ clusterId: id })) }
    : undefined;
}

/**
 * Merges the record's cancellation state with the cancelled recovery in `recovered.json`. If the process was
 * killed between writing the two files, the record may still say "checking". That state wins, so that the
 * check is repeated.
 */
function resolveCancellation(
  { cancellation }: MemberRecord,
  cancelledRecovery: z.infer<typeof RECOVERY_ID_SCHEMA> | undefined,
): MemberRecord["cancellation"] {
  if (cancellation.state === "checking") return cancellation;
  if (cancelledRecovery !== undefined) return { state: "cancelled", recovery: cancelledRecovery };
  return cancellation.state === "cancelled" ? NONE : cancellation;
}
