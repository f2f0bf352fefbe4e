/**
 * Decides the next step of a starting member whose directory has been used before.
 *
 * The obvious way is to open the data and take part in Raft. But the data may no longer be safe to vote with:
 * they may be corrupt, be a clone of a member that still runs, or belong to a cluster that `quorate recover`
 * has replaced. A single vote with such data can lose acknowledged writes. Deleting doubtful data is no
 * better, because they may be the only copy of such writes.
 *
 * So every doubt is settled before the first vote, and data are never deleted. They are *retired*, which says
 * in the record that they must not vote again, and later *quarantined*, which moves them to another
 * directory.
 */
import { abandonedPeerUrls, recordAfterMove } from "../addresses";
import type { StartWarning } from "../advice";
import { connectAsMember } from "../brokers";
import type { StartInput } from "../inputs";
import { requestAdmission, joinUnderNewId, needsNewId, chooseRequestedRole } from "../join";
import { findLeader, findRunningOriginal } from "../observations";
import { healUnusableData, quarantineReplacedData } from "../quarantine";
import { lineageOf, NONE, retirementIn, withAddresses, type Identity } from "../record";
import { checkCancellation, checkSuccessorAtStart } from "../split-brain";
import { ask, refuse, write, type Step } from "../step";
import { confirmMove } from "./confirm-move";
import { decideForceNewCluster } from "./force";
import { resolveIdentity } from "./identity";

/**
 * How long a starting member waits for a leader after it has switched its data to a recovered cluster. The
 * wait only has to cover the time for the brokers to connect, because the member from which the recovery
 * started becomes leader at once.
 */
const RECOVERED_LEADER_WAIT_MS = 3000;

/** Returns the next step of a member with a used directory. The first case that applies decides. */
export function decideWithData(startInput: StartInput): Step {
  const identity = resolveIdentity(startInput);
  if (identity === undefined) return refuse({ kind: "log-lost", memberId: undefined });
  const retirement = retirementIn(startInput.directory.record, identity.clusterId);
  return (
    decideForceNewCluster(startInput, identity) ??
    refuseOtherClusterName(startInput, identity) ??
    (retirement?.state === "replaced" ? quarantineReplacedData(startInput, retirement) : undefined) ??
    refuseClone(startInput, identity) ??
    confirmMove(startInput, identity) ??
    writeMove(startInput, identity) ??
    checkCancellation(startInput, identity) ??
    checkSuccessorAtStart(startInput, identity) ??
    healUnusableData(startInput, identity) ??
    confirmMembership(startInput, identity) ??
    (startInput.directory.contents === "member"
      ? runWithData(startInput, identity)
      : replaceLostData(startInput, identity))
  );
}

/**
 * Refuses to start a separate raft-node if `--cluster` differs from the cluster name in its data.
 * (`quorate member` simply uses the stored name. A raft-node can't do that, because its gateways take the
 * cluster name from their own flags.)
 */
function refuseOtherClusterName({ flags }: StartInput, { cluster }: Identity): Step | undefined {
  const hasOtherClusterName = flags.isSeparateNode && cluster !== flags.cluster;
  return hasOtherClusterName ? refuse({ kind: "other-cluster-name", stored: cluster }) : undefined;
}

/**
 * Refuses to start a clone (a copied data directory) while the original member runs. The peers would mistake
 * the clone for a restart of the member, and the original would then stop voting for good.
 */
function refuseClone(startInput: StartInput, identity: Identity): Step | undefined {
  const { name, peers } = identity;
  // A clone with a different `--name` is detected later, when it uses the member id. And a member without
  // peers needs no check, because no peer could make the original stop voting.
  if (startInput.flags.name !== name || peers.length === 0) return undefined;
  const originalUrl = findRunningOriginal(startInput, identity);
  if (typeof originalUrl === "object") return ask(originalUrl);
  return originalUrl === undefined
    ? undefined
    : refuse({ kind: "clone-of-running-member", name, url: originalUrl });
}

function writeMove(startInput: StartInput, identity: Identity): Step | undefined {
  const newRecord = recordAfterMove(startInput, identity);
  return newRecord && write(newRecord);
}

/**
 * After a member has switched its data to a recovered cluster, asks that cluster's leader to add the member
 * under its existing id.
 */
function confirmMembership(startInput: StartInput, identity: Identity): Step | undefined {
  const { record } = startInput.directory;
  if (record.recovery.state !== "following") return undefined;
  const connectStep = connectAsMember(startInput, identity);
  if (connectStep !== undefined) return connectStep;
  const { memberId: id, clusterId, peers } = identity;
  const outcome = requestAdmission(startInput, "admission", {
    id,
    clusterId,
    requestedRole: chooseRequestedRole(startInput),
  });
  switch (outcome.kind) {
    case "granted":
      return write({ ...record, recovery: NONE });
    case "refused": {
      // The leader has refused, for example because the id was removed. The state "replaced" makes the member
      // move its data aside and join under a new id, even without `--auto-heal`.
      const rejoinUrls = [...peers, ...(record.addresses.formerPeers ?? [])];
      const retirement = { state: "replaced", clusterId } as const;
      return write({ ...withAddresses(record, { rejoin: rejoinUrls }), recovery: NONE, retirement });
    }
    case "pending": {
      // A leader may never appear, because the member from which the recovery started may be lost for good. A
      // further recovery is then needed. Only a running member can offer its data to that recovery, and find
      // the resulting cluster. So after a while this member stops waiting, and runs without a leader. Its
      // periodic check (`review`) restarts it once a leader appears.
      const hasLeader =
        findLeader(startInput.responses.notices ?? [], lineageOf(record, clusterId)).kind === "leader";
      const stopsWaiting =
        outcome.step.kind === "wait" && !hasLeader && startInput.elapsedMs >= RECOVERED_LEADER_WAIT_MS;
      return stopsWaiting ? undefined : outcome.step;
    }
  }
}

/**
 * Returns the next step for a directory in which a member has run, but whose data are gone or were moved
 * aside (quarantined).
 */
function replaceLostData(startInput: StartInput, identity: Identity): Step {
  const mayHeal = needsNewId(startInput) || (startInput.flags.autoHeal && identity.peers.length > 0);
  if (!mayHeal) return refuse({ kind: "emptied", memberId: identity.memberId });
  return connectAsMember(startInput, identity) ?? joinUnderNewId(startInput, identity.clusterId);
}

function runWithData(startInput: StartInput, identity: Identity): Step {
  const { flags, directory } = startInput;
  const { cluster, clusterId } = identity;
  const abandonedUrls = abandonedPeerUrls(startInput, identity);
  const warnings: StartWarning[] = [];
  if (flags.forceNewCluster) warnings.push({ kind: "force-ignored", because: "repeated" });
  if (abandonedUrls.length > 0) warnings.push({ kind: "moved", from: abandonedUrls });
  if ((flags.explicitCluster ?? cluster) !== cluster)
    warnings.push({ kind: "token-ignored", cluster, hasMoved: abandonedUrls.length > 0 });
  const usedForceFlag = flags.forceNewCluster ? { clusterId, token: flags.explicitCluster } : undefined;
  const lineage = lineageOf(directory.record, clusterId);
  return (
    connectAsMember(startInput, identity) ?? {
      kind: "run",
      identity: { ...identity, forced: usedForceFlag },
      lineage,
      data: "open",
      warnings,
    }
  );
}
