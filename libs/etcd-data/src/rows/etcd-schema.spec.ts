import { bytesToHex } from "@quorate/base";
import { CorruptDatabaseError } from "../file/errors";
import { hasSnapshotDigest } from "./etcd-schema";
import { decodeLeaseRow, encodeLeaseRow, leaseKey } from "./lease-row";
import { revisionKey, parseRevisionKey } from "./revision-key";

describe("revision keys", () => {
  it("equal those of etcd", () => {
    expect(bytesToHex(revisionKey({ main: 258, sub: 1, isTombstone: false }))).toBe(
      "0000000000000102" + "5f" + "0000000000000001",
    );
    expect(bytesToHex(revisionKey({ main: 2, sub: 0, isTombstone: true }))).toBe(
      "0000000000000002" + "5f" + "0000000000000000" + "74",
    );
  });

  it.each([
    { main: 1, sub: 0, isTombstone: false },
    { main: Number.MAX_SAFE_INTEGER, sub: 127, isTombstone: true },
  ])("are decoded as they were encoded: %o", (revision) => {
    expect(parseRevisionKey(revisionKey(revision))).toEqual(revision);
  });

  it("are distinguished from other keys", () => {
    expect(parseRevisionKey(new Uint8Array(16))).toBeUndefined();
    expect(parseRevisionKey(new Uint8Array(17))).toBeUndefined();
    expect(
      parseRevisionKey(revisionKey({ main: 1, sub: 2, isTombstone: false }).fill(255, 0, 8)),
    ).toBeUndefined();
  });
});

describe("leases", () => {
  it.each([
    { id: 1n, ttlSeconds: 60n, remainingSeconds: 0n },
    { id: -1n, ttlSeconds: 9_000_000_000n, remainingSeconds: 17n },
    { id: 0x7fff_ffff_ffff_ffffn, ttlSeconds: 1n, remainingSeconds: 0n },
  ])("are decoded as they were encoded: %o", (lease) => {
    expect(decodeLeaseRow(encodeLeaseRow(lease))).toEqual(lease);
  });

  it("are corrupt if they are truncated or have impossible fields", () => {
    expect(() => decodeLeaseRow(Uint8Array.of(8))).toThrow(CorruptDatabaseError);
    expect(() => decodeLeaseRow(Uint8Array.of(10, 1, 0))).toThrow(CorruptDatabaseError);
    expect(() => decodeLeaseRow(new Uint8Array(20).fill(0x88))).toThrow(CorruptDatabaseError);
    // The field `id` five hundred times.
    expect(() => decodeLeaseRow(new Uint8Array(1026).fill(8))).toThrow(CorruptDatabaseError);
  });

  it("have their ids as keys, including negative ones", () => {
    expect(bytesToHex(leaseKey(-2n))).toBe("fffffffffffffffe");
  });
});

describe("a snapshot's size", () => {
  it("tells if it ends with a digest", () => {
    expect(hasSnapshotDigest(20480 + 32)).toBe(true);
    expect(hasSnapshotDigest(20480)).toBe(false);
  });
});
