import { connectForTakeover } from "../brokers";
import type { Facts, Folder } from "../facts";
import { firstRun } from "../join";
import { hasSuccessorAtPeers } from "../observations";
import type { Identity } from "../record";
import { ask, write, type Step } from "../step";

/** Decides for the first start on data that etcd has left. They say who the member is. */
export function decideTakeover(facts: Facts, etcd: NonNullable<Folder["etcd"]>): Step {
  const { flags, takeover, drawn } = facts;
  const { memberId, clusterId } = etcd;
  // The takeover has left this member without data, so it gets them from the leader.
  if (takeover?.kind === "done") return firstRun(facts, { memberId, clusterId, origin: "joined" });
  const cluster = takeover?.cluster ?? (flags.forceNewCluster ? flags.cluster : etcd.cluster);
  const identity: Identity = { ...etcd, cluster, name: flags.name, origin: "joined", hasRun: false };
  const step = {
    kind: "take-over",
    identity,
    gaveUpPreferredName: takeover?.gaveUpPreferredName ?? false,
  } as const;
  if (!flags.forceNewCluster) return connectForTakeover(facts, identity) ?? step;
  // A forced member talks to nobody. Its data become those of a new cluster at the next step.
  const forced = { clusterId: drawn.clusterId.separated, token: flags.givenCluster };
  return { ...step, identity: { ...identity, forced } };
}

/**
 * Protects data that were just taken over from etcd against being retired. A recovered cluster that knew its ancestor only from a backup
 * replaces every cluster with that id, and etcd's restore brings that id back. But these data are here on purpose. So the record notes
 * that, and only a person may end one of the two clusters.
 */
export function protectRestoredData(facts: Facts): Step | undefined {
  const { record } = facts.folder;
  const { identity, etcdRestore } = record;
  if (identity === undefined || etcdRestore.revivedClusterId === identity.clusterId) return undefined;
  const isRevived = hasSuccessorAtPeers(facts, identity);
  if (typeof isRevived === "object") return ask(isRevived);
  if (!isRevived) return undefined;
  return write({ ...record, etcdRestore: { ...etcdRestore, revivedClusterId: identity.clusterId } });
}
