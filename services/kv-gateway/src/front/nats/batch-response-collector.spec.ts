import { utf8, VirtualTime } from "@quorate/base";
import {
  decodeBatchResponse,
  encodeBatchRequest,
  etcdserverpb,
  type BatchCallResult,
  type BatchCall,
} from "@quorate/protocol";
import { MESSAGE_BYTES_MAX } from "@quorate/transport";
import type { Result } from "@quorate/wire";
import { responseAt } from "../../../testing/scripted-node";
import { testGateway } from "../../../testing/test-gateway";
import { NO_LOGIN } from "../../../testing/test-methods";
import { natsMethods } from "./api-methods";
import { NatsApi } from "./nats-api";

const { PutRequest, PutResponse, RangeRequest, RangeResponse } = etcdserverpb;

const MIB = 1024 * 1024;
const BUDGET = 16 * MIB;
const VALUE = Buffer.alloc(MIB, "0123456789");
const PREVIOUS = PutResponse.encode({ prevKv: { value: VALUE } }).finish();
const FOUND = RangeResponse.encode({ kvs: [{ value: VALUE }], count: 1 }).finish();

const puts = (count: number): BatchCall[] =>
  Array.from({ length: count }, (_, at) => ({
    kind: "put",
    bytes: PutRequest.encode({ key: utf8(`${at}`), prevKv: true }).finish(),
  }));

/** Each put returns a value of 1 MiB, which the leader leaves unread. */
class Bench {
  readonly time = new VirtualTime();
  readonly parts = testGateway({ clock: this.time, scheduler: this.time }, { largeAnswerBytesMax: BUDGET });
  readonly leader = this.parts.nodes[0];
  readonly client = this.parts.network.connect("client");
  #ids = 0n;

  constructor() {
    const { gateway, transport, subjects } = this.parts;
    void new NatsApi(transport, {}, subjects, natsMethods(gateway, NO_LOGIN, 1000), () => undefined).start();
    this.leader.leads(5);
    this.leader.propose = ({ commands }) => ({
      kind: "results",
      results: commands.map(() => this.unread(PREVIOUS)),
    });
  }

