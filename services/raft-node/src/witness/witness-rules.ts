/**
 * Decides when the voters get a new object of the witness, when a voter may stop without pausing writes, and
 * when it writes a note. The rules are pure. None of them can lose data, because Raft is safe with any new
 * object and with none (`docs/internals/witness.md`). They only keep the cluster available.
 */
import { couldBeQuorum, includesMajority, isQuorum, isVoter } from "@quorate/quorum";
import { isJoint, type EntryId, type MemberId, type RaftStatus } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";
import { NOTE_INTERVAL_MS, splitObjectAddress } from "@quorate/witness";

export type LeaderStatus = Pick<RaftStatus, "memberId" | "configuration" | "peers" | "witness">;

/** The interval between an idle voter's notes, which only show that the store still takes writes. */
const IDLE_NOTE_MS = 3 * NOTE_INTERVAL_MS;
/**
 * The leader's head start in the race for a claim. A claim takes three requests, one after the other. The
 * margin is for a busy machine, and for a first attempt that fails.
 */
const HEAD_START = { requests: 3, marginMs: 300 };

export interface WitnessPlan {
  /** The address of the store. Empty: the witness is removed. */
  readonly address: string;
  /** The voters have not used this store together yet. */
  readonly needsTest: boolean;
  readonly needsObject: boolean;
}

/**
 * Returns the change after which the voters use the store at `address`, with an object that either half could
 * claim.
 *
 * @param isHurried A claim ends now, and not only once the other half has kept up for a while.
 */
export function planWitness(
  address: string,
  { witness: setting, configuration }: Pick<Membership, "witness" | "configuration">,
  status: LeaderStatus["witness"],
  isHurried = false,
): WitnessPlan | undefined {
  const { incoming, incomingObject } = configuration;
  const needsObject = address !== "" && incoming.length % 2 === 0;
  const hasObject = incomingObject !== undefined && splitObjectAddress(incomingObject).store === address;
  if (address !== (setting?.address ?? "") || needsObject !== hasObject)
    return { address, needsTest: address !== "", needsObject };
  const isRenewed = hasObject && (isHurried || status?.isRenewalDue === true);
  return isRenewed ? { address, needsTest: false, needsObject } : undefined;
}

/** Whether no voter can need an object that the voters have given up. */
export function mayDeleteFormerObjects(
  { address }: NonNullable<Membership["witness"]>,
  { role, witness }: Pick<RaftStatus, "role" | "witness">,
): boolean {
  // Without an address, the former objects belong to a cluster that this one has replaced.
  return address === undefined ? role === "leader" : witness?.isChangeFinished === true;
}

/** Returns the voters that answer the leader, need no snapshot, and have not announced their stop. */
export function votersThatAreUp({ memberId, configuration, peers, witness }: LeaderStatus): MemberId[] {
  // A new leader calls every member active at first, so only an acknowledged entry counts.
  const isUp = (id: MemberId): boolean =>
    peers.some(
      ({ member, active, state, match }) => member === id && active && match > 0 && state !== "snapshot",
    );
  return configuration.incoming.filter(
    (id) => id === memberId || (isUp(id) && witness?.stopping.includes(id) !== true),
  );
}

/**
 * Returns the voters that can be asked to check a new object. They include those that are about to stop,
 * which may be waiting for that very object.
 */
export function responsiveVoters(status: LeaderStatus): MemberId[] {
  return votersThatAreUp({ ...status, witness: undefined });
}

/**
 * Whether the voters that are up are a majority. A half that serves alone would stop with the removal of its
 * witness.
 */
export function mayRemoveWitness(status: LeaderStatus): boolean {
  const up = votersThatAreUp(status);
  return includesMajority(status.configuration.incoming, (id) => up.includes(id));
}

/**
 * Says what must happen before a voter stops.
 *
 * - "go": nothing, because the others go on without it, or because nothing would help them.
 * - "renew": the others can't use the present object.
 * - "wait": a change or a claim is under way.
 *
 * A leader that may go transfers its leadership, and then asks its successor, which claims for the rest.
 */
export function decideStop(stopping: MemberId, status: LeaderStatus): "go" | "renew" | "wait" {
  const { memberId, configuration, witness } = status;
  const up = votersThatAreUp(status);
  const stays = (id: MemberId): boolean =>
    id !== stopping && up.includes(id) && witness?.stopping.includes(id) !== true;
  if (witness === undefined || !couldBeQuorum(configuration, stays)) return "go";
  if (isJoint(configuration)) return "wait";
  if (isQuorum(configuration, stays, witness.claims)) return "go";
  if (witness.object === "claimed" || witness.object === "missing") return "renew";
  return stopping === memberId && witness.isChangeFinished ? "go" : "wait";
}

/**
 * Returns how long the other half leaves the object to the leader, so that the leader's side wins a
 * partition.
 */
export function headStartMs(latencyMs: number): number {
  return HEAD_START.marginMs + HEAD_START.requests * latencyMs;
}

/**
 * Returns the committed entry for this voter's next progress note, if it may write one. A voter writes only
 * while it follows a leader: an old disk image that starts alone would otherwise replace the note that
 * forbids its claim.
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
 * Returns the interval between progress notes. It stays short while a voter is missing, because somebody may
 * run `quorate recover` there, and that command waits for the leader's next note.
 */
export function noteIntervalMs(status: LeaderStatus, isUnchanged: boolean): number {
  const missesVoter =
    status.witness !== undefined && votersThatAreUp(status).length < status.configuration.incoming.length;
  return isUnchanged && !missesVoter ? IDLE_NOTE_MS : NOTE_INTERVAL_MS;
}
