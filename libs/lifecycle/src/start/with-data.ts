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
 * How long a member that has followed a recovery waits for a leader. The brokers find each other within this
 * time, and the source of a recovery leads at once.
 */
const SOURCE_WAIT_MS = 3000;

/** Returns the next step of a member with a used directory. The first case that applies decides. */
export function decideWithData(input: StartInput): Step {
  const identity = resolveIdentity(input);
  if (identity === undefined) return refuse({ kind: "log-lost", memberId: undefined });
  const retirement = retirementIn(input.directory.record, identity.clusterId);
  return (
    decideForceNewCluster(input, identity) ??
    refuseOtherClusterName(input, identity) ??
    (retirement?.state === "replaced" ? quarantineReplacedData(input, retirement) : undefined) ??
    refuseClone(input, identity) ??
    confirmMove(input, identity) ??
    writeMove(input, identity) ??
    checkCancellation(input, identity) ??
    checkSuccessorAtStart(input, identity) ??
    healUnusableData(input, identity) ??
    confirmMembership(input, identity) ??
    (input.directory.contents === "member" ? runWithData(input, identity) : replaceLostData(input, identity))
  );
}

/**
 * Refuses a separate raft-node whose flag names another cluster than its data. Unlike a member, it can't use
 * the stored name, because its gateways go by the flag.
 */
function refuseOtherClusterName({ flags }: StartInput, { cluster }: Identity): Step | undefined {
  const isOther = flags.isSeparateNode && cluster !== flags.cluster;
  return isOther ? refuse({ kind: "other-cluster-name", stored: cluster }) : undefined;
}

/**
 * A clone must not start while its original runs: the peers would take it for a later start, and the original
 * would retire.
 */
function refuseClone(input: StartInput, identity: Identity): Step | undefined {
  const { name, peers } = identity;
  // A clone under another name is found later, when it uses the member id. Without peers, nobody could make
  // the original retire.
  if (input.flags.name !== name || peers.length === 0) return undefined;
  const originalUrl = findRunningOriginal(input, identity);
  if (typeof originalUrl === "object") return ask(originalUrl);
  return originalUrl === undefined
    ? undefined
    : refuse({ kind: "clone-of-running-member", name, url: originalUrl });
}

function writeMove(input: StartInput, identity: Identity): Step | undefined {
  const newRecord = recordAfterMove(input, identity);
  return newRecord && write(newRecord);
}

/** A member that has followed a recovery with its data asks the new leader to list it under its own id. */
function confirmMembership(input: StartInput, identity: Identity): Step | undefined {
  const { record } = input.directory;
  if (record.recovery.state !== "following") return undefined;
  const connection = connectAsMember(input, identity);
  if (connection !== undefined) return connection;
  const { memberId: id, clusterId, peers } = identity;
  const outcome = requestAdmission(input, "admission", {
    id,
    clusterId,
    requestedRole: chooseRequestedRole(input),
  });
  switch (outcome.kind) {
    case "granted":
      return write({ ...record, recovery: NONE });
    case "refused": {
      // The leader refuses, for example because the id was removed. "replaced" makes the member quarantine
      // its data and join under a new id, even without `--auto-heal`.
      const rejoin = [...peers, ...(record.addresses.formerPeers ?? [])];
      const retirement = { state: "replaced", clusterId } as const;
      return write({ ...withAddresses(record, { rejoin }), recovery: NONE, retirement });
    }
    case "pending": {
      // The source may be lost for good. Only a running member shows its data to the next recovery, and meets
      // that one's cluster. So without a leader the member runs after a while, and `review` restarts it once
      // there is one.
      const hasLeader =
        findLeader(input.responses.notices ?? [], lineageOf(record, clusterId)).kind === "leader";
      const givesUp = outcome.step.kind === "wait" && !hasLeader && input.elapsedMs >= SOURCE_WAIT_MS;
      return givesUp ? undefined : outcome.step;
    }
  }
}

/** Decides for a directory in which a member has run, but whose data are quarantined or gone. */
function replaceLostData(input: StartInput, identity: Identity): Step {
  const mayHeal = needsNewId(input) || (input.flags.autoHeal && identity.peers.length > 0);
  if (!mayHeal) return refuse({ kind: "emptied", memberId: identity.memberId });
  return connectAsMember(input, identity) ?? joinUnderNewId(input, identity.clusterId);
}

function runWithData(input: StartInput, identity: Identity): Step {
  const { flags, directory } = input;
  const { cluster, clusterId } = identity;
  const abandonedUrls = abandonedPeerUrls(input, identity);
  const warnings: StartWarning[] = [];
  if (flags.forceNewCluster) warnings.push({ kind: "force-ignored", because: "repeated" });
  if (abandonedUrls.length > 0) warnings.push({ kind: "moved", from: abandonedUrls });
  if ((flags.explicitCluster ?? cluster) !== cluster)
    warnings.push({ kind: "token-ignored", cluster, hasMoved: abandonedUrls.length > 0 });
  const forced = flags.forceNewCluster ? { clusterId, token: flags.explicitCluster } : undefined;
  const lineage = lineageOf(directory.record, clusterId);
  return (
    connectAsMember(input, identity) ?? {
      kind: "run",
      identity: { ...identity, forced },
      lineage,
      data: "open",
      warnings,
    }
  );
}
