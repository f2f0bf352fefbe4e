import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileSystemAdvice, inspectFileSystem, freeSpaceAdvice, listDataDirectory } from "./file-system";

const MIB = 2 ** 20;

describe("inspectFileSystem", () => {
  it("examines the nearest directory that exists", () => {
    const found = inspectFileSystem(join(__dirname, "not", "there"));
    expect(found.path).toBe(__dirname);
    expect(found.freeBytes).toBeGreaterThan(0);
    expect(found.kind).toBe(inspectFileSystem(__dirname).kind);
  });

  it("recognises tmpfs on Linux", () => {
    if (process.platform === "linux") expect(inspectFileSystem("/dev/shm").kind).toBe("tmpfs");
  });
});

describe("namesIn", () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-names-"));
  afterAll(() => rmSync(directory, { recursive: true }));

  it("leaves out the directory lost+found only", () => {
    mkdirSync(join(directory, "lost+found"));
    expect(listDataDirectory(directory)).toEqual([]);
    writeFileSync(join(directory, "file"), "");
    expect(listDataDirectory(directory)).toEqual(["file"]);
    rmSync(join(directory, "lost+found"), { recursive: true });
    writeFileSync(join(directory, "lost+found"), "somebody's");
    expect(listDataDirectory(directory).toSorted()).toEqual(["file", "lost+found"]);
  });
});

describe("advice about file systems", () => {
  it.each(["tmpfs", "nfs", "overlay", "fuse"])("warns of %s", (kind) => {
    expect(fileSystemAdvice(kind)).toBeDefined();
  });

  it.each(["ext4", "xfs", "0x1234"])("accepts %s", (kind) => {
    expect(fileSystemAdvice(kind)).toBeUndefined();
  });
});

describe("advice about free space", () => {
  it("warns if less is free than the quota allows", () => {
    expect(freeSpaceAdvice({ freeBytes: 100 * MIB }, 100 * MIB, 0)).toBeUndefined();
    expect(freeSpaceAdvice({ freeBytes: 40 * MIB }, 100 * MIB, 60 * MIB)).toBeUndefined();
    expect(freeSpaceAdvice({ freeBytes: 99 * MIB }, 100 * MIB, 0)?.text).toContain(
      "is 100 MiB, and 99 MiB are free",
    );
  });

  it("warns if there is no quota", () => {
    expect(freeSpaceAdvice({ freeBytes: 2 ** 50 }, Infinity, 0)?.text).toContain("not limited");
  });
});
