import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FileTooLargeError, readSmallFile, readSmallFileAsync } from "./small-files";

describe.each([
  ["readSmallFile", (path: string, max?: number) => Promise.resolve().then(() => readSmallFile(path, max))],
  ["readSmallFileAsync", readSmallFileAsync],
])("%s", (_name, read) => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-small-files-"));
  const path = join(directory, "file");
  afterAll(() => rmSync(directory, { recursive: true }));

  it.each([0, 1, 16_384, 50_000])("reads a file of %i bytes, if that is the limit", async (bytes) => {
    const content = randomBytes(bytes);
    writeFileSync(path, content);
    expect((await read(path, bytes)).equals(content)).toBe(true);
  });

  it("refuses one byte more", async () => {
    writeFileSync(path, "12345");
    await expect(read(path, 4)).rejects.toThrow("more than 4 bytes");
  });

  it("refuses a device that never ends", async () => {
    await expect(read("/dev/zero")).rejects.toBeInstanceOf(FileTooLargeError);
  });

  it("passes on the system's error", async () => {
    await expect(read(join(directory, "missing"))).rejects.toMatchObject({ code: "ENOENT" });
  });
});
