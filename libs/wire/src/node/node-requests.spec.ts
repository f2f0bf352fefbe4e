import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, quorate, wireId } from "@quorate/protocol";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import type { StateError } from "@quorate/state-machine";
import { failureOf, type Failure } from "./failures";
import { decodeLeaderNotice, encodeLeaderNotice } from "./leader-notice";
import {
  decodeLeaseRequest,
  decodeNodeResponse,
  decodeProposeRequest,
  decodeReadRequest,
  encodeLeaseRequest,
  encodeNodeResponse,
  encodeProposeRequest,
  encodeReadRequest,
  type NodeResponse,
  type RefusalReason,
} from "./node-requests";
import { decodeNodeStatus, encodeNodeStatus, type NodeStatus } from "./node-status";

const term = 4 as Term;
const leader = 0xfedc_ba98_7654_3210n as MemberId;

describe("proposals", () => {
  it("are decoded as they were encoded", () => {
    const request = {
      expectedTerm: term,
      batch: Uint8Array.of(1, 2),
      gateway: 2n ** 64n - 1n,
      sequence: 2 ** 40,
      answerAs: leader,
      leavesUnread: true,
    };
    const decoded = decodeProposeRequest(encodeProposeRequest(request));
    expect({ ...decoded, batch: [...decoded.batch] }).toEqual({ ...request, batch: [1, 2] });
  });
});

describe("lease queries", () => {
  it("are decoded as they were encoded", () => {
    const ID = wireId(-1n);
    const decoded = decodeLeaseRequest(
      encodeLeaseRequest({
        answerAs: leader,
        queries: [
          { kind: "keep-alive", bytes: etcdserverpb.LeaseKeepAliveRequest.encode({ ID }).finish() },
          {
            kind: "time-to-live",
            bytes: etcdserverpb.LeaseTimeToLiveRequest.encode({ ID, keys: true }).finish(),
          },
          {
            kind: "time-to-live",
            bytes: etcdserverpb.LeaseTimeToLiveRequest.encode({ ID: 5 }).finish(),
            caller: { user: "ann", revision: undefined, since: undefined },
          },
        ],
      }),
    );
    expect(decoded.answerAs).toBe(leader);
    expect(decoded.queries).toEqual([
      { kind: "keep-alive", id: -1n, isUnchecked: true },
      { kind: "time-to-live", id: -1n, keys: true, isUnchecked: true },
      { kind: "time-to-live", id: 5n, keys: false },
    ]);
  });
});

describe("reads", () => {
  it("are decoded as they were encoded", () => {
    const decoded = decodeReadRequest(
      encodeReadRequest({
        reads: [
          { kind: "range", bytes: Uint8Array.of(1) },
          { kind: "txn", bytes: new Uint8Array(0) },
        ],
        serializable: true,
        answerAs: leader,
      }),
    );
    expect(decoded).toMatchObject({ serializable: true, answerAs: leader });
    expect(decoded.reads.map(({ kind, bytes }) => [kind, ...bytes])).toEqual([["range", 1], ["txn"]]);
  });
});

