import { hexId } from "@quorate/base";
import type { WitnessFacts } from "@quorate/inspection";
import { pickWitnessKeys } from "@quorate/quorum";
import { isJoint, type Configuration, type RaftStatus } from "@quorate/raft";
import type { WitnessObservation } from "./witness-client";

/** What a voter knows about the witness. This is the input for the witness status that the voter reports. */
export interface WitnessKnowledge {
  readonly address: string;
  readonly configuration: Configuration;
  readonly hasLeader: boolean;
  /** Raft's view of the witness. It is set only on the leader. */
  readonly leaderWitnessStatus: RaftStatus["witness"];
  /** Why the leader has failed to give the voters a new witness object, if it has. */
  readonly changeFailure: string | undefined;
  /** Returns what this voter last saw of the witness object with the given key. */
  readonly observationOf: (
    object: string,
  ) => Pick<WitnessObservation, "object" | "missed" | "failure"> | undefined;
}

/**
 * Computes the witness status that a voter reports in health checks, to `quorate doctor` and in the metrics.
 */
export function computeWitnessStatus(knowledge: WitnessKnowledge): WitnessFacts {
  const { configuration, hasLeader, observationOf } = knowledge;
  // The progress notes of other voters may name entries that this voter lacks. Report that only while this
  // voter has no leader. A healthy follower also lags behind these notes now and then, but it has a leader.
  const isBehind =
    !hasLeader &&
    Object.values(pickWitnessKeys(configuration)).some(
      (object) => observationOf(object)?.missed !== undefined,
    );
  return { ...computeWitnessState(knowledge), ...(isBehind && { isBehind }) };
}

function computeWitnessState({
  address,
  configuration,
  leaderWitnessStatus,
  changeFailure,
  observationOf,
}: WitnessKnowledge): WitnessFacts {
  const { incoming, incomingObject, outgoingObject } = configuration;
  // A joint configuration has two witness objects. If half of the voters have claimed the outgoing object,
  // that half serves alone until the change ends. But the change may have ended without this voter knowing.
  // So the incoming object is checked for a claim first.
  for (const witnessKey of [incomingObject, outgoingObject].filter((key) => key !== undefined)) {
    const { object: storedObject, failure = changeFailure } = observationOf(witnessKey) ?? {};
    const claimingVoters =
      leaderWitnessStatus?.claims.get(witnessKey) ??
      (storedObject?.kind === "claimed" ? storedObject.half : undefined);
    if (claimingVoters !== undefined)
      return { address, object: witnessKey, state: "claimed", half: claimingVoters.map(hexId), failure };
  }
  if (incomingObject === undefined)
    return { address, state: incoming.length % 2 === 0 ? "none" : "idle", failure: changeFailure };
  const { object: storedObject, failure = changeFailure } = observationOf(incomingObject) ?? {};
  const state = storedObject === undefined || failure !== undefined ? "unknown" : storedObject.kind;
  const isChanging =
    state === "open" && (isJoint(configuration) || leaderWitnessStatus?.isChangeFinished === false);
  return { address, object: incomingObject, state: isChanging ? "changing" : state, failure };
}
