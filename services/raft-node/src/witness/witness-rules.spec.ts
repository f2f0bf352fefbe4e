import { showsLiveVoter } from "./witness-rules";

describe("at 100 s, a progress note shows a live voter", () => {
  it.each([
    ["if it is fresh, and later than the loss of the leader", 95, 80, false, true],
    ["if the voter is idle, and so writes rarely", 70, 50, false, true],
    ["not if the voter has stopped", 95, 80, true, false],
    ["not if it is the last one before a crash", 95, 94, false, false],
    ["not if the voter has been silent for 35 s", 65, 50, false, false],
    ["not if the voter's clock is far ahead", 3600, 80, false, false],
  ])("%s", (_, writtenAt, leaderSeenAt, isStopped, isLive) => {
    expect(showsLiveVoter({ isStopped, writtenAt: writtenAt * 1000 }, leaderSeenAt * 1000, 100_000)).toBe(
      isLive,
    );
  });
});
