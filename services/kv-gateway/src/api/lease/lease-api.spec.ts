import { VirtualTime } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { decodeCommand, encodeLeaderNotice } from "@quorate/wire";
import type { CallOutcome } from "../../call/routed-call";
import { acceptAll, refuse, responseAt } from "../../../testing/scripted-node";
import { GENERATED_LEASE_ID, testGateway, type TestGateway } from "../../../testing/test-gateway";
import type { ApiMethod } from "../../call/api-method";
import type { StreamSink } from "../../call/stream-method";

const CONTEXT = { timeoutMs: Infinity, requireLeader: false };
const { LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest } = etcdserverpb;

describe("LeaseApi", () => {
  let time: VirtualTime;
  let parts: TestGateway;

  beforeEach(() => {
    time = new VirtualTime();
    parts = testGateway({ clock: time, scheduler: time });
    parts.nodes[0].leads(5);
    time.advance(10);
  });

  /** Makes a call and lets `waitMs` pass. */
  function call(method: ApiMethod, bytes: Uint8Array, waitMs = 10): CallOutcome | undefined {
    let seen: CallOutcome | undefined;
    method(bytes, CONTEXT, (outcome) => {
      seen = outcome.kind === "ok" ? { kind: "ok", bytes: new Uint8Array(outcome.bytes) } : outcome;
    });
    time.advance(waitMs);
    return seen;
  }

  function grantedInLog(request: etcdserverpb.LeaseGrantRequest.$Properties): unknown {
    call(parts.gateway.lease.grant, LeaseGrantRequest.encode(request).finish());
    return decodeCommand(parts.nodes[0].proposals.at(-1)!.commands[0]!);
  }

  it.each([
    ["renews at once if the leader's state allows it", [true], [true], "ok"],
    ["renews if only the newest state allows it", [false, true], [true, false], "ok"],
    ["refuses a renewal that neither allows", [false, false], [true, false], "failed"],
  ])("with users on, %s", (_, allows, serializable, kind) => {
    const asked: boolean[] = [];
    for (const node of parts.nodes) {
      node.read = (read) =>
        allows[asked.push(read.serializable) - 1]
          ? acceptAll(1)
          : { kind: "results", results: [{ ok: false, failure: { code: "permission-denied", detail: "" } }] };
    }
    let seen: string | undefined;
    const context = { ...CONTEXT, caller: { user: "a", revision: undefined, since: 1 } };
    parts.gateway.lease.keepAlive(
      LeaseKeepAliveRequest.encode({ ID: 1 }).finish(),
      context,
      (outcome) => (seen = outcome.kind),
    );
    time.advance(10);
    expect([asked, seen]).toEqual([serializable, kind]);
    expect(parts.nodes[0].leaseRequests).toHaveLength(kind === "ok" ? 1 : 0);
  });

  it("refuses grants while the leader says that it is full", () => {
    const grant = () => call(parts.gateway.lease.grant, LeaseGrantRequest.encode({ TTL: 9 }).finish());
    const { member: leader, term } = parts.gateway.tracker.leader!;
    const notice = {
      sender: leader,
      term,
      leader,
      member: undefined,
      isFullOfLeases: true,
      leaderLostAfterMs: 3000,
    };
    parts.network.connect("leader").publish(parts.subjects.leader, encodeLeaderNotice(notice));
    time.advance(10);
    expect(grant()).toMatchObject({ failure: { code: "too-many-leases", unknownOutcome: false } });
    time.advance(5000);
    expect(grant()).toMatchObject({ kind: "ok" });
  });

  it("chooses the id and raises the TTL to the minimum before it proposes a grant", () => {
    expect(grantedInLog({ TTL: 1 })).toEqual({
      kind: "lease-grant",
      request: { id: GENERATED_LEASE_ID, ttlSeconds: 2 },
    });
    expect(grantedInLog({ TTL: -9, ID: -4 })).toMatchObject({ request: { id: -4n, ttlSeconds: 2 } });
    expect(grantedInLog({ TTL: 70, ID: 4 })).toMatchObject({ request: { id: 4n, ttlSeconds: 70 } });
    expect(grantedInLog({ TTL: 9_000_000_000 })).toMatchObject({ request: { ttlSeconds: 9_000_000_000 } });
  });

  it("refuses a TTL above the maximum without a request", () => {
    const request = LeaseGrantRequest.encode({ TTL: 9_000_000_001 }).finish();
    const outcome = call(parts.gateway.lease.grant, request);
    expect(outcome).toMatchObject({ failure: { code: "lease-ttl-too-large", unknownOutcome: false } });
    expect(parts.nodes[0].proposals).toHaveLength(0);
  });

  it("doesn't repeat a grant that may have taken effect", () => {
    parts.nodes[0].propose = () => undefined;
    const outcome = call(parts.gateway.lease.grant, LeaseGrantRequest.encode({ TTL: 5 }).finish(), 8000);
    expect(outcome).toMatchObject({ failure: { code: "timeout", unknownOutcome: true } });
    expect(parts.nodes[0].proposals).toHaveLength(1);
  });

  it("repeats a renewal without a response, and sends it to the next leader after a refusal", () => {
    const [first, second] = parts.nodes;
    const keepAlive = LeaseKeepAliveRequest.encode({ ID: 7 }).finish();
    let asked = 0;
    first.lease = () => (++asked === 1 ? undefined : refuse("not-leader", 6, second.options.member));
    const outcome = call(parts.gateway.lease.keepAlive, keepAlive, 3000);
    expect(outcome).toMatchObject({ kind: "ok" });
    expect(first.leaseRequests).toHaveLength(2);
    expect(second.leaseRequests).toMatchObject([{ queries: [{ kind: "keep-alive", id: 7n }] }]);
  });

  it("gives the leader seconds to list the keys of a lease, and lets no renewal wait for that", () => {
    const { lease } = parts.gateway;
    parts.nodes[0].lease = ({ queries }) => (queries[0]!.kind === "keep-alive" ? acceptAll(1) : undefined);
    const withKeys = etcdserverpb.LeaseTimeToLiveRequest.encode({ ID: 7, keys: true }).finish();
    lease.timeToLive(withKeys, CONTEXT, () => undefined);
    expect(call(lease.keepAlive, LeaseKeepAliveRequest.encode({ ID: 7 }).finish())).toMatchObject({
      kind: "ok",
    });
    time.advance(3900);
    expect(parts.nodes[0].leaseRequests).toHaveLength(2);
  });

  it("sends many renewals in one message", () => {
    const outcomes: CallOutcome[] = [];
    for (let ID = 1; ID <= 20; ID += 1) {
      const request = LeaseKeepAliveRequest.encode({ ID }).finish();
      parts.gateway.lease.keepAlive(request, CONTEXT, (outcome) => void outcomes.push(outcome));
    }
    time.advance(10);
    expect(outcomes).toHaveLength(20);
    expect(parts.nodes[0].leaseRequests.map(({ queries }) => queries.length)).toEqual([20]);
  });

  it("reads no more renewals from a stream until its client has read the responses", () => {
    const sink = { send: () => false, pause: jest.fn(), resume: jest.fn() };
    const stream = parts.gateway.keepAliveStreams.open(CONTEXT, sink as unknown as StreamSink);
    for (const ID of [1, 2]) stream.receive(LeaseKeepAliveRequest.encode({ ID }).finish());
    time.advance(10);
    expect(sink.pause).toHaveBeenCalledTimes(1);
    expect(sink.resume).not.toHaveBeenCalled();
    stream.drained();
    expect(sink.resume).toHaveBeenCalledTimes(1);
  });

  it("lists the leases that one member knows, without a leader", () => {
    parts.nodes[0].read = ({ reads }) => acceptAll(reads.length);
    const outcome = call(parts.gateway.lease.leases, LeaseLeasesRequest.encode({}).finish());
    expect(outcome).toEqual({ kind: "ok", bytes: responseAt(2) });
    expect(parts.nodes[0].reads).toMatchObject([{ serializable: true, reads: [{ kind: "leases" }] }]);
  });

  it("lists the leases of the leader if it has no home member", () => {
    parts = testGateway({ clock: time, scheduler: time }, { homeMember: undefined });
    for (const node of parts.nodes) node.read = ({ reads }) => acceptAll(reads.length);
    parts.nodes[1].leads(5);
    time.advance(10);
    for (let calls = 0; calls < 3; calls += 1) call(parts.gateway.lease.leases, new Uint8Array());
    const lists = parts.nodes.map(
      (node) => node.reads.filter(({ reads }) => reads[0]?.kind === "leases").length,
    );
    expect(lists).toEqual([0, 3, 0]);
  });
});
