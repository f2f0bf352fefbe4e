import { connectForTakeover } from "../brokers";
import type { StartInput, DiskState } from "../inputs";
import { startFirstRun } from "../join";
import { hasSuccessorAtPeers } from "../observations";
import type { Identity } from "../record";
import { ask, write, type Step } from "../step";

/** Decides for the first start on data that etcd has left. The member's ids come from those data. */
export function decideTakeover(input: StartInput, etcd: NonNullable<DiskState["etcd"]>): Step {
  const { flags, takeover, randomIds } = input;
  const { memberId, clusterId } = etcd;
  // The takeover has left this member without data, so it gets them from the leader.
  if (takeover?.kind === "done") return startFirstRun(input, { memberId, clusterId, origin: "joined" });
  const cluster = takeover?.cluster ?? (flags.forceNewCluster ? flags.cluster : etcd.cluster);
  const identity: Identity = { ...etcd, cluster, name: flags.name, origin: "joined", hasRun: false };
  const step = {
    kind: "take-over",
    identity,
    gaveUpPreferredName: takeover?.gaveUpPreferredName ?? false,
  } as const;
  if (!flags.forceNewCluster) return connectForTakeover(input, identity) ?? step;
  // A forced member talks to nobody. Its data become those of a new cluster at the next step.
  const forced = { clusterId: randomIds.clusterId.separated, token: flags.explicitCluster };
  return { ...step, identity: { ...identity, forced } };
}

/**
 * Protects data that were just taken over from etcd against being retired. A recovered cluster that knew its
 * ancestor only from a backup replaces every cluster with that id, and etcd's restore brings that id back.
 * But these data are here on purpose. So the record says that, and only a person may end one of the two
 * clusters.
 */
export function protectRestoredData(input: StartInput): Step | undefined {
  const { record } = input.directory;
  const { identity, etcdRestore } = record;
  if (identity === undefined || etcdRestore.revivedClusterId === identity.clusterId) return undefined;
  const isRevived = hasSuccessorAtPeers(input, identity);
  if (typeof isRevived === "object") return ask(isRevived);
  if (!isRevived) return undefined;
  return write({ ...record, etcdRestore: { ...etcdRestore, revivedClusterId: identity.clusterId } });
}
