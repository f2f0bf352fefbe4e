import { InvariantError } from "@quorate/base";
import {
  FENCED,
  NEW_LINEAGE,
  OLD_LINEAGE,
  SUCCESSOR_RECOVERY_ID,
  OUTLIVING_LINEAGE,
  SERVING,
} from "../../testing/recovered-cluster";
import { ADMITTED, IDENTITY, JOINING, USED_RECORD } from "../../testing/starting-member";
import { checkTransitions, recordStatesOf } from "./check-record";
import { NONE, type MemberRecord } from "./member-record";

type Change = Partial<MemberRecord>;

const BLANK = { state: "blank" } as const;
const REJOINS = { addresses: { rejoin: ["http://m2"] } };
const CANCELLED = { state: "cancelled", recovery: SUCCESSOR_RECOVERY_ID } as const;
const retiredAs = (state: "removed" | "replaced") => ({ state, clusterId: 8n });
const applying = (lineage = NEW_LINEAGE) =>
  ({ state: "applying", order: { lineage, isSource: false }, next: "none" }) as const;

/** Checks the step between two records of a member of the cluster 8. */
function check(before: Change, after: Change): void {
  const record = { ...USED_RECORD, ...after };
  checkTransitions(recordStatesOf({ ...USED_RECORD, ...before }, 8n), recordStatesOf(record, 8n), record);
}

describe("a transition that no table lists", () => {
  it.each<[keyof MemberRecord, Record<"state", string>, Record<"state", string>]>([
    ["membership", { state: "active" }, BLANK],
    ["membership", { state: "active" }, JOINING],
    ["membership", { state: "active" }, ADMITTED],
    ["membership", BLANK, ADMITTED],
    ["membership", JOINING, { state: "active" }],
    ["retirement", retiredAs("replaced"), retiredAs("removed")],
    ["recovery", NONE, { state: "following" }],
    ["cancellation", NONE, { state: "ruled-out" }],
    ["splitBrain", FENCED, { ...FENCED, state: "serving" }],
  ])("throws, and names the machine and both states: %s, row %#", (machine, from, to) => {
    const step = () => check({ [machine]: from }, { [machine]: to });
    expect(step).toThrow(InvariantError);
    expect(step).toThrow(`its tables allow (machine=${machine}, from=${from.state}, to=${to.state})`);
  });

  it("throws also if another machine makes a listed one in the same step", () => {
    expect(() => check({ membership: BLANK }, { cancellation: { state: "ruled-out" } })).toThrow(
      "machine=cancellation",
    );
  });
});

describe("a machine that enters a state", () => {
  const admitted = { membership: ADMITTED, identity: { ...IDENTITY, memberId: ADMITTED.memberId } };

  // The columns are the rule, the record before, a record after that obeys the rule, and the change that
  // breaks it.
  it.each<[string, Change, Change, Change]>([
    ["an admitted directory has an id", { membership: JOINING }, admitted, { directoryId: undefined }],
    ["the identity that it was admitted under", { membership: JOINING }, admitted, { identity: IDENTITY }],
    [
      "a replaced member knows where to rejoin",
      {},
      { retirement: retiredAs("replaced"), ...REJOINS },
      { addresses: {} },
    ],
    [
      "an order names the cluster that it replaces",
      {},
      { recovery: applying() },
      { recovery: applying(OLD_LINEAGE) },
    ],
    [
      "a member that goes back knows where to",
      {},
      { cancellation: CANCELLED, ...REJOINS },
      { addresses: {} },
    ],
    [
      "a fenced cluster doesn't rank above the side that serves",
      {},
      { splitBrain: FENCED },
      { lineage: OUTLIVING_LINEAGE },
    ],
  ])("is checked for the rule: %s", (rule, before, after, breach) => {
    expect(() => check(before, after)).not.toThrow();
    expect(() => check(before, { ...after, ...breach })).toThrow(rule);
  });

  it("is not checked again while it stays there, because an operator may have changed the files", () => {
    const broken = { retirement: retiredAs("replaced"), addresses: {} };
    expect(() => check(broken, broken)).not.toThrow();
  });
});

it("a retirement and a split brain count only for their own cluster", () => {
  const record = { ...USED_RECORD, retirement: retiredAs("removed"), splitBrain: SERVING };
  expect(recordStatesOf(record, 8n)).toMatchObject({ retirement: "removed", splitBrain: "none" });
  expect(recordStatesOf(record, 9n)).toMatchObject({ retirement: "none", splitBrain: "serving" });
});
