import { jsonWithIds } from "@quorate/storage";
import * as fc from "fast-check";
import {
  handleBallotRequest,
  choiceToPropose,
  FRESH_ACCEPTOR,
  missingVoters,
  newestVoter,
  proposeSource,
  type BallotRequest,
  type TakeoverReport,
} from "./ballot";
import { decodeBallotRequest, encodeBallotRequest, REPORT, reportFields } from "./ballot-text";

function report(
  id: number,
  [term, index]: readonly [number, number],
  voters: readonly (readonly number[])[],
): TakeoverReport {
  return {
    memberId: BigInt(id),
    directoryId: `directory ${id}`,
    last: { term, index },
    voters: voters.map((ids) => ids.map(BigInt)),
    acceptor: FRESH_ACCEPTOR,
  };
}

describe("the source of a cluster that etcd has left", () => {
  const three = [[1, 2, 3]];

  it.each([
    ["the longer log", [report(1, [2, 9], three), report(2, [2, 10], three)], 2n],
    ["the later term, though its log is shorter", [report(1, [3, 8], three), report(2, [2, 10], three)], 1n],
    ["the lower id of equal logs", [report(2, [2, 9], three), report(1, [2, 9], three)], 1n],
    ["a voter, though a learner has a longer log", [report(1, [2, 9], three), report(4, [2, 10], three)], 1n],
  ])("is the member with %s", (_what, reports, expected) => {
    expect(newestVoter(reports)?.memberId).toBe(expected);
  });

  it.each([
    ["one of three", [report(1, [2, 9], three)], [2n, 3n]],
    ["two of three", [report(1, [2, 9], three), report(3, [2, 8], three)], []],
    ["two of four", [report(1, [2, 9], [[1, 2, 3, 4]]), report(2, [2, 8], three)], [3n, 4n]],
    // Member 4 was perhaps added: then three of four must answer, and two of three in any case.
    [
      "a majority of the new configuration only",
      [
        report(
          3,
          [2, 9],
          [
            [1, 2, 3],
            [3, 4],
          ],
        ),
        report(4, [2, 1], three),
      ],
      [1n, 2n],
    ],
    ["a learner, which does not count", [report(1, [2, 9], three), report(7, [2, 9], three)], [2n, 3n]],
  ])("needs the responses of a majority: %s", (_what, reports, missing) => {
    expect(missingVoters(reports)).toEqual(missing);
  });

  it("stays the one that a member has accepted, because it may be chosen already", () => {
    const choice = { source: 2n, directories: new Map([[2n, "directory 2"]]) };
    const accepted = { ballot: { round: 1, proposer: 2n }, choice };
    const one = report(1, [2, 9], three);
    const old = { ...report(3, [2, 1], three), acceptor: { ...FRESH_ACCEPTOR, accepted } };
    expect(choiceToPropose([one, old])).toBe(choice);
  });

  it("is one member that has every committed entry, whatever messages are lost", async () => {
    const sizes = fc.constantFrom(3, 4, 5);
    const scene = sizes.chain((size) =>
      fc.record({
        size: fc.constant(size),
        // An entry at index 10 is committed: the first members have it. Others end before it, or with an
        // entry of an older term.
        ends: fc.array(fc.record({ behind: fc.nat(5), isOlder: fc.boolean() }), {
          minLength: size,
          maxLength: size,
        }),
        attempts: fc.array(
          fc.record({
            proposer: fc.nat(size - 1),
            reached: fc.array(fc.array(fc.boolean(), { minLength: size, maxLength: size }), {
              minLength: 3,
              maxLength: 3,
            }),
          }),
          { minLength: 20, maxLength: 60 },
        ),
      }),
    );
    let choices = 0;
    await fc.assert(
      fc.property(scene, async ({ size, ends, attempts }) => {
        const majority = Math.floor(size / 2) + 1;
        const voters = [ends.map((_, at) => at + 1)];
        const members = ends.map(({ behind, isOlder }, at) =>
          at < majority
            ? report(at + 1, [5, 10 + behind], voters)
            : report(at + 1, isOlder ? [4, 10 + behind * 3] : [5, 9 - behind], voters),
        );
        const chosen = new Set<bigint>();
        for (const { proposer, reached } of attempts) {
          const hears = (phase: number, at: number): boolean => at === proposer || reached[phase]![at]!;
          let phase = 0;
          const ask = async (question: BallotRequest): Promise<readonly TakeoverReport[]> => {
            phase += 1;
            const agreeing: TakeoverReport[] = [];
            for (const [at, member] of members.entries()) {
              if (!hears(phase, at)) continue;
              const { acceptor, agrees } = handleBallotRequest(member.acceptor, question);
              members[at] = { ...member, acceptor };
              // The response may be lost, too.
              if (agrees && (at === proposer || reached[0]![at]!)) agreeing.push(members[at]);
            }
            return agreeing;
          };
          const reports = members.filter((_, at) => hears(0, at));
          const choice = await proposeSource(BigInt(proposer + 1), reports, ask);
          if (choice !== undefined) chosen.add(choice.source);
        }
        choices += chosen.size;
        expect(chosen.size).toBeLessThanOrEqual(1);
        for (const source of chosen) expect(source).toBeLessThanOrEqual(BigInt(majority));
      }),
      { numRuns: 500 },
    );
    expect(choices).toBeGreaterThan(100);
  });
});

describe("messages about the source", () => {
  const choice = { source: 2n, directories: new Map([[2n, "directory 2"]]) };
  const ballot = { round: 3, proposer: 0xffff_ffff_ffff_ffffn };

  it.each<BallotRequest>([
    { kind: "report" },
    { kind: "prepare", ballot },
    { kind: "accept", ballot, choice },
  ])("are read as they were written: $kind", (question) => {
    expect(decodeBallotRequest(encodeBallotRequest(1n, 7n, question), 7n)).toEqual(question);
  });

  it("of another cluster, or malformed ones, are ignored", () => {
    expect(decodeBallotRequest(encodeBallotRequest(1n, 7n, { kind: "report" }), 8n)).toBeUndefined();
    for (const text of ["", "{}", "[1]", '{"takeover":{"cluster":"7","kind":"prepare"}}'])
      expect(decodeBallotRequest(Buffer.from(text), 7n)).toBeUndefined();
  });

  it("hold the whole report", () => {
    const acceptor = { promised: ballot, accepted: { ballot, choice }, chosen: choice };
    const whole = { ...report(1, [2, 9], [[1, 2]]), acceptor };
    expect(REPORT.parse(JSON.parse(jsonWithIds(reportFields(whole))))).toEqual(whole);
  });

  it("have the fields that members of 0.4.0 read and write", () => {
    const question = {
      kind: "accept",
      ballot: { round: 2, proposer: 0xan },
      choice: { source: 0xbn, directories: new Map([[0xcn, "d"]]), cluster: "prod" },
    } as const;
    const choice = { cluster: "prod", source: "b", directories: { c: "d" } };
    const earlier = {
      asker: "1",
      hasBegun: true,
      takeover: { cluster: "1f", kind: "accept", ballot: { round: 2, proposer: "a" }, choice },
    };
    expect(JSON.parse(Buffer.from(encodeBallotRequest(1n, 0x1fn, question)).toString())).toEqual(earlier);
    expect(decodeBallotRequest(Buffer.from(JSON.stringify(earlier)), 0x1fn)).toEqual(question);
  });
});
