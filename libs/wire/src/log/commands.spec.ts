import { utf8 } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { boundaryValues } from "@quorate/testing";
import * as fc from "fast-check";
import { DecodeError, etcdserverpb, quorate } from "@quorate/protocol";
import { encodeAuthCommand } from "../etcd-api/auth";
import {
  decodeCommandBatch,
  decodeRawCommandBatch,
  canAllMembersApply,
  decodeRead,
  encodeCommandBatch,
  type RawCommand,
} from "./commands";
import { encodeLeaseGrantRequest } from "../etcd-api/etcd-requests";
import { encodeLeaseCheckpoint, encodeLeaseExpire } from "./lease-commands";

const key = utf8("k");

describe("command batches", () => {
  it("contain the clients' own bytes, in order", async () => {
    const kind = fc.constantFrom<RawCommand["kind"]>(
      "put",
      "delete-range",
      "txn",
      "compact",
      "lease-grant",
      "lease-revoke",
      "lease-expire",
      "lease-checkpoint",
      "alarm",
    );
    const command = fc.record({ kind, bytes: fc.uint8Array({ maxLength: 300 }) });
    await fc.assert(
      fc.property(fc.array(command), (commands) => {
        const decoded = decodeRawCommandBatch(encodeCommandBatch(commands));
        expect(decoded.map(({ kind }) => kind)).toEqual(commands.map(({ kind }) => kind));
        expect(decoded.map(({ bytes }) => [...bytes])).toEqual(commands.map(({ bytes }) => [...bytes]));
      }),
    );
  });

  // From each of these sizes on, a length takes one byte more: first the length of the command, then that of
  // the request in it.
  it.each(boundaryValues(2 ** 7 - 2, 2 ** 7, 2 ** 14 - 3, 2 ** 14, 2 ** 21 - 4, 2 ** 21))(
    "encode a request of %i bytes",
    (size) => {
      const commands: readonly RawCommand[] = [
        { kind: "put", bytes: new Uint8Array(size).fill(0xff) },
        { kind: "txn", bytes: Uint8Array.of(1, 2) },
      ];
      const payload = encodeCommandBatch(commands);
      expect(canAllMembersApply(payload, 1)).toBe(true);
      const decoded = decodeRawCommandBatch(payload);
      expect(decoded.map(({ kind }) => kind)).toEqual(["put", "txn"]);
      expect(decoded.map(({ bytes }, at) => Buffer.compare(bytes, commands[at]!.bytes))).toEqual([0, 0]);
    },
  );

  it("are decoded to the commands that a node applies", () => {
    const payload = encodeCommandBatch([
      { kind: "put", bytes: etcdserverpb.PutRequest.encode({ key, value: key }).finish() },
      { kind: "delete-range", bytes: etcdserverpb.DeleteRangeRequest.encode({ key }).finish() },
      { kind: "txn", bytes: etcdserverpb.TxnRequest.encode({ success: [{ requestPut: { key } }] }).finish() },
      { kind: "compact", bytes: etcdserverpb.CompactionRequest.encode({ revision: 3 }).finish() },
    ]);
    expect(decodeCommandBatch(payload)).toMatchObject([
      { kind: "put", request: { ignoreValue: false } },
      { kind: "delete-range", request: { rangeEnd: undefined } },
      { kind: "txn", request: { success: [{ kind: "put" }] } },
      { kind: "compact", request: { revision: 3, physical: false } },
    ]);
  });

  it("contain the leader's lease commands, with ids of all 64 bits", () => {
    const id = -0x7000_0000_0000_0001n as LeaseId;
    const expire = { id, sequence: 2 ** 50, term: 7 };
    const checkpoint = { term: 7, checkpoints: [{ id, sequence: 9, remainingSeconds: 9_000_000_000 }] };
    const grant = { id, ttlSeconds: 9_000_000_000 };
    const payload = encodeCommandBatch([
      { kind: "lease-grant", bytes: encodeLeaseGrantRequest(grant) },
      { kind: "lease-revoke", bytes: encodeLeaseGrantRequest({ id, ttlSeconds: 0 }).subarray(0, 0) },
      { kind: "lease-expire", bytes: encodeLeaseExpire(expire) },
      { kind: "lease-checkpoint", bytes: encodeLeaseCheckpoint(checkpoint) },
    ]);
    expect(decodeCommandBatch(payload)).toEqual([
      { kind: "lease-grant", request: grant },
      { kind: "lease-revoke", request: { id: 0n } },
      { kind: "lease-expire", request: expire },
      { kind: "lease-checkpoint", request: checkpoint },
    ]);
    const typed = quorate.internal.v1.CommandBatch.decode(payload);
    expect(typed.commands.map((command) => Object.keys(command))).toEqual([
      ["leaseGrant"],
      ["leaseRevoke"],
      ["leaseExpire"],
      ["leaseCheckpoint"],
    ]);
  });

  it.each([0, 1, 127, 128, 16_383, 16_384, 70_000])(
    "are encoded as protobufjs does, with values of %d bytes",
    (length) => {
      const put = { key, value: new Uint8Array(length) };
      const txn = { success: [{ requestPut: put }] };
      const raw = encodeCommandBatch([
        { kind: "put", bytes: etcdserverpb.PutRequest.encode(put).finish() },
        { kind: "txn", bytes: etcdserverpb.TxnRequest.encode(txn).finish() },
      ]);
      const typed = quorate.internal.v1.CommandBatch.encode({ commands: [{ put }, { txn }] }).finish();
      expect(Buffer.from(raw).equals(typed)).toBe(true);
    },
  );

  it("are refused if a command is malformed or of an unknown kind", () => {
    expect(() =>
      decodeCommandBatch(encodeCommandBatch([{ kind: "put", bytes: Uint8Array.of(0xff) }])),
    ).toThrow(DecodeError);
    expect(() => decodeCommandBatch(Uint8Array.of(0x0a, 0))).toThrow(
      "Cannot decode Command: its kind is not known",
    );
  });
});

