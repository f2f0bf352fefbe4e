import type { BackupFacts, ClusterEvent, EventKind } from "@quorate/inspection";
import { backupLines } from "./backup-lines";

const MINUTE = 60_000;
const NOW = 600 * MINUTE;
const sound: BackupFacts = {
  target: "/backups",
  late: false,
  continuous: false,
  lagMs: 0,
  last: { id: "seven", revision: 7, createdAt: NOW - 5 * MINUTE, bytes: 1 },
};
const lines = (more: Partial<BackupFacts>) => backupLines({ backups: { ...sound, ...more } }, [], NOW);
const failures = (more: Partial<BackupFacts>): string[] =>
  lines(more).flatMap(({ text, isFailure }) => (isFailure === true ? text : []));

describe("the card for backups", () => {
  it("gives the age of the last backup, and says if no verification is known", () => {
    expect(lines({}).map(({ text }) => text)).toEqual([
      "The last backup is 5 minutes old, and has revision 7.",
      "Every write is backed up. Backups go to /backups.",
      "No verification is known.",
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

  const event = (kind: EventKind, minutesAgo: number, id = "backup/other"): ClusterEvent => ({
    id,
    kind,
    time: NOW - minutesAgo * MINUTE,
    level: "info",
    text: "it was made",
  });
  const ended = {
    last: { id: "seven", revision: 7, createdAt: NOW - 5 * MINUTE },
    lastVerification: { at: NOW - 4 * MINUTE, hasPassed: true },
  };
  const OF_AGENT = "The last backup is 5 minutes old, and has revision 7.";

  it.each([
    ["nothing", {}, [], "No backup is known."],
    ["an ended agent", { reportedBackups: ended }, [event("backup", 60)], OF_AGENT],
    [
      "an ended agent, and its own event",
      { reportedBackups: ended },
      [event("backup", 4, "backup/seven")],
      OF_AGENT,
    ],
    [
      "a later backup by hand",
      { reportedBackups: ended },
      [event("backup", 3), event("backup-failed", 2)],
      "The last backup is 3 minutes old: it was made.",
    ],
    [
      "a running agent, and a later backup by hand",
      { backups: sound },
      [event("backup", 3)],
      `${OF_AGENT} 3 minutes ago, it was made.`,
    ],
    [
      "a running agent with an empty target",
      { backups: { ...sound, last: undefined }, reportedBackups: ended },
      [],
      "The agent has no backup yet.",
    ],
  ])("names the last backup from %s", (_what, reports, events, text) => {
    expect(backupLines(reports, events, NOW)[0]).toEqual({ text });
  });

  it.each([
    [event("backup-verification-failed", 9), "The last verification passed 4 minutes ago."],
    [event("backup-verification-failed", 3), "The last verification failed 3 minutes ago, by hand."],
    [event("backup-verified", 3), "The last verification passed 3 minutes ago, by hand."],
  ])("takes the newer of an agent's verification and %j", (manual, text) => {
    expect(backupLines({ reportedBackups: ended }, [manual], NOW).at(-1)?.text).toBe(text);
  });
});
