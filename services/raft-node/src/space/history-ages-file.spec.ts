import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualTime } from "@quorate/base";
import { HistoryAgesFile } from "./history-ages-file";
import type { RevisionAge } from "./history-samples";

const AGES = [
  { revision: 5, ageMs: 9000 },
  { revision: 8, ageMs: 0 },
] as RevisionAge[];

describe("HistoryAgesFile", () => {
  let dataDir: string;
  const open = (now: number, directoryId = "d", clock = new VirtualTime()): HistoryAgesFile =>
    new HistoryAgesFile({ dataDir, directoryId }, { clock, wallClock: () => now });

  async function save(ages: RevisionAge[]): Promise<void> {
    await using file = open(100_000);
    file.keep(() => ages);
  }

  beforeEach(() => void (dataDir = mkdtempSync(join(tmpdir(), "history-ages-"))));
  afterEach(() => rmSync(dataDir, { recursive: true }));

  it("adds the time for which the member was stopped", async () => {
    await save(AGES);
    expect(open(101_000).read()).toEqual([
      { revision: 5, ageMs: 10_000 },
      { revision: 8, ageMs: 1000 },
    ]);
  });

  it("gives no ages to a restored member", async () => {
    await save(AGES);
    expect(open(101_000, "other").read()).toEqual([]);
  });

  it("leaves no file in other modes", async () => {
    await save([]);
    expect(readdirSync(dataDir)).toEqual([]);
  });

  it.each([
    "",
    "{}",
    '{"directoryId":"d","reached":[[8,1],[5,2]]}',
    '{"directoryId":"d","reached":[[8,"x"]]}',
  ])("ignores the damaged file %j", (text) => {
    writeFileSync(join(dataDir, "history-ages.json"), text);
    expect(open(0).read()).toEqual([]);
  });
});
