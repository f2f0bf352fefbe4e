import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as z from "zod";
import { StorageFormatError } from "./errors";
import { CorruptJsonError, readJsonFile, tryReadJsonFile, writeJsonFile } from "./json-file";
import { ID, TEXTS_BY_ID } from "./json-ids";

const KIND = { format: 1, schema: z.object({ id: ID, names: TEXTS_BY_ID.optional() }) };

let directory: string;
let path: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "json-file-"));
  path = join(directory, "file.json");
});
afterEach(() => rmSync(directory, { recursive: true }));

describe("a JSON file", () => {
  it("holds its format, and ids of 64 bits", () => {
    const content = { id: 2n ** 64n - 1n, names: new Map([[0x1fn, "a"]]) };
    writeJsonFile(path, KIND, content);
    expect(JSON.parse(readFileSync(path, "utf8"))).toEqual({
      format: 1,
      id: "f".repeat(16),
      names: { "1f": "a" },
    });
    expect(readJsonFile(path, KIND)).toEqual(content);
  });

  it("is only for its owner, also after a crash has left a readable half of it", () => {
    writeFileSync(`${path}.new`, "{", { mode: 0o644 });
    writeJsonFile(path, KIND, { id: 1n });
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  it("without a format has format 1", () => {
    writeFileSync(path, '{"id":"a"}');
    expect(readJsonFile(path, KIND)).toEqual({ id: 10n });
  });

  it("may be missing", () => expect(readJsonFile(path, KIND)).toBeUndefined());

  it.each([
    ["", CorruptJsonError, "JSON"],
    ["null", CorruptJsonError, "expected object"],
    ['{"id":"xyz"}', CorruptJsonError, "id: not an id"],
    ['{"format":"1","id":"a"}', CorruptJsonError, "format: not a number"],
    ['{"format":2,"other":1}', StorageFormatError, "has format 2, and this build reads 1"],
  ])("with the text %j is refused", (text, type, reason) => {
    writeFileSync(path, text);
    expect(() => readJsonFile(path, KIND)).toThrow(type);
    expect(() => readJsonFile(path, KIND)).toThrow(reason);
    expect(tryReadJsonFile(path, KIND)).toBeUndefined();
  });
});
