import { randomBytes } from "node:crypto";
import { createReadStream, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import {
  FileTooLargeError,
  readSmallFile,
  readSmallFileAsync,
  readSmallLines,
  readSmallStream,
} from "./small-files";

describe.each([
  ["readSmallFile", (path: string, max?: number) => Promise.resolve().then(() => readSmallFile(path, max))],
  ["readSmallFileAsync", readSmallFileAsync],
  ["readSmallStream", (path: string, max = 2 ** 20) => readSmallStream(createReadStream(path), max)],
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

describe("readSmallLines", () => {
  const linesOf = (chunks: readonly string[]): Promise<unknown[]> =>
    Readable.from(readSmallLines(Readable.from(chunks.map((text) => Buffer.from(text))), 4))
      .map(String)
      .toArray();

  it("joins the parts of a line, and limits each line by itself", async () => {
    expect(await linesOf(["12", "34\n\n5678\n9"])).toEqual(["1234", "", "5678", "9"]);
  });

  it("refuses a longer line", async () => {
    await expect(linesOf(["123", "45\n"])).rejects.toThrow("a line has more than 4 bytes");
  });
});
