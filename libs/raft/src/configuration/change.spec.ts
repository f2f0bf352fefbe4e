import * as fc from "fast-check";
import { quorumsIntersect } from "../../testing/naive-quorum";
import type { Configuration, MemberId } from "../types";
import { changeConfiguration, isJoint, isSafeStep, type ConfigurationChange } from "./change";

const members = [1n, 2n, 3n, 4n, 5n, 6n] as MemberId[];
const anyone = fc.constantFrom(...members);
const changes: fc.Arbitrary<ConfigurationChange> = fc.oneof(
  fc.record({
    kind: fc.constantFrom(
      "add-learner" as const,
      "add-voter" as const,
      "promote" as const,
      "remove" as const,
    ),
    member: anyone,
  }),
  fc.record({ kind: fc.constant("replace" as const), member: anyone, by: anyone }),
  fc.constant({ kind: "leave-joint" as const }),
);

/** All sets of members that hold a majority of each half. */
function quorumsOf({ incoming, outgoing }: Configuration): Set<MemberId>[] {
  const has = (set: ReadonlySet<MemberId>, half: readonly MemberId[]): boolean =>
    half.length === 0 || half.filter((id) => set.has(id)).length * 2 > half.length;
  return Array.from(
    { length: 1 << members.length },
    (_, bits) => new Set(members.filter((_, at) => (bits >> at) & 1)),
  ).filter((set) => has(set, incoming) && has(set, outgoing));
}

function overlap(a: Configuration, b: Configuration): boolean {
  const others = quorumsOf(b);
  return quorumsOf(a).every((one) => others.every((other) => [...one].some((id) => other.has(id))));
}

describe("configuration changes", () => {
  it("keep every old majority overlapping with every new one", async () => {
    await fc.assert(
      fc.property(
        fc.subarray(members, { minLength: 1 }),
        fc.array(changes, { maxLength: 12 }),
        (voters, steps) => {
          let configuration: Configuration = { incoming: voters, outgoing: [], learners: [] };
          for (const step of steps) {
            const result = changeConfiguration(configuration, step);
            if (!result.ok) continue;
            expect(overlap(configuration, result.configuration)).toBe(true);
            expect(isSafeStep(configuration, result.configuration)).toBe(true);
            configuration = result.configuration;
            const { incoming, learners } = configuration;
            expect(incoming.length).toBeGreaterThan(0);
            expect(new Set([...incoming, ...learners]).size).toBe(incoming.length + learners.length);
          }
        },
      ),
      { numRuns: 300 },
    );
  });

  it("are safe steps only if all majorities overlap", async () => {
    const halves = fc.oneof(fc.constant<MemberId[]>([]), fc.subarray(members, { minLength: 1 }));
    const configurations: fc.Arbitrary<Configuration> = fc.record({
      incoming: fc.subarray(members, { minLength: 1 }),
      outgoing: halves,
      learners: fc.constant([]),
    });
    await fc.assert(
      fc.property(configurations, configurations, (from, to) => {
        if (isSafeStep(from, to)) expect(overlap(from, to)).toBe(true);
      }),
      { numRuns: 500 },
    );
  });

  const [a, b, c, d] = members as [MemberId, MemberId, MemberId, MemberId];
  const three: Configuration = { incoming: [a, b], outgoing: [], learners: [c] };

  it.each<[string, ConfigurationChange, string]>([
    ["refuse to add a voter again", { kind: "add-voter", member: a }, "member-exists"],
    ["refuse to add a voter as a learner", { kind: "add-learner", member: b }, "member-exists"],
    ["refuse to add a learner as a voter", { kind: "add-voter", member: c }, "member-exists"],
    ["refuse to promote an unknown member", { kind: "promote", member: d }, "member-not-found"],
    ["refuse to promote a voter", { kind: "promote", member: a }, "not-a-learner"],
    ["refuse to remove an unknown member", { kind: "remove", member: d }, "member-not-found"],
    ["refuse to replace a learner", { kind: "replace", member: c, by: d }, "member-not-found"],
    ["refuse to replace a member by a voter", { kind: "replace", member: a, by: b }, "member-exists"],
    ["refuse to end a joint configuration that doesn't exist", { kind: "leave-joint" }, "not-joint"],
  ])("%s", (_, change, error) => {
    expect(changeConfiguration(three, change)).toEqual({ ok: false, error });
  });

  it("replace a voter in two steps, and accept no other change in between", () => {
    const joint = changeConfiguration(three, { kind: "replace", member: a, by: c });
    expect(joint).toEqual({ ok: true, configuration: { incoming: [b, c], outgoing: [a, b], learners: [] } });
    if (!joint.ok) return;
    expect(isJoint(joint.configuration)).toBe(true);
    expect(changeConfiguration(joint.configuration, { kind: "remove", member: b })).toEqual({
      ok: false,
      error: "joint",
    });
    expect(changeConfiguration(joint.configuration, { kind: "leave-joint" })).toEqual({
      ok: true,
      configuration: { incoming: [b, c], outgoing: [], learners: [] },
    });
  });

  it("never remove the last voter", () => {
    const one: Configuration = { incoming: [a], outgoing: [], learners: [b] };
    expect(changeConfiguration(one, { kind: "remove", member: a })).toEqual({
      ok: false,
      error: "no-voters-left",
    });
  });
});

