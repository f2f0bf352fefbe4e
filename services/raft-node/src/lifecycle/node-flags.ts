import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import type { Flags, Run } from "@quorate/lifecycle";
import { bootstrapClusterId } from "@quorate/member-directory";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { ParsedNodeOptions, NodeOptions } from "../options";

/**
 * With `--auto-heal`, how long the only initial member waits for other members before it bootstraps a new
 * cluster. The member may just have lost its data, and no operator watches such a start. The wait lets any
 * members that have joined the old cluster make themselves known.
 */
const SOLE_MEMBER_WAIT_MS = 3500;

/**
 * Converts the options of a raft-node to the flags that the lifecycle (the startup decision logic) reads.
 * `quorate member` adds the flags about its embedded broker.
 */
export function toLifecycleFlags(options: ParsedNodeOptions): Flags {
  const { name, cluster, peerUrls, givenIds, autoHeal, forceNewCluster, mustJoin, requestedRole } = options;
  const { initialCluster: initialMembers, initialClusterWithout: excludedNames = [] } = options;
  const { backupTarget, ignoreBackupsUntil } = options;
  const initialMemberIds = initialMembers.map(({ id }) => id);
  return {
    name,
    cluster,
    explicitIds: givenIds,
    initialMembers,
    autoHeal,
    forceNewCluster,
    mustJoin,
    requestedRole,
    explicitCluster: cluster,
    seedPeerUrls: [],
    hasOwnBroker: false,
    incomingWaitMs:
      autoHeal && givenIds === undefined && initialMembers.length === 1 ? SOLE_MEMBER_WAIT_MS : 0,
    isSeparateNode: options.isInMember !== true,
    peerUrls: givenIds === undefined ? peerUrls : [],
    whenEmpty: interpretEmptyDirectory(options),
    without: initialMembers
      .filter((initialMember) => excludedNames.includes(initialMember.name))
      .map(({ id }) => id),
    hasInitialBackup: options.initialBackup !== undefined,
    // If `--initial-backup` is restored from the backup target, the check of that backup also covers the
    // target's other backups. So the target needs no separate check.
    backupTarget: restoresFromTarget(options) ? undefined : backupTarget,
    ignoreBackupsUntil: ignoreBackupsUntil === undefined ? undefined : Date.parse(ignoreBackupsUntil),
    joinWaitMs: options.brokerWaitMs,
    deriveClusterId: (directories) =>
      givenIds?.clusterId ?? bootstrapClusterId(initialMemberIds, directories),
    brokerClusterName: (clusterName) => clusterName,
  };
}

/** Whether `--initial-backup-from` and `--backup-target` name the same blob store. */
export function restoresFromTarget({
  initialBackupFrom: from,
  backupTarget: target,
}: Pick<ParsedNodeOptions, "initialBackupFrom" | "backupTarget">): boolean {
  return (
    from !== undefined &&
    target !== undefined &&
    canonicalStoreAddress(from) === canonicalStoreAddress(target)
  );
}

/**
 * Returns a canonical form of a blob store's address, for comparison. `locateBlobStore` is not used here,
 * because it would load the S3 SDK and read the SDK's files. A member that has data needs neither.
 */
function canonicalStoreAddress(address: string): string {
  const url = URL.parse(address);
  if (url?.protocol !== "s3:")
    return resolve(url?.protocol === "file:" && url.host === "" ? fileURLToPath(url) : address);
  const parts = [url.host, url.pathname, url.searchParams.get("endpoint") ?? ""];
  return parts.map((part) => part.replace(/^\/+|\/+$/g, "")).join(" ");
}

/**
 * Returns the raft-node's final options: the parsed options, with the identity and start mode that the
 * lifecycle has decided.
 */
export function resolveNodeOptions(
  options: ParsedNodeOptions,
  { identity, lineage, data }: Run,
): NodeOptions {
  const { clusterId, origin } = identity;
  const memberId = identity.memberId as MemberId;
  const isInitialMember = origin === "founder" && options.initialCluster.some(({ id }) => id === memberId);
  const stateOnCreate = isInitialMember ? "new" : "join";
  return {
    ...options,
    clusterId,
    memberId,
    lineage,
    forceNewCluster: data === "force",
    cluster: parseClusterName(identity.cluster),
    initialCluster: isInitialMember ? options.initialCluster : [],
    initialClusterState: data === "create" ? stateOnCreate : "existing",
  };
}

/**
 * Returns what an empty data directory means under these options: bootstrap a new cluster ("found"), a member
 * that was just added ("added"), or lost data ("lost"). As in etcd, the initial cluster state "existing"
 * means a member that was just added. But together with `--member-id`, "existing" means a member that has run
 * before and lost its data.
 */
function interpretEmptyDirectory({
  initialClusterState: state,
  givenIds,
}: ParsedNodeOptions): Flags["whenEmpty"] {
  if (state === "new") return "found";
  return state === "existing" && givenIds !== undefined ? "lost" : "added";
}
