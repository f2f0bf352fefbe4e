import { spawnSync } from "node:child_process";
import { crc32 as nativeCrc32 } from "node:zlib";
import { utf8 } from "./bytes";
import { crc32, crc32c, joinCrc32c } from "./checksum";

describe("crc32", () => {
  it("has Node's results for short and long arrays", () => {
    const bytes = Uint8Array.from({ length: 100 }, (_none, at) => (at * 167) % 251);
    for (let cut = 0; cut <= bytes.length; cut += 1) {
      expect(crc32(bytes.subarray(cut), crc32(bytes.subarray(0, cut)))).toBe(nativeCrc32(bytes));
    }
  });

  // The optimized loop depends on a class that is garbage, so the next full collection discards its code.
  it.each([64, 65])("doesn't abort the process if its caller is deoptimized, with %i bytes", (length) => {
    const program = `
      const { crc32 } = require(${JSON.stringify(require.resolve("../dist/checksum.js"))});
      const arrays = (count) => Array.from({ length: count }, () => new Uint8Array(${length}));
      function loop(extra, list) {
        let sum = 0;
        for (let at = 0; at < list.length; at += 1) sum = crc32(list[at], extra === null ? sum : extra.x);
        return sum;
      }
      const many = arrays(1_500_000);
      (() => {
        const extra = new (class { x = 1 })();
        for (const each of [loop, crc32, require("node:zlib").crc32]) %PrepareFunctionForOptimization(each);
        loop(extra, arrays(50));
        loop(null, arrays(50));
        %OptimizeFunctionOnNextCall(loop);
        loop(extra, arrays(2));
      })();
      loop(null, many);`;
    const { status, stderr } = spawnSync(process.execPath, ["--allow-natives-syntax", "-e", program]);
    expect({ status, stderr: String(stderr).slice(0, 200) }).toEqual({ status: 0, stderr: "" });
  });
});

describe("crc32c", () => {
  // From RFC 3720, appendix B.4, and the CRC catalogue.
  it.each<[string, Uint8Array, number]>([
    ["nothing", new Uint8Array(0), 0],
    ["the digits", utf8("123456789"), 0xe3069283],
    ["32 zeros", new Uint8Array(32), 0x8a9136aa],
    ["32 ones", new Uint8Array(32).fill(0xff), 0x62a8ab43],
    ["32 ascending bytes", Uint8Array.from({ length: 32 }, (_none, at) => at), 0x46dd794e],
  ])("of %s matches the standard", (_what, bytes, expected) => {
    expect(crc32c(bytes)).toBe(expected);
  });

  it("doesn't depend on how the bytes are split", () => {
    const bytes = Uint8Array.from({ length: 100 }, (_none, at) => (at * 167) % 251);
    for (let cut = 0; cut <= bytes.length; cut += 1) {
      expect(crc32c(bytes.subarray(cut), crc32c(bytes.subarray(0, cut)))).toBe(crc32c(bytes));
    }
  });
});

describe("joinCrc32c", () => {
  const bytes = Uint8Array.from({ length: 70_000 }, (_none, at) => (at * 167) % 251);

  it.each([0, 1, 63, 4096, 69_999, 70_000])("gives the CRC of bytes that were cut at %i", (cut) => {
    const [first, second] = [bytes.subarray(0, cut), bytes.subarray(cut)];
    expect(joinCrc32c(crc32c(first), crc32c(second), second.length)).toBe(crc32c(bytes));
  });

  it("takes lengths beyond 32 bits", () => {
    const afterZeros = (crc: number, length: number): number => joinCrc32c(crc, 0, length);
    expect(afterZeros(7, 2 ** 33 + 5)).toBe([2 ** 31, 2 ** 31, 2 ** 31, 2 ** 31, 5].reduce(afterZeros, 7));
  });
});
