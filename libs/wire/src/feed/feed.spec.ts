import { binaryString, utf8 } from "@quorate/base";
import { NO_LEASE, type Event, type KeyValue, type LeaseId, type Revision } from "@quorate/mvcc";
import { DecodeError, mvccpb, quorate } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import {
  decodeFeedBatch,
  decodeFeedPosition,
  decodeHistoryRequest,
  decodeHistoryResponse,
  encodeFeedBatch,
  encodeFeedPosition,
  encodeHistoryCompacted,
  encodeHistoryEvents,
  encodeHistoryRequest,
  type EventWithPrevious,
} from "./feed";

const revision = (value: number): Revision => value as Revision;

function keyValue(key: string, modRevision: number, value: string, lease = NO_LEASE): KeyValue {
  return {
    key: utf8(key),
    value: utf8(value),
    createRevision: revision(2),
    modRevision: revision(modRevision),
    version: modRevision - 1,
    lease,
  };
}

function put(key: string, main: number, value: string, prev?: KeyValue): EventWithPrevious {
  const event: Event = {
    kind: "put",
    main: revision(main),
    sub: 0,
    kv: keyValue(key, main, value, 7n as LeaseId),
    supersededRevision: revision(prev?.modRevision ?? 0),
    historyBytes: 0,
  };
  return { event, prevKv: prev };
}

function deletion(key: string, main: number, prev: KeyValue): EventWithPrevious {
  const kv = { ...keyValue(key, main, ""), createRevision: revision(0), version: 0 };
  return {
    event: {
      kind: "delete",
      main: revision(main),
      sub: 0,
      kv,
      supersededRevision: prev.modRevision,
      historyBytes: 0,
    },
    prevKv: prev,
  };
}

const fed = [
  put("a", 300, "new"),
  put("b", 301, "x".repeat(70_000), keyValue("b", 299, "old")),
  deletion("b", 302, keyValue("b", 301, "y")),
];

describe("a feed batch", () => {
  const head = {
    prevRevision: revision(299),
    revision: revision(302),
    compactRevision: revision(-1),
    term: 4 as Term,
    authVersion: 2,
    bare: false,
  };
  const decoded = decodeFeedBatch(encodeFeedBatch(head, fed));

  it("is decoded with its revisions and with the keys that watchers are matched by", () => {
    expect(decoded).toMatchObject(head);
    expect(decoded.events.map(({ kind, main, key }) => [kind, main, key])).toEqual([
      ["put", 300, "a"],
      ["put", 301, "b"],
      ["delete", 302, "b"],
    ]);
  });

  it("contains etcd's events, each starting with the same event without its previous key-value", () => {
    for (const [at, { bytes, headBytes }] of decoded.events.entries()) {
      const { event, prevKv } = fed[at]!;
      const whole = mvccpb.Event.decode(bytes);
      const bare = mvccpb.Event.decode(bytes.subarray(0, headBytes));
      expect(whole.type).toBe(event.kind === "put" ? 0 : 1);
      expect(binaryString(whole.kv!.key!)).toBe(binaryString(event.kv.key));
      expect(Number(whole.kv!.modRevision)).toBe(event.main);
      expect(whole.prevKv == null).toBe(prevKv === undefined);
      if (prevKv !== undefined) expect(Number(whole.prevKv!.modRevision)).toBe(prevKv.modRevision);
      expect(bare.prevKv).toBeNull();
      expect(bare.kv).toEqual(whole.kv);
    }
  });
});

describe("messages between nodes and fan-outs", () => {
  it("are refused from a fan-out that takes whole revisions only", () => {
    const request = quorate.internal.v1.HistoryRequest.encode({ from: 3, bytesMax: 1000 }).finish();
    expect(() => decodeHistoryRequest(request)).toThrow(DecodeError);
  });

  it("are decoded as they were encoded", () => {
    const position = {
      clusterId: 0xffff_ffff_ffff_fff1n,
      memberId: 0x8000_0000_0000_0002n as MemberId,
      term: 9 as Term,
      leader: undefined,
      revision: revision(12),
      compactRevision: revision(-1),
      isAuthEnabled: true,
      atOwnSubject: true,
      authVersion: 3,
      leaderLostAfterMs: 3000,
    };
    expect(decodeFeedPosition(encodeFeedPosition(position))).toEqual(position);
    const request = {
      from: { main: revision(2 ** 40), sub: 2 ** 31 },
      bytesMax: 1000,
      withPrevious: false,
      withUsers: true,
      ranges: [undefined, utf8(""), utf8("b")].map((rangeEnd) => ({ key: utf8("a"), rangeEnd })),
    } as const;
    expect(decodeHistoryRequest(new Uint8Array(encodeHistoryRequest(request)))).toEqual(request);
    expect(decodeHistoryResponse(encodeHistoryCompacted(revision(9), revision(7)))).toEqual({
      kind: "compacted",
      revision: 9,
      compactRevision: 7,
    });
    const head = {
      revision: revision(310),
      compactRevision: revision(5),
      fromSub: 7,
      skipped: 9,
      authVersion: 2,
      next: { main: revision(303), sub: 9 },
      users: Uint8Array.of(1, 2),
    };
    expect(decodeHistoryResponse(encodeHistoryEvents(head, fed))).toMatchObject({
      kind: "events",
      ...head,
      events: [{ main: 300 }, { main: 301 }, { main: 302 }],
    });
  });
});
