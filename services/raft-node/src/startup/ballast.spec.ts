import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VirtualTime } from "@quorate/base";
import { createLogger } from "@quorate/telemetry";
import { Ballast, BALLAST_FILE, deleteBallast, trimBallastAtStart } from "./ballast";

const MIB = 1024 * 1024;
const BYTES = 3 * MIB;
const roots: string[] = [];
afterAll(() => {
  for (const root of roots) rmSync(root, { recursive: true });
});

/** A member's directory on a file system that always has `free` bytes left. */
function build(free: number) {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-ballast-"));
  roots.push(dataDir);
  const path = join(dataDir, BALLAST_FILE);
  const logger = createLogger({ service: "raft-node", name: "n1", level: "silent" });
  const disk = { free };
  const ballast = (ballastBytes = BYTES) =>
    new Ballast(
      { dataDir, ballastBytes },
      { clock: new VirtualTime(), logger, freeBytes: () => Promise.resolve(disk.free) },
    );
  const startsAgain = (ballastBytes = BYTES): void =>
    trimBallastAtStart({ dataDir, ballastBytes }, { logger, freeBytes: () => disk.free });
  const size = (): number | undefined => statSync(path, { throwIfNoEntry: false })?.size;
  return { dataDir, path, logger, disk, ballast, startsAgain, size };
}

describe("a ballast", () => {
  it("consists of bytes that can't be compressed, and is kept at the next start", async () => {
    const { ballast, startsAgain, size, path } = build(100 * MIB);
    await ballast().growIfPossible();
    expect(size()).toBe(BYTES);
    expect(new Set(readFileSync(path).subarray(0, 4096)).size).toBeGreaterThan(100);
    expect(statSync(path).mode & 0o777).toBe(0o600);

    startsAgain();

    expect(size()).toBe(BYTES);
  });

  it("is not written if it would take more than a quarter of the free space", async () => {
    const { ballast, disk, size } = build(4 * BYTES - 1);
    await ballast().growIfPossible();
    expect(size()).toBeUndefined();

    disk.free = 4 * BYTES;
    await ballast().growIfPossible();
    expect(size()).toBe(BYTES);
  });

  it("is deleted at a start with less free space than its size, and written again when there is room", async () => {
    const { ballast, startsAgain, disk, size } = build(100 * MIB);
    await ballast().growIfPossible();
    disk.free = BYTES - 1;
    startsAgain();
    expect(size()).toBeUndefined();
    await ballast().growIfPossible();
    expect(size()).toBeUndefined();

    disk.free = 100 * MIB;
    await ballast().growIfPossible();
    expect(size()).toBe(BYTES);
  });

  it("goes on where an earlier process was interrupted, and does not grow while the disk fills up", async () => {
    const { ballast, disk, path, size } = build(100 * MIB);
    writeFileSync(path, new Uint8Array(MIB));
    await using stopped = ballast();
    await stopped[Symbol.asyncDispose]();
    await stopped.growIfPossible();
    expect(size()).toBe(MIB);
    await ballast().growIfPossible();
    expect(size()).toBe(BYTES);

    disk.free = BYTES - 1;
    await ballast(50 * MIB).growIfPossible();
    expect(size()).toBe(BYTES);
  });

  it("shrinks to a smaller size, or disappears", async () => {
    const { ballast, startsAgain, size } = build(100 * MIB);
    await ballast().growIfPossible();
    startsAgain(MIB);
    expect(size()).toBe(MIB);
    startsAgain(0);
    expect(size()).toBeUndefined();
  });

  it("is deleted once by a member that could not start", async () => {
    const { ballast, dataDir, logger, size } = build(100 * MIB);
    await ballast().growIfPossible();
    deleteBallast(dataDir, logger);
    deleteBallast(dataDir, logger);
    expect(size()).toBeUndefined();
  });

  it("may fail without ending the process", async () => {
    const { dataDir, ballast } = build(100 * MIB);
    rmSync(dataDir, { recursive: true });
    await expect(ballast().growIfPossible()).resolves.toBeUndefined();
    roots.pop();
  });
});
