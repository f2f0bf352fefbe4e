import { VirtualTime } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { ProgressNote } from "@quorate/witness";
import { VoterActivity } from "./voter-activity";

const VOTER = 1n as MemberId;

/** Watches one voter from the loss of the leader on. `noteAt` gives its note at a second, or throws. */
async function reportAfter(seconds: number, noteAt: (second: number) => Partial<ProgressNote> | undefined) {
  const time = new VirtualTime();
  let second = 0;
  const activity = new VoterActivity({
    clock: time,
    voters: () => [VOTER],
    readNotes: async () =>
      [noteAt(second) ?? []].flat().map((note) => ({ member: VOTER, ...note }) as ProgressNote),
  });
  for (; second < seconds; second += 1) {
    activity.tick();
    await new Promise(setImmediate);
    time.advance(1000);
  }
  const { mayRun, failure } = activity.report;
  return { waitSeconds: (mayRun.get(VOTER) ?? 0) / 1000, failure };
}

function unreadable(): never {
  throw new Error("no route");
}

describe("a voter that doesn't answer", () => {
  it.each<[string, number, Parameters<typeof reportAfter>[1], number]>([
    ["may run while it is too early to tell", 5, () => ({ writtenAt: 7 }), 32],
    ["may run until a read shows the same note after 35 s", 36, () => ({ writtenAt: 7 }), 2],
    ["has stopped after that read", 37, () => ({ writtenAt: 7 }), 0],
    ["may run while it writes every 30 s", 119, (second) => ({ writtenAt: Math.floor(second / 30) }), 8],
    ["may run although its clock goes backwards", 119, (second) => ({ writtenAt: -second }), 36],
    ["has stopped 35 s after its last note", 57, (second) => ({ writtenAt: Math.min(second, 20) }), 0],
    ["has stopped at once if its note says so", 1, () => ({ writtenAt: 7, isStopped: true }), 0],
    ["may run after a restart", 20, (second) => ({ writtenAt: second, isStopped: second < 10 }), 35],
    ["gets 35 s for its first note", 5, () => undefined, 32],
    ["is watched anew once the witness is back", 61, (second) => (second < 60 ? unreadable() : {}), 36],
  ])("%s", async (_, seconds, noteAt, waitSeconds) => {
    expect(await reportAfter(seconds, noteAt)).toEqual({ waitSeconds });
  });

  it("may run if the witness fails just when its next note is due", async () => {
    const report = await reportAfter(40, (second) => (second < 30 ? { writtenAt: 7 } : unreadable()));
    expect(report).toEqual({ waitSeconds: 25, failure: "no route" });
  });

  it("counts as stopped if the witness can't be read for 35 s, and the report says why", async () => {
    expect(await reportAfter(34, unreadable)).toEqual({ waitSeconds: 3, failure: "no route" });
    expect(await reportAfter(35, unreadable)).toEqual({ waitSeconds: 0, failure: "no route" });
  });
});
