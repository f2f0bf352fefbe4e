import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { markStop, takeSilentMs } from "./stop-mark";

describe("the mark of an orderly stop", () => {
  let folder: string;
  const change = (fields: object): void => {
    const path = join(folder, "stopped.json");
    const mark = JSON.parse(readFileSync(path, "utf8")) as { readonly at: number };
    writeFileSync(path, JSON.stringify({ ...mark, ...fields }));
  };
  const sinceBootMs = (): number => Number(process.hrtime.bigint() / 1_000_000n);

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "stop-mark-"));
  });

  afterEach(() => rmSync(folder, { recursive: true }));

  it("tells once how long the member has been silent", async () => {
    await markStop(folder);
    change({ at: sinceBootMs() - 5000 });
    expect(takeSilentMs(folder)).toBeGreaterThanOrEqual(5000);
    expect(takeSilentMs(folder)).toBe(0);
    expect(readdirSync(folder)).toEqual([]);
  });

  it.each([
    ["another boot", { boot: "another", at: 0 }],
    ["the future", { at: Number.MAX_SAFE_INTEGER }],
    ["no time", { at: null, boot: undefined }],
  ])("tells nothing if it comes from %s", async (_what, fields) => {
    await markStop(folder);
    change(fields);
    expect(takeSilentMs(folder)).toBe(0);
  });

  it("is not needed", async () => {
    await markStop(join(folder, "gone"));
    expect(takeSilentMs(join(folder, "gone"))).toBe(0);
    writeFileSync(join(folder, "stopped.json"), "{");
    expect(takeSilentMs(folder)).toBe(0);
  });
});
