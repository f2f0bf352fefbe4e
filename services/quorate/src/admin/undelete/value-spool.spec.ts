import fs, { mkdtempDisposableSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { KeyValue } from "@quorate/client";
import { ValueSpool } from "./value-spool";

const GIVEN = ["1234", "[5]", "", '"ü"'].map(
  (text, at) =>
    new KeyValue({
      ...{ key: Buffer.from(`k${at}`), value: Buffer.from(text) },
      ...{ createRevision: 2 + at, modRevision: 12 + at, version: 3, lease: BigInt(at) },
    }),
);

describe("ValueSpool", () => {
  it("moves the values beyond its memory to a file without a name", () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), "spool-"));
    using spool = new ValueSpool({ memoryBytes: 4, directory: directory.path });
    const kept = GIVEN.map((one) => spool.store(one));
    expect(kept.map((one, at) => one === GIVEN[at])).toEqual([true, false, false, false]);
    expect(JSON.stringify(kept)).toBe(JSON.stringify(GIVEN));
    expect([kept[3]!.keyText, kept[3]!.text, kept[1]!.json()]).toEqual(["k3", '"ü"', [5]]);
    expect(kept[1]!.key.buffer.byteLength).toBe(2);
    expect(readdirSync(directory.path)).toEqual([]);
  });

  it("writes no value as it is, and equal values differently", () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), "spool-"));
    using spool = new ValueSpool({ memoryBytes: 0, directory: directory.path });
    const open = jest.spyOn(fs, "openSync");
    const secret = GIVEN[0]!;
    const kept = [spool.store(secret), spool.store(secret)];
    const stored = fs.readFileSync(`/dev/fd/${open.mock.results[0]!.value as number}`, "latin1");
    open.mockRestore();
    expect(stored).toHaveLength(8);
    expect(new Set([stored.slice(0, 4), stored.slice(4), secret.text]).size).toBe(3);
    expect(kept.map(({ text }) => text)).toEqual([secret.text, secret.text]);
  });

  it("keeps the values in memory if it can't write a file", () => {
    using spool = new ValueSpool({ memoryBytes: 0, directory: "/dev/null/none" });
    expect(GIVEN.map((one) => spool.store(one) === one)).toEqual([true, true, true, true]);
  });
});
