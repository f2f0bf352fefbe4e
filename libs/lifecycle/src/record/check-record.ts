import { invariant } from "@quorate/base";
import { CANCELLATION_TRANSITIONS } from "./cancellation";
import { retirementIn, splitBrainIn, type MemberRecord } from "./member-record";
import { MEMBERSHIP_TRANSITIONS } from "./membership";
import { RECOVERY_TRANSITIONS } from "./recovery";
import { RETIREMENT_TRANSITIONS } from "./retirement";
import { SPLIT_BRAIN_TRANSITIONS } from "./split-brain";
import type { StateMachine } from "./state-machine";

export const STATE_MACHINES = {
  membership: MEMBERSHIP_TRANSITIONS,
  retirement: RETIREMENT_TRANSITIONS,
  recovery: RECOVERY_TRANSITIONS,
  cancellation: CANCELLATION_TRANSITIONS,
  splitBrain: SPLIT_BRAIN_TRANSITIONS,
} as const;

type MachineName = keyof typeof STATE_MACHINES;
export type RecordStates = { readonly [Machine in MachineName]: MemberRecord[Machine]["state"] };

type Invariant = readonly [rule: string, holds: (record: MemberRecord) => boolean];

/**
 * For each state machine of the member record, the invariant that must hold when it enters a state. An
 * invariant is checked only on entry, because an operator may change the files later.
 */
const ENTRY_INVARIANTS: {
  readonly [Machine in MachineName]: Partial<Record<RecordStates[Machine], Invariant>>;
} = {
  membership: {
    admitted: [
      "an admitted directory has an id, and the identity that it was admitted under",
      ({ membership, directoryId, identity }) =>
        directoryId !== undefined &&
        membership.state === "admitted" &&
        identity?.memberId === membership.memberId,
    ],
  },
  retirement: {
    replaced: ["a replaced member knows where to rejoin", ({ addresses }) => addresses.rejoin !== undefined],
  },
  recovery: {
    applying: [
      "an order names the cluster that it replaces",
      ({ recovery }) => recovery.state === "applying" && recovery.order.lineage.ancestors.length > 0,
    ],
  },
  cancellation: {
    cancelled: ["a member that goes back knows where to", ({ addresses }) => addresses.rejoin !== undefined],
  },
  splitBrain: {
    fenced: [
      "a fenced cluster doesn't rank above the side that serves",
      ({ splitBrain: splitBrainSide, lineage }) =>
        splitBrainSide.state === "fenced" &&
        !lineage?.outlived?.some((recovery) => recovery.clusterId === splitBrainSide.otherSide.clusterId),
    ],
  },
};

/**
 * Returns the current state of each of the member record's state machines. States that were recorded for a
 * cluster other than `clusterId` count as "none".
 */
export function recordStatesOf(record: MemberRecord, clusterId: bigint | undefined): RecordStates {
  return {
    membership: record.membership.state,
    retirement: retirementIn(record, clusterId)?.state ?? "none",
    recovery: record.recovery.state,
    cancellation: record.cancellation.state,
    splitBrain: splitBrainIn(record, clusterId)?.state ?? "none",
  };
}

/**
 * Checks a change of the member record. For each state machine whose state has changed, its table must allow
 * the transition, and `record` must meet the condition for entering the new state (`ENTRY_INVARIANTS`).
 *
 * @throws {InvariantError}
 */
export function checkTransitions(before: RecordStates, after: RecordStates, record: MemberRecord): void {
  for (const machine of Object.keys(STATE_MACHINES) as MachineName[]) {
    const oldState = before[machine];
    const newState = after[machine];
    if (oldState === newState) continue;
    const transitions: StateMachine<{ state: string }> = STATE_MACHINES[machine];
    const isAllowedTransition = transitions.some(
      ([sources, target]) => target === newState && sources.includes(oldState),
    );
    invariant(isAllowedTransition, "a record changes only as its tables allow", {
      machine,
      from: oldState,
      to: newState,
    });
    const entryInvariant = (ENTRY_INVARIANTS[machine] as Partial<Record<string, Invariant>>)[newState];
    if (entryInvariant === undefined) continue;
    const [rule, holds] = entryInvariant;
    invariant(holds(record), rule);
  }
}
