import { existsSync } from "node:fs";
import { join } from "node:path";
import { hexId } from "@quorate/base";
import { forceReplacesPeerUrls } from "@quorate/lifecycle";
import { AnchorFile, ANCHOR_FILE, LOG_DIRECTORY, changeRecord } from "@quorate/member-directory";
import { SlottedAnchor, StorageIdentityError, type LogIdentity, type LogStorage } from "@quorate/storage";
import { votersOf } from "@quorate/quorum";
import type { HardState } from "@quorate/raft";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import type { Logger } from "@quorate/telemetry";
import { generateTokenKey } from "@quorate/tokens";
import type { NodeMember } from "@quorate/wire";
import { lastLogPosition } from "../../log/log-end";
import type { NodeOptions } from "../../options";
import { inspectState } from "../stored-identity";
import { rewriteAnchor, planNewCluster } from "./plan-new-cluster";

/**
 * Runs `--force-new-cluster` before the member's databases are opened. The cluster has lost its majority for
 * good, and this surviving member becomes the only one of a new cluster. It is done once. A later start with
 * the same options only logs a warning.
 *
 * @param ownMember The attributes of this member.
 * @throws {StorageIdentityError} it is not possible or not allowed. Nothing was changed.
 */
export async function forceNewCluster(
  options: Pick<
    NodeOptions,
    "name" | "memberId" | "cluster" | "clusterId" | "dataDir" | "isInMember" | "lineage" | "keepRevisions"
  >,
  ownMember: NodeMember,
  { logger }: { readonly logger: Logger },
): Promise<void> {
  const { name, memberId, cluster, clusterId, dataDir } = options;
  const refuse = (why: string): never => {
    throw new StorageIdentityError(`Cannot make a new cluster of ${name} in ${dataDir}: ${why}.`);
  };
  const logDirectory = join(dataDir, LOG_DIRECTORY);
  // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
  if (!existsSync(logDirectory)) refuse("there is no member in it; leave out --force-new-cluster");
  await using log: LogStorage = await RocksLogStorage.open({ directory: logDirectory });
  const { identity, compacted } = log.start;
  if (identity.memberId !== memberId) refuse(`it belongs to member ${hexId(identity.memberId)}`);
  const { position, membership, auth } = await inspectState(dataDir, compacted.index);
  const isClusterRenamed = identity.clusterName !== cluster;

  const plan = planNewCluster(
    { start: log.start, position },
    {
      clusterId,
      clusterName: cluster,
      member: ownMember,
      keepRevisions: options.keepRevisions,
      updatesPeerUrls:
        options.isInMember === true && forceReplacesPeerUrls(ownMember, membership.members, isClusterRenamed),
      tokenKey: auth.isEnabled ? generateTokenKey() : undefined,
    },
  );
  switch (plan.kind) {
    case "refused":
      return refuse(plan.why);
    case "done":
      // An earlier start may have crashed after updating the log, but before updating the anchor file.
      reanchor(dataDir, log, identity, log.start.hardState);
      return logger.warn("--force-new-cluster was done by an earlier start: remove the option", {
        cluster,
        clusterId: hexId(clusterId),
        from: hexId(plan.from),
      });
    case "due": {
      const removedMembers = membership.members.filter(({ id }) => id !== memberId);
      // A member that was the only voter has every acknowledged write, so its leases stay valid.
      const hasAllWrites = votersOf(membership.configuration).every((id) => id === memberId);
      const { index } = lastLogPosition(log.start).at;
      const formerCluster = { clusterId: identity.clusterId, mark: options.lineage?.mark };
      const newLineageFields = {
        restoredIndex: hasAllWrites ? 0 : index,
        origin: {
          ...formerCluster,
          index,
          revision: position.revision,
          ...(options.keepRevisions !== true && { hasJumped: true }),
        },
      };
      const lineage = { ancestors: [], ...options.lineage, clusterId, ...newLineageFields };
      changeRecord(dataDir, (record) => ({ ...record, lineage }));
      log.changeCluster(plan.identity, plan.write);
      reanchor(dataDir, log, plan.identity, plan.write.hardState ?? log.start.hardState);
      return logger.error(
        "--force-new-cluster: this member is the only one of a new cluster now. Writes that only the other members held are lost. " +
          "Writes that this member held without an acknowledgement have taken effect. Remove the option, and add new members. Unless this is " +
          "a copy of a cluster that lives, never start the old members again. Keep their data until you are sure that nothing is missing " +
          "here, because they may hold newer writes" +
          (options.keepRevisions === true
            ? ""
            : ". Upgrade a machine before you add it: 0.4.0 can't apply the jump of the revision"),
        {
          cluster,
          clusterId: hexId(clusterId),
          from: hexId(identity.clusterId),
          revision: position.revision,
          entriesOfUnknownOutcomeKept: plan.keptEntries,
          removed: removedMembers.map(({ id }) => hexId(id)).join(" "),
        },
      );
    }
  }
}

/**
 * Writes the new cluster id to the anchor file, which records the log's identity and its last entry.
 * Repeating the call is harmless.
 */
export function reanchor(
  dataDir: string,
  log: LogStorage,
  identity: LogIdentity,
  hardState: Pick<HardState, "term" | "vote">,
): void {
  using anchor = SlottedAnchor.open(new AnchorFile(join(dataDir, ANCHOR_FILE)));
  rewriteAnchor(anchor, log, identity, hardState);
}
