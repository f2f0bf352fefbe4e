import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import type { Flags, Run } from "@quorate/lifecycle";
import { foundedClusterId } from "@quorate/member-folder";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { GivenNodeOptions, NodeOptions } from "../options";

/** With `--auto-heal` nobody watches the start of the only initial member. So it gives members that joined later the time to appear. */
const HEALING_LONE_WAIT_MS = 3500;

/** Returns the options of a raft-node in the terms of the lifecycle. A member adds what concerns its broker. */
export function nodeFlagsOf(options: GivenNodeOptions): Flags {
  const { name, cluster, peerUrls, givenIds, autoHeal, forceNewCluster, mustJoin, requestedRole } = options;
  const { initialCluster: founders, initialClusterWithout: without = [] } = options;
  const { backupTarget, ignoreBackupsUntil } = options;
  const ids = founders.map(({ id }) => id);
  return {
    name,
    cluster,
    givenIds,
    founders,
    autoHeal,
    forceNewCluster,
    mustJoin,
    requestedRole,
    givenCluster: cluster,
    givenPeers: [],
    hasOwnBroker: false,
    callWaitMs: autoHeal && givenIds === undefined && founders.length === 1 ? HEALING_LONE_WAIT_MS : 0,
    isSeparateNode: options.isInMember !== true,
    peerUrls: givenIds === undefined ? peerUrls : [],
    whenEmpty: meaningOfEmpty(options),
    without: founders.filter((founder) => without.includes(founder.name)).map(({ id }) => id),
    hasInitialBackup: options.initialBackup !== undefined,
    // The backups in the store of `--initial-backup` are judged with it.
    backupTarget: restoresFromTarget(options) ? undefined : backupTarget,
    ignoreBackupsUntil: ignoreBackupsUntil === undefined ? undefined : Date.parse(ignoreBackupsUntil),
    joinWaitMs: options.brokerWaitMs,
    clusterIdOf: (directories) => givenIds?.clusterId ?? foundedClusterId(ids, directories),
    brokersOf: (clusterName) => clusterName,
  };
}

/** Whether `--initial-backup-from` and `--backup-target` name one store. */
export function restoresFromTarget({
  initialBackupFrom: from,
  backupTarget: target,
}: Pick<GivenNodeOptions, "initialBackupFrom" | "backupTarget">): boolean {
  return from !== undefined && target !== undefined && normalized(from) === normalized(target);
}

/** `locateBlobStore` would load the SDK of S3 and read its files, which a member with data has no need of. */
function normalized(address: string): string {
  const url = URL.parse(address);
  if (url?.protocol !== "s3:")
    return resolve(url?.protocol === "file:" && url.host === "" ? fileURLToPath(url) : address);
  const parts = [url.host, url.pathname, url.searchParams.get("endpoint") ?? ""];
  return parts.map((part) => part.replace(/^\/+|\/+$/g, "")).join(" ");
}

/** Returns the options of the raft-node, as the lifecycle has decided them. */
export function decidedOptions(options: GivenNodeOptions, { identity, lineage, data }: Run): NodeOptions {
  const { clusterId, origin } = identity;
  const memberId = identity.memberId as MemberId;
  const isFounder = origin === "founder" && options.initialCluster.some(({ id }) => id === memberId);
  return {
    ...options,
    clusterId,
    memberId,
    lineage,
    forceNewCluster: data === "force",
    cluster: parseClusterName(identity.cluster),
    initialCluster: isFounder ? options.initialCluster : [],
    initialClusterState: data !== "create" ? "existing" : isFounder ? "new" : "join",
  };
}

/** "existing" is etcd's word for a member that was just added. Beside `--member-id` it has always meant one that has run. */
function meaningOfEmpty({ initialClusterState: state, givenIds }: GivenNodeOptions): Flags["whenEmpty"] {
  if (state === "new") return "found";
  return state === "existing" && givenIds !== undefined ? "lost" : "added";
}
