import { connectForTakeover } from "../brokers";
import type { StartInput, DiskState } from "../inputs";
import { startFirstRun } from "../join";
import { hasSuccessorAtPeers } from "../observations";
import type { Identity } from "../record";
import { ask, write, type Step } from "../step";

/**
 * Returns the next step at the first start on data that etcd has left. The member and cluster ids come from
 * etcd's data.
 */
export function decideTakeover(startInput: StartInput, etcd: NonNullable<DiskState["etcd"]>): Step {
  const { flags, takeover: takeoverOutcome, randomIds } = startInput;
  const { memberId, clusterId } = etcd;
  // The takeover is done, but has left this member without data. So the member starts empty and gets the data
  // from the leader.
  if (takeoverOutcome?.kind === "done")
    return startFirstRun(startInput, { memberId, clusterId, origin: "joined" });
  const cluster = takeoverOutcome?.cluster ?? (flags.forceNewCluster ? flags.cluster : etcd.cluster);
  const identity: Identity = { ...etcd, cluster, name: flags.name, origin: "joined", hasRun: false };
  const step = {
    kind: "take-over",
    identity,
    gaveUpPreferredName: takeoverOutcome?.gaveUpPreferredName ?? false,
  } as const;
  if (!flags.forceNewCluster) return connectForTakeover(startInput, identity) ?? step;
  // With `--force-new-cluster`, the member takes over etcd's data without contacting other members. The next
  // step then turns the data into a new cluster.
  const usedForceFlag = { clusterId: randomIds.clusterId.separated, token: flags.explicitCluster };
  return { ...step, identity: { ...identity, forced: usedForceFlag } };
}

/**
 * Protects data that an operator has just restored with etcd's tools, and that Quorate has taken over.
 * Without this, the member could give them up in order to join a recovered cluster.
 *
 * A cluster that was recovered from a backup claims to replace every cluster with the backup's id, and etcd's
 * restore brings that id back. But the operator has restored these data on purpose. So the member records
 * that fact, and only an operator may end one of the two clusters.
 */
export function protectRestoredData(startInput: StartInput): Step | undefined {
  const { record } = startInput.directory;
  const { identity, etcdRestore } = record;
  if (identity === undefined || etcdRestore.revivedClusterId === identity.clusterId) return undefined;
  const hasSuccessorOrQuery = hasSuccessorAtPeers(startInput, identity);
  if (typeof hasSuccessorOrQuery === "object") return ask(hasSuccessorOrQuery);
  if (!hasSuccessorOrQuery) return undefined;
  return write({ ...record, etcdRestore: { ...etcdRestore, revivedClusterId: identity.clusterId } });
}
