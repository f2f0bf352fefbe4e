/**
 * Pure rules for using the witness, an object in an object store that one half of the voters can claim in
 * order to serve without the other half. The rules decide when the voters need a new witness object, when a
 * voter may stop without pausing writes, and when a voter writes its progress note (its last committed entry)
 * to the witness store. No rule can lose data, because Raft is safe with any new witness object and without
 * one (`docs/internals/witness.md`). The rules only keep the cluster available.
 */
import { couldBeQuorum, includesMajority, isQuorum, isVoter } from "@quorate/quorum";
import { isJoint, type EntryId, type MemberId, type RaftStatus } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";
import { NOTE_INTERVAL_MS, splitObjectAddress } from "@quorate/witness";

export type LeaderStatus = Pick<RaftStatus, "memberId" | "configuration" | "peers" | "witness">;

/**
 * How often an idle voter rewrites its progress note in the witness store. An unchanged note only shows that
 * the store still accepts writes.
 */
const IDLE_PROGRESS_NOTE_INTERVAL_MS = 3 * NOTE_INTERVAL_MS;
/**
 * After a network partition, both halves of the voters race to claim the witness object, and the leader's
 * half gets a head start. The head start is the time of `requests` requests to the store, plus `marginMs`. A
 * claim takes three sequential requests. The margin allows for a busy machine, and for a first attempt that
 * fails.
 */
const LEADER_HEAD_START = { requests: 3, marginMs: 300 };

export interface WitnessPlan {
  /** The address of the witness's object store. An empty address removes the witness. */
  readonly address: string;
  /** True if the voters haven't used this store together yet, so that they must test it first. */
  readonly needsStoreTest: boolean;
  /** True if a witness object must be created. Only an even number of voters needs one. */
  readonly needsObject: boolean;
}

/**
 * Plans the change that makes the voters use the witness store at `address`, with an unclaimed witness object
 * that either half of the voters could claim. Returns `undefined` if no change is needed.
 *
 * @param isHurried Replaces the witness object now, which ends any claim. Normally a claim ends only after
 *   the other half has kept up for a while.
 */
export function planWitness(
  address: string,
  { witness: witnessSetting, configuration }: Pick<Membership, "witness" | "configuration">,
  witnessStatus: LeaderStatus["witness"],
  isHurried = false,
): WitnessPlan | undefined {
  const { incoming, incomingObject } = configuration;
  const needsObject = address !== "" && incoming.length % 2 === 0;
  const hasObject = incomingObject !== undefined && splitObjectAddress(incomingObject).store === address;
  if (address !== (witnessSetting?.address ?? "") || needsObject !== hasObject)
    return { address, needsStoreTest: address !== "", needsObject };
  const shouldRenewObject = hasObject && (isHurried || witnessStatus?.isRenewalDue === true);
  return shouldRenewObject ? { address, needsStoreTest: false, needsObject } : undefined;
}

/**
 * Returns true if witness objects that the voters no longer use may be deleted, because no voter can still
 * need them.
 */
export function mayDeleteFormerObjects(
  { address }: NonNullable<Membership["witness"]>,
  { role, witness }: Pick<RaftStatus, "role" | "witness">,
): boolean {
  // If the cluster has no witness address, the old witness objects belong to an earlier cluster that this
  // cluster has replaced.
  return address === undefined ? role === "leader" : witness?.isChangeFinished === true;
}

/**
 * Returns the voters that respond to the leader, need no snapshot, and haven't announced that they are about
 * to stop.
 */
export function votersThatAreUp({ memberId, configuration, peers, witness }: LeaderStatus): MemberId[] {
  // A new leader initially marks every member as active, so also require that the member has acknowledged a
  // log entry.
  const isUp = (id: MemberId): boolean =>
    peers.some(
      ({ member, active, state, match }) => member === id && active && match > 0 && state !== "snapshot",
    );
  return configuration.incoming.filter(
    (id) => id === memberId || (isUp(id) && witness?.stopping.includes(id) !== true),
  );
}

/**
 * Returns the voters that can be asked to check a new witness object. The result includes voters that are
 * about to stop, because they may be waiting for that very object.
 */
export function responsiveVoters(status: LeaderStatus): MemberId[] {
  return votersThatAreUp({ ...status, witness: undefined });
}

/**
 * Returns true if the witness can be removed, which requires that a majority of the voters is up. If only
 * half of the voters serve, with the witness as tie-breaker, removing the witness would stop the cluster.
 */
export function mayRemoveWitness(status: LeaderStatus): boolean {
  const upVoters = votersThatAreUp(status);
  return includesMajority(status.configuration.incoming, (id) => upVoters.includes(id));
}

/**
 * Decides what must happen before a voter stops.
 *
 * - "go": nothing, because the other voters can continue without it, or because nothing would help them.
 * - "renew": the witness object must be replaced, because the other voters can't claim the current object.
 * - "wait": a configuration change, or a claim of the witness object, is in progress.
 *
 * A leader that gets "go" transfers its leadership and then asks the new leader again. The new leader claims
 * the witness object for the remaining voters.
 */
export function decideStop(stoppingVoter: MemberId, status: LeaderStatus): "go" | "renew" | "wait" {
  const { memberId, configuration, witness } = status;
  const upVoters = votersThatAreUp(status);
  const keepsRunning = (id: MemberId): boolean =>
    id !== stoppingVoter && upVoters.includes(id) && witness?.stopping.includes(id) !== true;
  if (witness === undefined || !couldBeQuorum(configuration, keepsRunning)) return "go";
  if (isJoint(configuration)) return "wait";
  if (isQuorum(configuration, keepsRunning, witness.claims)) return "go";
  if (witness.object === "claimed" || witness.object === "missing") return "renew";
  return stoppingVoter === memberId && witness.isChangeFinished ? "go" : "wait";
}

/**
 * Returns how long the voters that are cut off from the leader wait before they claim the witness object. The
 * delay lets the leader's side win after a network partition.
 */
export function headStartMs(latencyMs: number): number {
  return LEADER_HEAD_START.marginMs + LEADER_HEAD_START.requests * latencyMs;
}

/**
 * Returns the committed log entry that this voter records in its next progress note in the witness store, or
 * `undefined` if it must not write a note. A voter writes a note only while it knows a leader. Otherwise a
 * voter that starts alone from an old disk image would overwrite the newer note, which is what keeps that
 * voter from claiming the witness.
 */
export function entryForNextNote({
  memberId,
  configuration,
  leader,
  term,
  committed,
}: Pick<RaftStatus, "memberId" | "configuration" | "leader" | "term" | "committed">): EntryId | undefined {
  return leader !== undefined && committed.term === term && isVoter(configuration, memberId)
    ? committed
    : undefined;
}

/**
 * Returns the interval between a voter's progress notes in the witness store. The interval stays short while
 * a voter is down, because somebody may run `quorate recover` on that voter, and that command waits for the
 * leader's next note.
 */
export function noteIntervalMs(status: LeaderStatus, isNoteUnchanged: boolean): number {
  const isAnyVoterDown =
    status.witness !== undefined && votersThatAreUp(status).length < status.configuration.incoming.length;
  return isNoteUnchanged && !isAnyVoterDown ? IDLE_PROGRESS_NOTE_INTERVAL_MS : NOTE_INTERVAL_MS;
}

/** A running voter renews its progress note within this time, even if it is idle and the store is slow. */
export const NOTE_RENEWAL_MS_MAX = IDLE_PROGRESS_NOTE_INTERVAL_MS + NOTE_INTERVAL_MS / 2;
