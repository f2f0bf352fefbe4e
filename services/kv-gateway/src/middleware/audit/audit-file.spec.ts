import {
  appendFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  truncateSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualTime } from "@quorate/base";
import { AuditFile, BACKLOG_BYTES_MAX, type AuditFileOptions } from "./audit-file";

const onLinux = process.platform === "linux" ? it : it.skip;

describe("AuditFile", () => {
  let directory: string;
  let path: string;
  let time: VirtualTime;
  let logged: string[];
  let roomAgain: number;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), "quorate-audit-"));
    path = join(directory, "audit.log");
    time = new VirtualTime();
    logged = [];
    roomAgain = 0;
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  function open(options: Partial<AuditFileOptions> = {}): AuditFile {
    const log = (message: string): void => void logged.push(message);
    return new AuditFile(
      { path, fileBytesMax: 1000, filesMax: 3, ...options },
      time,
      { info: log, warn: log, error: log },
      () => (roomAgain += 1),
    );
  }

  const linesOf = (name = "audit.log"): string[] => readFileSync(join(directory, name), "utf8").split("\n");

  /** Lets writes come to their end. */
  async function until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise((resolve) => setImmediate(resolve));
  }

  /** Lets the file try again until the disk takes its lines. */
  const untilWritten = (file: AuditFile): Promise<void> =>
    until(() => {
      time.advance(1000);
      return !file.isBehind;
    });

  it("writes all lines in order, and goes on with the same file after a restart", async () => {
    const first = open();
    for (const line of ["a", "b", "é"]) first.append(line);
    expect(await first.close()).toBe(0);
    const second = open();
    second.append("c");
    await second.close();
    expect(linesOf()).toEqual(["a", "b", "é", "c", ""]);
  });

  it("begins a new line after one that a killed process has left unfinished", async () => {
    appendFileSync(path, 'whole\n{"time":"20');
    const file = open();
    file.append("next");
    await file.close();
    expect(linesOf()).toEqual(["whole", '{"time":"20', "next", ""]);
  });

  it("begins a new file before the current one gets too large, and keeps the newest ones", async () => {
    for (const [at, letter] of ["a", "b", "c", "d", "e"].entries()) {
      const file = open({ fileBytesMax: 1000 });
      file.append(letter.repeat(at === 3 ? 1200 : 600));
      await file.close();
    }
    expect(readdirSync(directory).sort()).toEqual(["audit.log", "audit.log.1", "audit.log.2"]);
    expect(["audit.log", "audit.log.1", "audit.log.2"].map((name) => linesOf(name)[0]![0])).toEqual([
      "e",
      "d",
      "c",
    ]);
  });

  it.each([
    ["deleted", () => rmSync(path)],
    ["renamed", () => renameSync(path, `${path}.old`)],
    ["truncated", () => truncateSync(path)],
  ])("warns and starts afresh after the file was %s", async (word, cleanUp) => {
    const file = open();
    file.append("a".repeat(600));
    await until(() => linesOf().length === 2);
    cleanUp();
    time.advance(1000);
    file.append("b");
    await file.close();
    expect(linesOf()).toEqual(["b", ""]);
    expect(logged).toEqual([expect.stringContaining(word)]);
  });

  it("doesn't take a truncated file for full", async () => {
    const file = open();
    file.append("a".repeat(600));
    await until(() => linesOf().length === 2);
    truncateSync(path);
    file.append("b".repeat(600));
    await file.close();
    expect(readdirSync(directory)).toEqual(["audit.log"]);
  });

  onLinux("keeps lines while the disk is full, and writes them when it takes them again", async () => {
    symlinkSync("/dev/full", path);
    const file = open();
    file.append("a");
    await until(() => file.isBehind);
    file.append("b");
    expect(logged).toEqual(["can't write the audit log: its entries wait in memory"]);
    const other = join(directory, "other");
    symlinkSync(join(directory, "real"), other);
    renameSync(other, path);
    await untilWritten(file);
    expect(await file.close()).toBe(0);
    expect(linesOf("real")).toEqual(["a", "b", ""]);
    expect(logged.at(-1)).toBe("the audit log is written again");
  });

  onLinux("refuses lines when too many wait, and tells when there is room again", async () => {
    symlinkSync("/dev/full", path);
    const file = open({ fileBytesMax: Infinity });
    const line = "x".repeat(1024 * 1024 - 1);
    const taken = Array.from({ length: 20 }, () => file.append(line)).filter((isTaken) => isTaken).length;
    expect(taken).toBe(BACKLOG_BYTES_MAX / 1024 / 1024);
    await until(() => file.isBehind && logged.length > 0);
    rmSync(path);
    await untilWritten(file);
    expect(roomAgain).toBe(1);
    expect(file.append("last")).toBe(true);
    await file.close();
    expect(linesOf().map((text) => text.length)).toEqual([...Array<number>(16).fill(line.length), 4, 0]);
  });

  onLinux("says how many lines it could not write before it was closed", async () => {
    symlinkSync("/dev/full", path);
    const file = open();
    file.append("a");
    file.append("b");
    await until(() => file.isBehind);
    file.append("c");
    expect(await file.close()).toBe(3);
  });
});
