import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { reasonNotToQuarantine, isQuarantining, quarantineData } from "./quarantine";

describe("setting a member's data aside", () => {
  let dataDir: string;

  beforeEach(() => {
    dataDir = mkdtempSync(join(tmpdir(), "set-aside-"));
    for (const name of ["raft", "state", "state.damaged-1"]) {
      mkdirSync(join(dataDir, name));
      writeFileSync(join(dataDir, name, "table"), Buffer.alloc(1000));
    }
  });

  afterEach(() => rmSync(dataDir, { recursive: true }));

  it("goes on after a crash, and keeps what was quarantined before", () => {
    mkdirSync(join(dataDir, "set-aside-9"));
    mkdirSync(join(dataDir, "setting-aside"));
    renameSync(join(dataDir, "raft"), join(dataDir, "setting-aside", "raft"));
    expect(isQuarantining(dataDir)).toBe(true);

    expect(readdirSync(quarantineData(dataDir))).toEqual(["raft", "state"]);
    expect(readdirSync(dataDir)).toEqual(["set-aside-10", "set-aside-9", "state.damaged-1"]);
  });

  it("leaves the note of where the backups are", () => {
    writeFileSync(join(dataDir, "sources.json"), "{}");
    quarantineData(dataDir);
    expect(readdirSync(dataDir)).toContain("sources.json");
  });

  it("needs room for a second copy of the corrupt part", () => {
    const given = (freeBytes: number) => ({ perHourMax: 2, now: Date.now(), freeBytes });
    expect(reasonNotToQuarantine(dataDir, "log", given(1999))).toContain("no room");
    expect(reasonNotToQuarantine(dataDir, "log", given(2000))).toBeUndefined();
    expect(reasonNotToQuarantine(dataDir, "state", given(1000))).toBeUndefined();
  });

  it("is done to a state only so often within an hour", () => {
    expect(reasonNotToQuarantine(dataDir, "state", { perHourMax: 1, now: Date.now() })).toContain(
      "--auto-heal-limit",
    );
    expect(
      reasonNotToQuarantine(dataDir, "state", { perHourMax: 1, now: Date.now() + 3_601_000 }),
    ).toBeUndefined();
  });

  it.each([-2, 2])("is not held up by a copied state whose note is %i hours from now", (hours) => {
    const now = Date.now();
    writeFileSync(join(dataDir, "state.damaged-1", `set-aside-at-${now + hours * 3_600_000}`), "");
    expect(reasonNotToQuarantine(dataDir, "state", { perHourMax: 1, now })).toBeUndefined();
  });
});