describe("the responses of a node", () => {
  const [encode, decode] = [encodeNodeResponse, decodeNodeResponse];

  it("have the same bytes for proposals, reads and leases", () => {
    const { ProposeResponse, LeaseResponse } = quorate.internal.v1;
    const results = { results: [{ ok: Uint8Array.of(9) }] };
    const response = encode({ kind: "results", results: [{ ok: true, bytes: Uint8Array.of(9) }] });
    expect(ProposeResponse.encode({ applied: results }).finish()).toEqual(response);
    expect(LeaseResponse.encode({ results }).finish()).toEqual(response);
    const refusal = encode({ kind: "refused", refusal: { reason: "overloaded", term, leader } });
    for (const type of [ProposeResponse, LeaseResponse])
      expect(Number(type.decode(refusal).refused?.term)).toBe(term);
  });

  it("contain one result per request: a response (perhaps empty) or a failure", () => {
    const failure: Failure = { code: "internal", detail: "disk on fire" };
    const response: NodeResponse = {
      kind: "results",
      results: [
        { ok: true, bytes: Uint8Array.of(9) },
        { ok: true, bytes: new Uint8Array(0) },
        { ok: false, failure },
        { ok: false, failure: failureOf({ code: "key-not-found" }) },
      ],
    };
    const decoded = decode(encode(response));
    expect(decoded).toMatchObject({
      results: [{ ok: true }, { ok: true }, { failure }, { failure: { code: "key-not-found", detail: "" } }],
    });
    expect(
      decoded.kind === "results" && decoded.results.map((result) => (result.ok ? [...result.bytes] : 0)),
    ).toEqual([[9], [], 0, 0]);
  });

  it("may be empty", () => {
    expect(decode(encode({ kind: "results", results: [] }))).toEqual({ kind: "results", results: [] });
  });

  it.each<RefusalReason>([
    "not-leader",
    "wrong-term",
    "overloaded",
    "not-confirmed",
    "stopping",
    "malformed",
    "superseded",
  ])("may be a refusal: %s", (reason) => {
    for (const known of [leader, undefined]) {
      const response: NodeResponse = { kind: "refused", refusal: { reason, term, leader: known } };
      expect(decode(encode(response))).toEqual(response);
    }
  });

  it("are malformed without a result or refusal", () => {
    expect(() => decode(new Uint8Array(0))).toThrow("it has no outcome");
  });
});

describe("failures", () => {
  const errors: StateError[] = [
    { code: "compacted", requested: 1 as Revision, compacted: 2 as Revision },
    { code: "future-revision", requested: 3 as Revision, current: 2 as Revision },
    { code: "key-not-found" },
    { code: "lease-not-found" },
  ];

  it.each(errors)("keep the code $code", (error) => {
    const bytes = encodeNodeResponse({
      kind: "results",
      results: [{ ok: false, failure: failureOf(error) }],
    });
    expect(decodeNodeResponse(bytes)).toMatchObject({ results: [{ failure: { code: error.code } }] });
  });

  it("with an unknown code become internal ones", () => {
    const nameless: number = 99;
    const bytes = quorate.internal.v1.ReadResponse.encode({
      results: { results: [{ failure: { code: nameless, detail: "new" } }] },
    }).finish();
    expect(decodeNodeResponse(bytes)).toMatchObject({
      results: [{ failure: { code: "internal", detail: "unknown failure code 99: new" } }],
    });
  });
});

describe("the status of a node", () => {
  it("is decoded as it was encoded", () => {
    const status: NodeStatus = {
      clusterId: 2n ** 63n,
      memberId: leader,
      term,
      leader: undefined,
      lastIndex: 30 as LogIndex,
      commitIndex: 20 as LogIndex,
      appliedIndex: 10 as LogIndex,
      revision: (2 ** 45) as Revision,
      compactRevision: -1 as Revision,
      dbSizeBytes: 2 ** 42,
      storedBytes: 2 ** 41,
      quotaBytes: 2 ** 43,
      removedWithAlarm: [2n ** 64n - 1n],
      alarms: [
        { type: "no-space", memberId: 2n ** 64n - 1n },
        { type: "corrupt", memberId: 0n },
      ],
      unsafeOptions: ["--force-new-cluster"],
      effectHash: 0xffff_ffff,
      integrity: { stateScrubs: 1, logScrubs: 2, hashChecks: 3 },
      repairing: true,
      heldIndex: 11,
      voidedRequests: 4,
      members: [{ id: leader, name: "n1", peerUrls: ["nats://x"], clientUrls: [], role: "learner" }],
      version: "0.1.0",
      incarnation: 3,
      clusterVersion: 2,
      clusterVersionMax: 4,
    };
    expect(decodeNodeStatus(encodeNodeStatus(status))).toEqual(status);
    const notice = {
      sender: 5n as MemberId,
      term,
      leader,
      member: status.members[0],
      leaderLostAfterMs: 3000,
    };
    expect(decodeLeaderNotice(encodeLeaderNotice(notice))).toEqual(notice);
    expect(
      decodeLeaderNotice(encodeLeaderNotice({ ...notice, leader: undefined, member: undefined })),
    ).toEqual({
      ...notice,
      leader: undefined,
      member: undefined,
    });
  });
});
