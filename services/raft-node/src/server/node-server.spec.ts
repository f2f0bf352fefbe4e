import { seededPrng, utf8, VirtualTime, type Payload } from "@quorate/base";
import { etcdserverpb, parseClusterName, withTraces } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import { NO_TRACER } from "@quorate/telemetry";
import { retainedBufferBytes, exhaustBufferPool } from "@quorate/testing";
import { ProcessExchange, requestPayload } from "@quorate/transport";
import { sampleMachine } from "../../../../libs/inspection/testing/sample-machine";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import {
  backlogHeaders,
  readBatchCost,
  decodeNodeResponse,
  decodeNodeStatus,
  NODE_QUERIES,
  NODE_STATUSES,
  encodeCommandBatch,
  encodeProposeRequest,
  encodeReadRequest,
  Subjects,
  type NodeResponse,
  type NodeStatus,
  type ProposeRequest,
} from "@quorate/wire";
import { waitHistograms } from "../meters/request-waits";
import { NodeServer } from "./node-server";
import { ExpiredLeases } from "../leases/expired-leases";
import type { RaftMessage } from "../messages/raft-messages";

const MEMBER = 1n as MemberId;
const PUT = encodeCommandBatch([
  { kind: "put", bytes: etcdserverpb.PutRequest.encode({ key: utf8("a") }).finish() },
]);
/** A command of kind 15, which no build knows. */
const UNKNOWN = Uint8Array.of(0x0a, 4, 0x7a, 2, 1, 2);

const STATUS = {
  ...{ clusterId: 5n, memberId: MEMBER, term: 4, leader: undefined, authVersion: 0 },
  ...{ members: [], alarms: [], unsafeOptions: [] },
} as unknown as NodeStatus;

function build(startedIn = 2, clusterVersion = 12, owesJump = false) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const exchange = new ProcessExchange(
    { isOwn: (subject) => subject.endsWith("status") },
    { scheduler: time },
  );
  const told: RaftMessage[] = [];
  const server = new NodeServer(
    { memberId: MEMBER, startTerm: startedIn as Term },
    {
      transport: network.connect("member", exchange),
      subjects,
      raft: { tell: (message) => told.push(message) },
      lessor: { handle: () => undefined },
      handleSiteRequest: () => Promise.reject(new Error("not used here")),
      handleWitnessRequest: () => Promise.reject(new Error("not used here")),
      tracer: NO_TRACER,
      status: () => STATUS,
      directPeers: () => [],
      clock: time,
      waits: waitHistograms(),
      machine: sampleMachine,
      metrics: () => "",
      expiredLeases: new ExpiredLeases(),
      clusterVersion: () => clusterVersion,
      isRevisionJumpPending: () => owesJump,
      responsePart: () => undefined,
      partsTransport: network.connect("parts"),
    },
  );
  server.open();
  server.openStatus();
  const gateway = network.connect("gateway");
  const propose = (
    batch: Uint8Array,
    sequence = 1,
    more: Partial<ProposeRequest> = {},
  ): NodeResponse | undefined => {
    let response: NodeResponse | undefined;
    const payload = encodeProposeRequest({ expectedTerm: 3 as Term, gateway: 7n, sequence, batch, ...more });
    gateway.request(subjects.node(MEMBER, "propose"), payload, { timeoutMs: 100 }, (result) => {
      if (result.kind === "answer") response = decodeNodeResponse(result.payload);
    });
    time.advance(200);
    return response;
  };
  let sequence = 1;
  /**
   * Has a batch applied after `ms`.
   *
   * @returns The limit for batches that the response names.
   */
  const limitAfter = (ms: number, from = 7n, client?: string): number | undefined => {
    let limit: number | undefined;
    const payload = encodeProposeRequest({
      expectedTerm: 3 as Term,
      gateway: from,
      sequence: ++sequence,
      batch: PUT,
    });
    const options = { timeoutMs: 1000, headers: client === undefined ? undefined : backlogHeaders(client) };
    gateway.request(subjects.node(MEMBER, "propose"), payload, options, (result) => {
      if (result.kind === "answer") limit = readBatchCost(result.headers);
    });
    time.advance(ms);
    const { requester } = told.pop() as Extract<RaftMessage, { kind: "propose" }>;
    requester.span!.committed();
    requester.span!.end(undefined);
    requester.respond(Uint8Array.of());
    time.advance(1);
    return limit;
  };
  const read = (kind: "range" | "auth"): void => {
    const payload = encodeReadRequest({ reads: [{ kind, bytes: Uint8Array.of() }], serializable: true });
    gateway.request(subjects.node(MEMBER, "read"), payload, { timeoutMs: 100 }, () => undefined);
    time.advance(200);
  };
  const askStatus = (question: Payload, shortWay?: ProcessExchange) => {
    const seen: { parcel?: NodeStatus | undefined; decoded?: NodeStatus } = {};
    const [transport, subject] = [network.connect("asker", shortWay), subjects.node(MEMBER, "status")];
    requestPayload(transport, subject, question, { timeoutMs: 100 }, (result) => {
      if (result.kind !== "answer") return;
      if (result.payload.length > 0) seen.decoded = decodeNodeStatus(result.payload);
      else seen.parcel = NODE_STATUSES.unpack(result);
    });
    time.advance(200);
    return seen;
  };
  return { told, propose, read, limitAfter, askStatus, exchange };
}