it("a step between joint configurations is safe only if both halves stay", () => {
  const joint = (last: number) => ({
    incoming: members.slice(0, 2),
    outgoing: members.slice(1, last),
    learners: [],
  });
  expect([isSafeStep(joint(3), joint(3)), isSafeStep(joint(3), joint(4))]).toEqual([true, false]);
});

describe("changes with a witness", () => {
  const [one, two, three] = members as [MemberId, MemberId, MemberId];
  const pair = { incoming: [one, two], outgoing: [], learners: [], incomingObject: "old" };
  const switches = fc.record({
    kind: fc.constant("switch" as const),
    voters: fc.subarray(members.slice(0, 4)),
  });

  it("keep all successive quorums overlapping, whichever halves claim", async () => {
    const step = fc.tuple(
      fc.oneof(changes, switches),
      fc.boolean(),
      fc.shuffledSubarray(members, { minLength: members.length }),
    );
    await fc.assert(
      fc.property(fc.array(step, { minLength: 30 }), (steps) => {
        const claims = new Map([["old", [one]]]);
        let from: Configuration = pair;
        for (const [at, [change, hasObject, order]] of steps.entries()) {
          const result = changeConfiguration(from, change, hasObject ? `o${at}` : undefined);
          if (!result.ok) continue;
          const to = result.configuration;
          claims.set(
            `o${at}`,
            order.filter((id) => to.incoming.includes(id)).slice(0, to.incoming.length >> 1),
          );
          expect([
            quorumsIntersect(from, to, claims),
            quorumsIntersect(to, to, claims),
            isSafeStep(from, to),
          ]).toEqual([true, true, true]);
          from = to;
        }
      }),
    );
  });

  it("keep the object if only learners change, and never pass it on to another set", () => {
    expect(changeConfiguration(pair, { kind: "add-learner", member: three }, "new")).toEqual({
      ok: true,
      configuration: { ...pair, learners: [three] },
    });
    expect(changeConfiguration(pair, { kind: "replace", member: two, by: three }, "old")).toEqual({
      ok: false,
      error: "object-in-use",
    });
  });

  it.each([
    { incomingObject: "new" },
    { incoming: [one, two, three] },
    { incomingObject: "new", outgoing: [one, two] },
  ])("are unsafe without the old set and its object: %#", (difference) => {
    expect(isSafeStep(pair, { ...pair, ...difference })).toBe(false);
  });
});
