import type { BackupFacts } from "@quorate/inspection";
import { backupLines } from "./backup-lines";

const MINUTE = 60_000;
const NOW = 600 * MINUTE;
const sound: BackupFacts = {
  target: "/backups",
  late: false,
  continuous: false,
  lagMs: 0,
  last: { revision: 7, createdAt: NOW - 5 * MINUTE, bytes: 1 },
};
const lines = (more: Partial<BackupFacts>) => backupLines({ ...sound, ...more }, NOW);
const failures = (more: Partial<BackupFacts>): string[] =>
  lines(more).flatMap(({ text, isFailure }) => (isFailure === true ? text : []));

describe("the card for backups", () => {
  it("gives the age of the last backup, and says if no verification is known", () => {
    expect(lines({}).map(({ text }) => text)).toEqual([
      "The last backup is 5 minutes old, and has revision 7. Every write is backed up. Backups go to /backups.",
      "No verification is known since the agent started.",
    ]);
    expect(failures({})).toEqual([]);
  });

  it.each([
    [NOW - 180 * MINUTE, true, "The last verification passed 3 hours ago."],
    [NOW - 10 * MINUTE, false, "The last verification failed 10 minutes ago."],
    // The agent's clock is ahead of the gateway's.
    [NOW + MINUTE, true, "The last verification passed 0 s ago."],
  ])("gives the age and the outcome of a verification at %d", (at, hasPassed, text) => {
    expect(lines({ lastVerification: { at, hasPassed } })).toContainEqual({ text, isFailure: !hasPassed });
  });

  it("says why backups are unconfirmed, and not that every write is backed up", () => {
    const facts = { unconfirmed: "no member answers", lastFailure: { reason: "no space" } };
    expect(failures(facts)).toEqual(["Backups are unconfirmed: no member answers."]);
    expect(JSON.stringify(lines(facts))).not.toMatch(/every write/i);
  });
});
