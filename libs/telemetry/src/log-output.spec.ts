import { execFileSync } from "node:child_process";
import { constants, createReadStream, mkdtempSync, openSync, readFileSync, rmSync, closeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { droppedLogLines, LogOutput } from "./log-output";

const lineOf = (at: number): string => `${String(at).padEnd(1023)}\n`;

describe("LogOutput", () => {
  let directory: string;
  beforeEach(() => (directory = mkdtempSync(join(tmpdir(), "quorate-log-"))));
  afterEach(() => rmSync(directory, { recursive: true }));

  it("keeps 1 MiB for a full disk, and counts the other lines", () => {
    const output = new LogOutput("/dev/full", () => undefined);
    const before = droppedLogLines();
    for (let at = 0; at < 2000; at += 1) output.write(lineOf(at));
    output.flush();
    expect(droppedLogLines() - before).toBe(2000 - 1024);
  });

  it("doesn't wait for a pipe that nobody reads, and says how many lines it has lost once somebody does", async () => {
    const path = join(directory, "pipe");
    execFileSync("mkfifo", [path]);
    const idleReader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    const output: LogOutput = new LogOutput(path, (dropped) => output.write(`lost ${dropped}\n`));
    for (let at = 0; at < 2000; at += 1) output.write(lineOf(at));
    const lines: string[] = [];
    const reader = createReadStream(path);
    for await (const line of createInterface(reader))
      if (lines.push(line.trim()) && line.startsWith("lost")) break;
    // The reader waits in a read, and ends only after it.
    reader.destroy();
    output.write("\n");
    closeSync(idleReader);
    const kept = lines.length - 1;
    expect(kept).toBeGreaterThanOrEqual(1024);
    expect(lines).toEqual([...Array.from({ length: kept }, (_, at) => `${at}`), `lost ${2000 - kept}`]);
  });

  it("writes the last lines to a file when the process ends", () => {
    const path = join(directory, "log");
    const output = new LogOutput(path, () => undefined);
    output.write("why\n");
    output.flush();
    expect(readFileSync(path, "utf8")).toBe("why\n");
  });
});
