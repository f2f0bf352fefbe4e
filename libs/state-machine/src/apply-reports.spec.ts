import { ApplyReports, OPERATOR_MEMBER_ID } from "./apply-reports";

const MEMBERS = [1n, 2n, 3n];

/**
 * "member:attempt:positions", in the order of the log. "?" at the end: the member may have applied the entry.
 */
function read(...log: readonly string[]): ApplyReports {
  const reports = new ApplyReports(MEMBERS);
  for (const line of log) {
    const [memberId = "", attempt, positions = ""] = line.split(":");
    const failing = positions === "" ? [] : positions.replace("?", "").split(",").map(Number);
    const mayHaveApplied = positions.endsWith("?");
    reports.add({ index: 7, memberId: BigInt(memberId), attempt: Number(attempt), failing, mayHaveApplied });
  }
  return reports;
}

describe("reports about an entry that can't be applied", () => {
  it.each<[string, readonly string[], readonly number[], number]>([
    ["void nothing while a member has not reported", ["1:1:0", "2:1:0"], [], 0],
    ["void a request once every member has reported", ["1:1:0", "2:1:0", "3:1:0"], [0], 1],
    ["void all requests that fail on any member", ["1:1:0", "2:1:2", "3:1:0,1"], [0, 1, 2], 1],
    ["don't count a member twice", ["1:1:0", "2:1:0", "1:2:0"], [], 0],
    ["don't count after the member has withdrawn them", ["1:1:0", "2:1:0", "1:2:", "3:1:0"], [], 0],
    ["count a member that failed again", ["1:1:0", "2:1:0", "1:2:", "3:1:0", "1:3:0"], [0], 1],
    ["are ignored if they are late", ["1:1:0", "2:1:0", "1:2:", "1:1:0", "3:1:0"], [], 0],
    ["are ignored if they are repeated", ["1:1:0", "2:1:0", "3:1:0", "1:1:0", "2:1:0", "3:1:0"], [0], 1],
    ["are ignored if they come from unknown members", ["1:1:0", "2:1:0", "4:1:0"], [], 0],
    [
      "are needed from all members again in each round",
      ["1:1:0", "2:1:0", "3:1:0", "1:2:1", "2:2:1"],
      [0],
      1,
    ],
    [
      "add the requests that the next round finds",
      ["1:1:0", "2:1:0", "3:1:0", "1:2:1", "2:2:1", "3:2:1"],
      [0, 1],
      2,
    ],
    ["wait for an operator if a member may have applied the entry", ["1:1:0?", "2:1:0", "3:1:0"], [], 0],
    [
      "leave that decision to the operator",
      ["1:1:1?", "2:1:0", "3:1:0", `${OPERATOR_MEMBER_ID}:1:`],
      [0, 1],
      1,
    ],
    ["let an operator decide about reported requests", ["1:1:0", `${OPERATOR_MEMBER_ID}:1:`], [0], 1],
    [
      "give an operator nothing to decide before the first report",
      [`${OPERATOR_MEMBER_ID}:1:`, "1:1:0"],
      [],
      0,
    ],
  ])("%s", (_what, log, voided, rounds) => {
    const reports = read(...log);
    expect([...reports.voided].sort()).toEqual(voided);
    expect(reports.rounds).toBe(rounds);
  });
});