describe("NodeServer", () => {
  it("tells its status as an object only to a caller in its process that asks with one", () => {
    const { askStatus, exchange } = build();
    const question = NODE_QUERIES.pack({ kind: "status" });
    const status = { term: 4, authVersion: 0, statusResponse: { directPeers: [] } };
    expect(askStatus(question, exchange)).toMatchObject({ parcel: status });
    expect(askStatus(question)).toMatchObject({ decoded: status });
    expect(askStatus(Uint8Array.of(), exchange)).toMatchObject({ decoded: status });
  });

  it("passes a proposal to Raft unchanged", () => {
    const { told, propose } = build();
    propose(PUT);
    expect(told).toMatchObject([{ kind: "propose", expectedTerm: 3, data: PUT }]);
  });

  it("lets the gateway repeat a proposal until the cluster version has risen to 12", () => {
    const { told, propose } = build(2, 11);
    expect(propose(PUT)).toMatchObject({ kind: "refused", refusal: { reason: "configuration-pending" } });
    expect(told).toEqual([]);
  });

  it("serves only logins while a jump of the revision is owed", () => {
    const { told, propose, read } = build(2, 12, true);
    expect(propose(PUT)).toMatchObject({ kind: "refused", refusal: { reason: "configuration-pending" } });
    read("range");
    expect(told).toEqual([]);
    read("auth");
    expect(told).toMatchObject([{ kind: "read" }]);
  });

  it("gives Raft entries that keep little other memory alive", () => {
    const { told, propose } = build();
    for (let sequence = 1; sequence <= 50; sequence += 1) {
      exhaustBufferPool();
      propose(PUT, sequence);
    }
    const entries = told.flatMap((message) => (message.kind === "propose" ? [message.data] : []));
    expect(entries).toHaveLength(50);
    expect(retainedBufferBytes(entries)).toBeLessThanOrEqual(64 * 1024);
  });

  it("asks for smaller batches only while they take long", () => {
    const { limitAfter } = build();
    expect(limitAfter(10)).toBeUndefined();
    expect(Array.from({ length: 8 }, () => limitAfter(200)).at(-1)).toBeLessThan(512 * 1024);
    expect(Array.from({ length: 60 }, () => limitAfter(10)).at(-1)).toBeUndefined();
  });

  it("divides the limit among the gateways that one client floods", () => {
    const { limitAfter } = build();
    const limits = [limitAfter(5, 1n, "user a"), limitAfter(5, 2n, "user ü"), limitAfter(5, 3n, "user ü")];
    expect(limits).toEqual([undefined, undefined, 1024 * 1024]);
  });

  it("passes on a proposal once that the broker delivers twice", () => {
    const { told, propose } = build();
    propose(PUT);
    expect(propose(PUT)).toBeUndefined();
    expect(told).toHaveLength(1);
  });

  it("does not accept a refused proposal when it is delivered again", () => {
    const { told, propose } = build();
    propose(Uint8Array.of(...PUT, ...UNKNOWN));
    expect(propose(PUT)).toBeUndefined();
    expect(told).toEqual([]);
  });

  it('answers "restarted" to a proposal for a term before its start, because the outcome is unknown', () => {
    const { told, propose } = build(3);
    expect(propose(Uint8Array.of(...PUT, ...UNKNOWN))).toEqual({
      kind: "refused",
      refusal: { reason: "restarted", term: 4, leader: undefined },
    });
    expect(told).toEqual([]);
  });

  it("refuses a proposal that some member could not apply", () => {
    const { told, propose } = build();
    expect(propose(Uint8Array.of(...PUT, ...UNKNOWN))).toMatchObject({
      kind: "refused",
      refusal: { reason: "malformed" },
    });
    expect(told).toEqual([]);
  });
});

describe("a proposal with stamped commands", () => {
  const puts = (...keys: string[]): Uint8Array =>
    encodeCommandBatch(
      keys.map((key) => ({
        kind: "put",
        bytes: etcdserverpb.PutRequest.encode({ key: utf8(key) }).finish(),
      })),
    );
  const STAMP = { position: 0, count: 1, client: 1, sequence: 9, givenUp: 5, generation: 0, after: 0 };
  const entriesOf = (told: RaftMessage[]): string[] =>
    told.flatMap((message) => (message.kind === "propose" ? Buffer.from(message.data).toString("hex") : []));
  const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

  it("enters the log without those that were given up, and the others keep their traces", () => {
    const { propose, told } = build();
    const traceparent = `00-${"1".repeat(32)}-${"2".repeat(16)}-01`;
    propose(puts("new", "old", "old too", "of etcd's client"), 1, {
      stamps: [STAMP, { ...STAMP, position: 1, count: 2, sequence: 5, givenUp: 0 }],
      traces: [1, 3].map((position) => ({ position, traceparent })),
    });
    expect(entriesOf(told)).toEqual([
      hex(withTraces(puts("new", "of etcd's client"), [{ position: 1, traceparent }])),
    ]);
  });

  it("is left out with all parts of its message if it has passed an earlier part", () => {
    const { propose, told } = build();
    const part = (key: string, proposal: number, sequence: number, after: number): NodeResponse | undefined =>
      propose(puts(key), proposal, { stamps: [{ ...STAMP, sequence, after }] });
    expect(part("second", 2, 9, 1)).toEqual({ kind: "results", results: [] });
    part("third", 3, 9, 2);
    part("first", 1, 9, 0);
    expect(entriesOf(told)).toEqual([]);
    part("first", 4, 10, 0);
    part("second", 5, 10, 4);
    expect(entriesOf(told)).toEqual([hex(puts("first")), hex(puts("second"))]);
  });
});
