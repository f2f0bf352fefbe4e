import { hexId } from "@quorate/base";
import type { WitnessFacts } from "@quorate/inspection";
import { pickWitnessKeys } from "@quorate/quorum";
import { isJoint, type Configuration, type RaftStatus } from "@quorate/raft";
import type { WitnessObservation } from "./witness-client";

/** All that a voter knows about the witness. */
export interface WitnessKnowledge {
  readonly address: string;
  readonly configuration: Configuration;
  readonly hasLeader: boolean;
  /** Raft's status of the witness. Only the leader has it. */
  readonly leading: RaftStatus["witness"];
  /** Why the leader can't give the voters a new object. */
  readonly changeFailure: string | undefined;
  readonly observationOf: (
    object: string,
  ) => Pick<WitnessObservation, "object" | "missed" | "failure"> | undefined;
}

/** Returns what a voter reports to health, `doctor` and the metrics. */
export function computeWitnessStatus(knowledge: WitnessKnowledge): WitnessFacts {
  const { configuration, hasLeader, observationOf: seen } = knowledge;
  // A follower that lags is behind the notes for a moment, and then has a leader.
  const isBehind =
    !hasLeader &&
    Object.values(pickWitnessKeys(configuration)).some((object) => seen(object)?.missed !== undefined);
  return { ...computeState(knowledge), ...(isBehind && { isBehind }) };
}

function computeState({
  address,
  configuration,
  leading,
  changeFailure,
  observationOf: seen,
}: WitnessKnowledge): WitnessFacts {
  const { incoming, incomingObject, outgoingObject } = configuration;
  // A half that has claimed the outgoing object serves alone until the change has ended. But the change may
  // have ended without this voter, so a claim of the incoming object comes first.
  for (const object of [incomingObject, outgoingObject].filter((key) => key !== undefined)) {
    const { object: stored, failure = changeFailure } = seen(object) ?? {};
    const half = leading?.claims.get(object) ?? (stored?.kind === "claimed" ? stored.half : undefined);
    if (half !== undefined) return { address, object, state: "claimed", half: half.map(hexId), failure };
  }
  if (incomingObject === undefined)
    return { address, state: incoming.length % 2 === 0 ? "none" : "idle", failure: changeFailure };
  const { object: stored, failure = changeFailure } = seen(incomingObject) ?? {};
  const state = stored === undefined || failure !== undefined ? "unknown" : stored.kind;
  const isChanging = state === "open" && (isJoint(configuration) || leading?.isChangeFinished === false);
  return { address, object: incomingObject, state: isChanging ? "changing" : state, failure };
}
