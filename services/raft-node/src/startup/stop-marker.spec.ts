import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeStopMarker, takeDowntimeMs } from "./stop-marker";

describe("the mark of an orderly stop", () => {
  let directory: string;
  const change = (fields: object): void => {
    const path = join(directory, "stopped.json");
    const mark = JSON.parse(readFileSync(path, "utf8")) as { readonly at: number };
    writeFileSync(path, JSON.stringify({ ...mark, ...fields }));
  };
  const sinceBootMs = (): number => Number(process.hrtime.bigint() / 1_000_000n);

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "stop-mark-"));
  });

  afterEach(() => rmSync(directory, { recursive: true }));

  it("tells once how long the member has been silent", async () => {
    await writeStopMarker(directory);
    change({ at: sinceBootMs() - 5000 });
    expect(takeDowntimeMs(directory)).toBeGreaterThanOrEqual(5000);
    expect(takeDowntimeMs(directory)).toBe(0);
    expect(readdirSync(directory)).toEqual([]);
  });

  it.each([
    ["another boot", { boot: "another", at: 0 }],
    ["the future", { at: Number.MAX_SAFE_INTEGER }],
    ["no time", { at: null, boot: undefined }],
  ])("tells nothing if it comes from %s", async (_what, fields) => {
    await writeStopMarker(directory);
    change(fields);
    expect(takeDowntimeMs(directory)).toBe(0);
  });

  it("is not needed", async () => {
    await writeStopMarker(join(directory, "gone"));
    expect(takeDowntimeMs(join(directory, "gone"))).toBe(0);
    writeFileSync(join(directory, "stopped.json"), "{");
    expect(takeDowntimeMs(directory)).toBe(0);
  });
});