describe("canAllMembersApply", () => {
  const put = { kind: "put", bytes: etcdserverpb.PutRequest.encode({ key }).finish() } as const;
  const grant = { kind: "lease-grant", bytes: new Uint8Array(300) } as const;
  const unknown = Uint8Array.of(0x0a, 4, 0x72, 2, 1, 2); // a command of kind 14

  it("is true for known kinds, whatever the requests contain", () => {
    expect(canAllMembersApply(encodeCommandBatch([put, grant, put]), 1)).toBe(true);
    expect(canAllMembersApply(encodeCommandBatch([]), 1)).toBe(true);
  });

  it("is false for a kind of a later cluster version, until the cluster has this version", () => {
    const batch = encodeCommandBatch([put, grant]);
    const since = { "lease-grant": 3 } as const;
    expect([2, 3, 4].map((version) => canAllMembersApply(batch, version, since))).toEqual([
      false,
      true,
      true,
    ]);
  });

  it("is false for an unknown kind at any position", () => {
    const batch = Uint8Array.of(...encodeCommandBatch([put]), ...unknown);
    expect(canAllMembersApply(batch, 9)).toBe(false);
    expect(() => decodeCommandBatch(batch)).toThrow(expect.objectContaining({ unknownKind: true }));
  });

  it("is true for a new key of tokens", () => {
    const request = { action: "set-token-key", tokenKey: "00", replaces: true } as const;
    const batch = encodeCommandBatch([put, { kind: "auth", bytes: encodeAuthCommand(request) }]);
    expect(canAllMembersApply(batch, 12)).toBe(true);
    expect(decodeCommandBatch(batch)[1]).toEqual({ kind: "auth", request });
  });

  it("is false for bytes that aren't a batch", () => {
    const batch = encodeCommandBatch([put, grant]);
    for (let length = 1; length < batch.length; length += 1) {
      const cut = batch.subarray(0, length);
      if (length !== encodeCommandBatch([put]).length) expect(canAllMembersApply(cut, 1)).toBe(false);
    }
    expect(canAllMembersApply(Uint8Array.of(0x0a, 0), 1)).toBe(false);
    expect(canAllMembersApply(Uint8Array.of(0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1), 1)).toBe(
      false,
    );
  });

  it("agrees with the decoder about random bytes: accepted batches have no unknown kinds", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 30 }), (bytes) => {
        if (!canAllMembersApply(bytes, 1)) return;
        try {
          decodeRawCommandBatch(bytes);
        } catch (error) {
          expect(error).toMatchObject({ unknownKind: false });
        }
      }),
    );
  });
});

describe("decodeRead", () => {
  it("reads ranges and transactions", () => {
    const range = etcdserverpb.RangeRequest.encode({ key }).finish();
    const txn = etcdserverpb.TxnRequest.encode({ success: [{ requestRange: { key } }] }).finish();
    expect(decodeRead({ kind: "range", bytes: range })).toMatchObject({
      kind: "range",
      request: { limit: 0 },
    });
    expect(decodeRead({ kind: "txn", bytes: txn })).toMatchObject({ kind: "txn", request: { failure: [] } });
  });
});
