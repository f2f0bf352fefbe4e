import type { MemberId } from "@quorate/raft";
import type { SurveyReport } from "./heal-messages";
import { HealthTracker, type MemberObservation } from "./health-tracker";

const [WITNESS, WATCHED] = [1n, 2n] as MemberId[] as [MemberId, MemberId];
const REPORT: SurveyReport = {
  kind: "report",
  incarnation: 1,
  applied: 10,
  isServing: true,
  answering: [],
  isStuck: false,
  leaderPriority: 1,
  hasRun: {},
};
const WELL = { report: REPORT, isActive: true, isConsistent: true };
const QUIET = { report: undefined, isActive: false };

type Round = Partial<MemberObservation> & {
  readonly responding?: readonly MemberId[];
  readonly pauseMs?: number;
};

/** Returns the health after surveys that are a second apart. */
function after(...rounds: readonly Round[]) {
  const record = new HealthTracker(2000);
  let at = 0;
  for (const { responding = [], pauseMs = 1000, ...watched } of rounds) {
    at += pauseMs;
    const sightings = [
      { ...WELL, member: WITNESS, report: { ...REPORT, answering: responding } },
      { ...WELL, member: WATCHED, ...watched },
    ];
    record.recordSurvey({ observations: sightings, beganAt: at, endedAt: at, applied: 10 });
  }
  return record.healthOf(WATCHED);
}

describe("the health of a member", () => {
  it("counts silence from the first survey in which nobody heard it", () => {
    expect(after({}, QUIET, QUIET, QUIET)).toMatchObject({
      isHealthy: false,
      unresponsiveMs: 2000,
      stableMs: 0,
    });
  });

  it.each<readonly [string, Round]>([
    ["another member hears it", { ...QUIET, responding: [WATCHED] }],
    ["Raft hears it", { report: undefined }],
  ])("begins silence anew once %s", (_, round) => {
    expect(after(QUIET, round).unresponsiveMs).toBeUndefined();
    expect(after(QUIET, round, QUIET, QUIET).unresponsiveMs).toBe(1000);
  });

  it.each<readonly [string, Round]>([
    ["Raft doesn't hear it", { isActive: false, responding: [WATCHED] }],
    ["it stores no entries", { isStalled: true }],
    ["it says that it is stuck", { report: { ...REPORT, isStuck: true } }],
  ])("counts a member that answers surveys as silent while %s", (_, round) => {
    expect(after({}, round, round)).toMatchObject({ isHealthy: false, unresponsiveMs: 1000 });
  });

  it("doesn't count the time in which nobody asked", () => {
    expect(after(QUIET, { ...QUIET, pauseMs: 2001 }).unresponsiveMs).toBe(0);
    expect(after({}, { pauseMs: 2001 }).stableMs).toBe(0);
  });

  it.each<readonly [string, Round]>([
    ["restarts", { report: { ...REPORT, incarnation: 0 } }],
    ["lags", { report: { ...REPORT, applied: 9 } }],
    ["doesn't serve", { report: { ...REPORT, isServing: false } }],
    ["has another hash", { isConsistent: false }],
  ])("begins stability anew when it %s", (_, round) => {
    expect(after({}, {}, {}, {}).stableMs).toBe(3000);
    expect(after({}, round, {}, {}).stableMs).toBe(1000);
  });
});
