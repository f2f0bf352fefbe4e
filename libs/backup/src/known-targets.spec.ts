import { fullBackupIdsToRemember, hasLostBackups, isSameTarget, type TargetAccess } from "./known-targets";
import { backupId, type BackupKind } from "./manifest";

const idAt = (second: number, revision = second, kind: BackupKind = "full"): string =>
  backupId(kind, second * 1000, revision, "00000000");

describe("a known target", () => {
  const known = fullBackupIdsToRemember([idAt(30), idAt(40, 40, "incremental"), idAt(10), idAt(20)]);

  it.each<[string, string[], boolean]>([
    ["nothing", [], true],
    ["only an incremental backup", [idAt(50, 50, "incremental")], true],
    ["only earlier backups, which it was not known to have", [idAt(5), idAt(25)], true],
    ["the oldest full backup", [idAt(10)], false],
    ["the newest full backup", [idAt(30)], false],
    ["a later full backup of a rolled back cluster", [idAt(31, 2)], false],
    ["a later full backup by a clock that was set back", [idAt(2, 31)], false],
  ])("that has %s", (_, ids, isLost) => {
    expect(hasLostBackups(known, ids)).toBe(isLost);
  });

  it("needs any full backup if none is known by its id", () => {
    expect([hasLostBackups([], []), hasLostBackups([], [idAt(1)])]).toEqual([true, false]);
  });

  it.each<[string, Partial<TargetAccess>, Partial<TargetAccess>, boolean]>([
    ["its agent in a new container", { agent: "m1" }, { agent: "m1", host: "other" }, true],
    ["an agent of another name", { agent: "m1" }, { agent: "m2" }, false],
    ["a command on its machine", { agent: "m1" }, {}, true],
    ["a command on another machine", { agent: "m1" }, { host: "other" }, false],
    ["an unnamed agent elsewhere", { agent: "backup-agent" }, { agent: "backup-agent", host: "b" }, false],
    [
      "its agent, if no host is known",
      { agent: "backup-agent", host: undefined },
      { agent: "backup-agent" },
      true,
    ],
    ["another path", {}, { target: "/other" }, false],
    ["anybody with its bucket", { target: "s3://b" }, { target: "s3://b", host: "other" }, true],
  ])("is or isn't that of %s", (_, seen, user, isSame) => {
    const place = { target: "/backups", host: "one" };
    expect(isSameTarget({ ...place, ...seen }, { ...place, ...user })).toBe(isSame);
  });
});
