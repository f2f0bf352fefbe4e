/**
 * Decides the next step of a starting member whose directory has been used before.
 *
 * The obvious way is to open the data and take part in Raft. But the data may no longer be fit to vote with: they may be corrupt, be a clone
 * of a member that still runs, or belong to a cluster that `quorate recover` has replaced. A single vote with such data can lose
 * acknowledged writes. Deleting doubtful data is no better, because they may be the only copy of such writes.
 *
 * So every doubt is settled before the first vote, and data are never deleted. They are *retired*, which notes in the record that they must
 * not vote again, and later *quarantined*, which moves them to another directory.
 */
import { leftUrls, noteMove } from "../addresses";
import type { Note } from "../advice";
import { connectAs } from "../brokers";
import type { Facts } from "../facts";
import { askLeader, joinUnderNewId, needsNewId, requestedRoleOf } from "../join";
import { findLeader, lookForRunningSelf } from "../observations";
import { healUnfitData, quarantineReplacedData } from "../quarantine";
import { lineageOf, NONE, retirementIn, withAddresses, type Identity } from "../record";
import { checkCancellation, meetSuccessorAtStart } from "../split-brain";
import { ask, refuse, write, type Step } from "../step";
import { confirmMove } from "./confirm-move";
import { force } from "./force";
import { identityOf } from "./identity";

/** The brokers find each other within this time, and the source of a recovery leads at once. */
const SOURCE_WAIT_MS = 3000;

/** The first case that applies decides. */
export function decideWithData(facts: Facts): Step {
  const identity = identityOf(facts);
  if (identity === undefined) return refuse({ kind: "log-lost", memberId: undefined });
  const retirement = retirementIn(facts.folder.record, identity.clusterId);
  return (
    force(facts, identity) ??
    refuseOtherClusterName(facts, identity) ??
    (retirement?.state === "replaced" ? quarantineReplacedData(facts, retirement) : undefined) ??
    refuseClone(facts, identity) ??
    writeMove(facts, identity) ??
    confirmMove(facts, identity) ??
    checkCancellation(facts, identity) ??
    meetSuccessorAtStart(facts, identity) ??
    healUnfitData(facts, identity) ??
    confirmPlace(facts, identity) ??
    (facts.folder.contents === "member" ? open(facts, identity) : replaceLostData(facts, identity))
  );
}

/** Unlike a member, a separate raft-node can't use the stored name of its cluster, because its gateways go by the flag. */
function refuseOtherClusterName({ flags }: Facts, { cluster }: Identity): Step | undefined {
  const isOther = flags.isSeparateNode && cluster !== flags.cluster;
  return isOther ? refuse({ kind: "other-cluster-name", stored: cluster }) : undefined;
}

/** A clone must not start while its original runs: the peers would take it for a later start, and the original would retire. */
function refuseClone(facts: Facts, identity: Identity): Step | undefined {
  const { name, peers } = identity;
  // A clone under another name is found later, when it uses the member id. Without peers, nobody could make the original retire.
  if (facts.flags.name !== name || peers.length === 0) return undefined;
  const found = lookForRunningSelf(facts, identity);
  if (typeof found === "object") return ask(found);
  return found === undefined ? undefined : refuse({ kind: "clone-of-running-member", name, url: found });
}

function writeMove(facts: Facts, identity: Identity): Step | undefined {
  const moved = noteMove(facts, identity);
  return moved && write(moved);
}

/** A member that has followed a recovery with its data asks the new leader to list it under its own id. */
function confirmPlace(facts: Facts, identity: Identity): Step | undefined {
  const { record } = facts.folder;
  if (record.recovery.state !== "following") return undefined;
  const connection = connectAs(facts, identity);
  if (connection !== undefined) return connection;
  const { memberId: id, clusterId, peers } = identity;
  const outcome = askLeader(facts, "admission", { id, clusterId, requestedRole: requestedRoleOf(facts) });
  switch (outcome.kind) {
    case "granted":
      return write({ ...record, recovery: NONE });
    case "refused": {
      // The id was removed, say. "replaced" makes the member quarantine its data and join under a new id, also without `--auto-heal`.
      const rejoin = [...peers, ...(record.addresses.formerPeers ?? [])];
      const retirement = { state: "replaced", clusterId } as const;
      return write({ ...withAddresses(record, { rejoin }), recovery: NONE, retirement });
    }
    case "pending": {
      // The source may be lost for good. Only a running member shows its data to the next recovery, and meets that one's cluster. So
      // without a leader the member runs after a while, and `review` restarts it once there is one.
      const hasLeader = findLeader(facts.heard.notices ?? [], lineageOf(record, clusterId)).kind === "leader";
      const givesUp = outcome.step.kind === "wait" && !hasLeader && facts.elapsedMs >= SOURCE_WAIT_MS;
      return givesUp ? undefined : outcome.step;
    }
  }
}

/** A member has run in this directory, and its data are quarantined or gone. */
function replaceLostData(facts: Facts, identity: Identity): Step {
  const mayHeal = needsNewId(facts) || (facts.flags.autoHeal && identity.peers.length > 0);
  if (!mayHeal) return refuse({ kind: "emptied", memberId: identity.memberId });
  return connectAs(facts, identity) ?? joinUnderNewId(facts, identity.clusterId);
}

function open(facts: Facts, identity: Identity): Step {
  const { flags, folder } = facts;
  const { cluster, clusterId } = identity;
  const left = leftUrls(facts, identity);
  const warnings: Note[] = [];
  if (flags.forceNewCluster) warnings.push({ kind: "force-ignored", because: "repeated" });
  if (left.length > 0) warnings.push({ kind: "moved", from: left });
  if ((flags.givenCluster ?? cluster) !== cluster)
    warnings.push({ kind: "token-ignored", cluster, hasMoved: left.length > 0 });
  const forced = flags.forceNewCluster ? { clusterId, token: flags.givenCluster } : undefined;
  const lineage = lineageOf(folder.record, clusterId);
  return (
    connectAs(facts, identity) ?? {
      kind: "run",
      identity: { ...identity, forced },
      lineage,
      data: "open",
      warnings,
    }
  );
}
