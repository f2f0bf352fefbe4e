import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkSyncLatency } from "./sync-latency";

describe("checkSyncLatency", () => {
  it("measures before the directory exists, and leaves no files", () => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-check-"));
    expect(checkSyncLatency(join(directory, "data"), 50).text).toMatch(
      /^\d+\.\d ms at the 99th percentile, .* of \d+ syncs/,
    );
    expect(readdirSync(directory)).toEqual([]);
    rmSync(directory, { recursive: true });
  });
});