  unread(rest: Uint8Array): Result {
    const large = (this.#ids += 1n);
    for (const node of this.parts.nodes) node.largeResponses.set(large, rest);
    return { ok: true, bytes: responseAt(Number(large)), large };
  }

  /** Sends the batches at once. */
  async ask(batches: readonly BatchCall[][]): Promise<BatchCallResult[][]> {
    for (let turn = 0; turn < 10; turn += 1) await this.step();
    const responses: BatchCallResult[][] = [];
    for (const calls of batches)
      this.client.request(
        this.parts.subjects.api("kv", "batch"),
        encodeBatchRequest(calls),
        { timeoutMs: 5000 },
        (result) => {
          responses.push(result.kind === "answer" ? decodeBatchResponse(new Uint8Array(result.payload)) : []);
        },
      );
    while (responses.length < batches.length) {
      await this.step();
    }
    return responses;
  }

  async step(): Promise<void> {
    await Promise.resolve();
    this.time.advance(1);
  }
}

function hasPrevious(response: BatchCallResult): boolean {
  return response.ok && VALUE.equals(PutResponse.decode(response.bytes).prevKv!.value!);
}

describe("batches of small calls with large responses", () => {
  it.each([
    { what: "many calls", batches: 3, calls: 12 },
    { what: "one call", batches: 40, calls: 1 },
  ])("of $what keep their memory until they are sent, so others wait unread", async ({ batches, calls }) => {
    const bench = new Bench();
    const { transport } = bench.parts;
    const stalled = jest.spyOn(transport, "publishPaced").mockReturnValue(true);
    const responses = bench.ask(Array.from({ length: batches }, () => puts(calls)));
    for (let turn = 0; turn < 200; turn += 1) await bench.step();
    // Besides the budget, there is memory for short responses, for writes, and for the first parts of those
    // that wait.
    expect(bench.leader.sentPartBytes).toBeLessThan(1.75 * BUDGET);
    const waiting = [...stalled.mock.calls];
    stalled.mockRestore();
    for (const given of waiting) transport.publishPaced!(...given);
    expect((await responses).flat().filter(hasPrevious)).toHaveLength(batches * calls);
    for (let turn = 0; turn < 10; turn += 1) await bench.step();
    expect(bench.parts.gateway.responseBudget.usedBytes).toBe(0);
  });

  it("are read only as the client fetches them, if the response is too large for one message", async () => {
    const bench = new Bench();
    const calls = MESSAGE_BYTES_MAX / MIB + 6;
    const { transport } = bench.parts;
    const publishStream = transport.publishStream!.bind(transport);
    let fetchedBefore: number | undefined;
    transport.publishStream = (...given) => {
      fetchedBefore = bench.leader.sentPartBytes;
      return publishStream(...given);
    };
    const [responses] = await bench.ask([puts(calls)]);
    expect(fetchedBefore).toBe(0);
    expect(responses!.filter(hasPrevious)).toHaveLength(calls);
    const revisions = responses!.map(
      (response) => response.ok && Number(PutResponse.decode(response.bytes).header!.revision),
    );
    expect(revisions).toEqual(Array.from({ length: calls }, (_, at) => at + 1));
  });

  it("are read at once if a physical compaction in their batch waits for that", async () => {
    const bench = new Bench();
    bench.leader.maintenance = () => undefined;
    const bytes = etcdserverpb.CompactionRequest.encode({ revision: 2, physical: true }).finish();
    await bench.ask([[...puts(1), { kind: "compact", bytes }]]);
    expect(bench.leader.sentPartBytes).toBeGreaterThan(MIB);
  });

  it.each(["measured", "read"])("fail only the call whose response is lost before it is %s", async (when) => {
    const bench = new Bench();
    let asked = 0;
    const { largeResponses } = bench.leader;
    const get = largeResponses.get.bind(largeResponses);
    largeResponses.get = (id) => (id === 2n && ++asked > (when === "read" ? 1 : 0) ? undefined : get(id));
    const [responses] = await bench.ask([puts(3)]);
    expect(responses).toMatchObject([{ ok: true }, { ok: false, unknownOutcome: true }, { ok: true }]);
  });

  it("ask the leader to leave answers unread while batches hold much memory, and no longer", async () => {
    const bench = new Bench();
    bench.leader.propose = ({ commands, leavesUnread }) => ({
      kind: "results",
      results: commands.map(() =>
        leavesUnread === true ? bench.unread(PREVIOUS) : { ok: true, bytes: PREVIOUS },
      ),
    });
    // Few such puts go into one proposal.
    const bytes = PutRequest.encode({ key: utf8("k"), ignoreValue: true, prevKv: true }).finish();
    const [responses] = await bench.ask([Array.from({ length: 60 }, () => ({ kind: "put", bytes }))]);
    expect(responses!.filter(hasPrevious)).toHaveLength(60);
    expect(bench.leader.proposals.at(-1)!.leavesUnread).toBe(true);
    await bench.ask([puts(2)]);
    expect(bench.leader.proposals.at(-1)!.leavesUnread).toBeUndefined();
  });

  it("leave the responses to ranges unread while batches hold much memory", async () => {
    const bench = new Bench();
    let inParts = 0;
    for (const node of bench.parts.nodes) {
      const other = node.read;
      node.read = (read) => {
        if (read.reads[0]!.kind !== "slice") return other(read);
        if (read.inParts === true) inParts += 1;
        const result = (): Result =>
          read.inParts === true ? bench.unread(FOUND) : { ok: true, bytes: FOUND };
        return { kind: "results", results: read.reads.map(result) };
      };
    }
    const bytes = RangeRequest.encode({ key: utf8("k") }).finish();
    const [responses] = await bench.ask([Array.from({ length: 10 }, () => ({ kind: "range", bytes }))]);
    const values = responses!.map(
      (response) => response.ok && VALUE.equals(RangeResponse.decode(response.bytes).kvs[0]!.value!),
    );
    expect(values).toEqual(Array(10).fill(true));
    expect(inParts).toBe(8);
  });
});
