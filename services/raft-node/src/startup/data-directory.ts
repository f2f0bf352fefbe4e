/* eslint-disable quorate/no-blocking-calls -- runs only at the start, or in a command */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { namesIn } from "@quorate/service";
import type { Configuration } from "@quorate/raft";
import { StorageIdentityError, type LogFoundation } from "@quorate/storage";
import { prepareFounding, readFoundingRecord } from "./founding/founding-record";
import type { NodeOptions } from "../options";
import { ANCHOR_FILE, LOG_DIRECTORY } from "../log/log-end";

/**
 * Whether this start must create the member. A member with the state "new" or "join" creates its directory once. After
 * that only the directory counts, so the same command restarts the member. If a first start ended before the member had
 * begun, it is repeated.
 *
 * @throws {StorageIdentityError} the directory is missing or empty, and the member is not new.
 */
export function isNewMember(options: NodeOptions): boolean {
  const { name, dataDir, initialClusterState } = options;
  const log = join(dataDir, LOG_DIRECTORY);
  const record = readFoundingRecord(dataDir);
  if (record?.hasBegun === false) {
    if (existsSync(join(log, "CURRENT"))) return true;
    // A member creates its log before its state. A takeover creates the log last, when the state is whole.
    if (existsSync(join(dataDir, "state"))) {
      throw new StorageIdentityError(
        `Cannot start ${name}: a takeover into ${dataDir} did not finish, so it holds only a part of the data of etcd. Start ` +
          "`quorate member` on the data folder of etcd again.",
      );
    }
    // The process ended while the engine created its first files, so there is no database yet.
    rmSync(log, { recursive: true, force: true });
    return true;
  }
  if (existsSync(log)) return false;
  if (record !== undefined || existsSync(join(dataDir, ANCHOR_FILE))) {
    throw new StorageIdentityError(
      `Cannot start ${name}: ${dataDir} belongs to a member, but its log in raft/ is gone. Keep what is left: if no other member has the ` +
        "data, it may be the only copy. If the cluster serves without this member, remove it from the cluster and add a new one with " +
        "another directory, as --auto-heal does by itself; it must not come back under its id.",
    );
  }
  if (existsSync(dataDir) && namesIn(dataDir).length > 0) {
    throw new StorageIdentityError(
      `Cannot use ${dataDir}: it holds other files, but no member. Choose an empty directory, or the directory of a member.`,
    );
  }
  if (initialClusterState === "existing") {
    throw new StorageIdentityError(
      `Cannot start ${name} as a member of an existing cluster: ${dataDir} is empty. A member that lost its ` +
        "directory must not come back under its id; use --initial-cluster-state new only for a cluster that never ran, " +
        "and join only for a member that was just added and never ran. With --auto-heal it replaces itself.",
    );
  }
  prepareFounding(dataDir);
  return true;
}

/** Whether the member in `dataDir` may have voted. If so, its data must be kept. */
export function hasBegun(dataDir: string): boolean {
  return existsSync(join(dataDir, LOG_DIRECTORY)) && readFoundingRecord(dataDir)?.hasBegun !== false;
}

/** Returns the first contents of a new member's log. */
export function foundation(options: NodeOptions): LogFoundation {
  const { cluster, clusterId, memberId, name, initialCluster, initialClusterState } = options;
  // A member that joins reads the other members from the log.
  const founders = initialClusterState === "join" ? [] : initialCluster;
  const configuration: Configuration = {
    incoming: founders.map((member) => member.id),
    outgoing: [],
    learners: [],
  };
  const { directoryId } = prepareFounding(options.dataDir);
  const identity = { clusterId, clusterName: cluster, memberId, memberName: name, directoryId };
  return { identity, configuration };
}
