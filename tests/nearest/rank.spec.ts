import type { Change } from "./change";
import { rank, type Check, type Spec } from "./rank";
import { runInTime } from "./schedule";

const spec = (name: string, text = "", ...imports: string[]): Spec => ({
  path: `tests/${name}.spec.ts`,
  text,
  imports: new Set(imports),
});

const SPECS = [
  spec("e2e/doctor", "--audit-log"),
  spec("e2e/audit"),
  spec("e2e/queue", "", "tests/harness/flood.ts"),
  spec("e2e/manual", 'page("no-leader.md")'),
  spec("release/packages", "--audit-log"),
  spec("release/processors"),
];
const AUDIT = "services/kv-gateway/src/audit/record.ts";
const MUTANTS = [
  { name: "beside", file: "services/kv-gateway/src/audit/other.ts" },
  { name: "inside", file: AUDIT },
  { name: "far", file: "libs/raft/src/leader.ts" },
];

const checksOf = (files: string[], more: Partial<Change> = {}): Check[] =>
  rank({ files, hasOtherPackages: false, mutantLines: "", ...more }, SPECS, MUTANTS);
const short = (name: string): string => name.replace(/^tests\/|\.spec\.ts$/g, "");
const namesOf = (...change: Parameters<typeof checksOf>): string[] =>
  checksOf(...change).map(({ name }) => short(name));

describe("the checks nearest to a change", () => {
  it("begin with the mutants of changed files and the changed specs", () => {
    expect(namesOf([AUDIT, "tests/e2e/queue.spec.ts"])).toEqual([
      "inside",
      "e2e/queue",
      "e2e/audit",
      "e2e/doctor",
      "beside",
    ]);
  });

  it("include a changed mutant", () => {
    expect(namesOf([], { mutantLines: '+ name: "far",' })).toEqual(["far"]);
  });

  it.each([
    ["tests/harness/flood.ts", ["e2e/queue"]],
    ["docs/no-leader.md", ["e2e/manual"]],
    ["tests/e2e/deleted.spec.ts", []],
  ])("are only the specs that use %s", (file, expected) => {
    expect(namesOf([file])).toEqual(expected);
  });

  it.each([
    ["libs/storage-rocksdb/src/portable/makefile.ts", false, true],
    ["infra/release/archive.mjs", false, true],
    ["package-lock.json", true, true],
    ["package-lock.json", false, false],
    ["package.json", false, false],
    ["infra/systemd/quorate-member.service", false, false],
    ["infra/images/README.md", false, false],
    ["libs/storage-rocksdb/src/wal-check.ts", false, false],
  ])("of %s (other packages: %s) need emulators: %s", (file, hasOtherPackages, expected) => {
    expect(namesOf([file], { hasOtherPackages }).includes("release/processors")).toBe(expected);
  });

  it.each([
    [60, ["inside: 20", "release/processors: 50", "e2e/audit,e2e/doctor: 40", "inside,beside: 30"]],
    [12, ["inside: 4", "e2e/audit,e2e/doctor: 8"]],
    [-1, []],
  ])("share %i minutes, if each batch needs ten", async (minutes, expected) => {
    let leftMs = minutes * 60_000;
    const batches: string[] = [];
    await runInTime(
      checksOf([AUDIT, "infra/scripts/engine.mjs"]),
      () => leftMs,
      async (_kind, names, withinMs) => {
        batches.push(`${names.map(short).join()}: ${withinMs / 60_000}`);
        leftMs -= Math.min(withinMs, 10 * 60_000);
      },
    );
    expect(batches).toEqual(expected);
  });
});
