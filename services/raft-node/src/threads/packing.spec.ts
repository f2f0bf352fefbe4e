import * as fc from "fast-check";
import { RAFT_DEFAULTS, type Entry, type LogIndex, type Term } from "@quorate/raft";
import { around } from "@quorate/testing";
import type { LeaseId } from "@quorate/lease";
import { packEntries, unpackEntries, packLeases, unpackLeases } from "./packing";

const entries = fc
  .tuple(fc.integer({ min: 1, max: 1e6 }), fc.array(fc.uint8Array({ maxLength: 20 }), { maxLength: 10 }))
  .map(([first, data]) =>
    data.map((bytes, at): Entry => ({
      index: (first + at) as LogIndex,
      term: (1 + at) as Term,
      type: at % 2 === 0 ? "command" : "empty",
      chain: at * 7,
      data: bytes,
    })),
  );

describe("packed entries", () => {
  it("are equal after a structured clone", () => {
    fc.assert(
      fc.property(entries, (original) => {
        const packed = packEntries(original);
        const clone = structuredClone(packed, { transfer: [packed.data.buffer] });
        expect(unpackEntries(clone)).toEqual(original);
      }),
    );
  });

  it("are equal at every size that an entry may have", () => {
    const sizes = [0, 1, ...around(2 ** 16, RAFT_DEFAULTS.applyBytesMax), 0];
    const original = sizes.map((size, at): Entry => ({
      index: (at + 1) as LogIndex,
      term: 1 as Term,
      type: "command",
      chain: at,
      data: new Uint8Array(size).fill(at + 1),
    }));
    const unpacked = unpackEntries(packEntries(original));
    expect(unpacked.map(({ data }, at) => Buffer.compare(data, original[at]!.data))).toEqual(
      sizes.map(() => 0),
    );
    expect(unpacked.map(({ index, chain }) => [index, chain])).toEqual(sizes.map((_, at) => [at + 1, at]));
  });

  it("do not keep the buffers from which the entries were cut", () => {
    const receiveBuffer = new Uint8Array(1000);
    const entry: Entry = {
      index: 1 as LogIndex,
      term: 1 as Term,
      type: "command",
      chain: 0,
      data: receiveBuffer.subarray(10, 20),
    };
    expect(packEntries([entry]).data.buffer.byteLength).toBe(10);
  });
});

describe("packLeases", () => {
  it("keeps every field, with ids of all 64 bits", () => {
    const leases = [
      { id: 1n as LeaseId, ttlSeconds: 2, sequence: 3, remainingSeconds: 0 },
      { id: -(2n ** 63n) as LeaseId, ttlSeconds: 9e9, sequence: 2 ** 53 - 1, remainingSeconds: 5 },
    ];
    expect(unpackLeases(structuredClone(packLeases(leases)))).toEqual(leases);
  });
});
