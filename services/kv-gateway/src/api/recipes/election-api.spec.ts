import { decodeUtf8, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { saturatingNumber, v3electionpb, wireId } from "@quorate/protocol";
import type { CallContext } from "../../call/api-method";
import type { StreamCall } from "../../call/stream-method";
import { grpcStatusOf } from "../../call/request-failure";
import { GENERATED_LEASE_ID } from "../../../testing/test-gateway";
import { RecipeHarness, type TestCall } from "../../../testing/recipe-harness";

const pb = v3electionpb;
type LeaderKey = v3electionpb.LeaderKey.$Properties;

/** The caller's side of an Observe stream. */
interface Observed {
  readonly call: StreamCall;
  /** `key=value@revision`, and how it ended. */
  readonly received: string[];
  reads: boolean;
}

class Bench extends RecipeHarness {
  campaign(lease: bigint, value = `v${lease}`): TestCall<v3electionpb.CampaignResponse> {
    const request = pb.CampaignRequest.encode({ name: utf8("e"), lease: wireId(lease), value: utf8(value) });
    return this.call(this.parts.gateway.election.campaign, request, pb.CampaignResponse);
  }

  proclaim(leader: LeaderKey | null, value: string): TestCall<v3electionpb.ProclaimResponse> {
    const request = pb.ProclaimRequest.encode({ leader, value: utf8(value) });
    return this.call(this.parts.gateway.election.proclaim, request, pb.ProclaimResponse);
  }

  resign(leader: LeaderKey | null): TestCall<v3electionpb.ResignResponse> {
    return this.call(
      this.parts.gateway.election.resign,
      pb.ResignRequest.encode({ leader }),
      pb.ResignResponse,
    );
  }

  leader(): TestCall<v3electionpb.LeaderResponse> {
    const request = pb.LeaderRequest.encode({ name: utf8("e") });
    return this.call(this.parts.gateway.election.leader, request, pb.LeaderResponse);
  }

  observe(
    context: Partial<CallContext> = {},
    request = pb.LeaderRequest.encode({ name: utf8("e") }),
  ): Observed {
    const observed = { received: [] as string[], reads: true, call: undefined as unknown as StreamCall };
    const send = (bytes: Uint8Array): boolean => {
      const { header, kv } = pb.LeaderResponse.decode(Uint8Array.from(bytes));
      const [key, value] = [kv?.key, kv?.value].map((part) => decodeUtf8(part ?? new Uint8Array(0)));
      observed.received.push(`${key}=${value}@${saturatingNumber(header?.revision ?? 0)}`);
      return observed.reads;
    };
    observed.call = this.parts.gateway.election.observe(
      { timeoutMs: Infinity, requireLeader: false, ...context },
      {
        send,
        sendShared: (responses) => responses.sendEach(send),
        pause: () => undefined,
        resume: () => undefined,
        end: (failure) => {
          const status = failure === undefined ? undefined : grpcStatusOf(failure);
          observed.received.push(`end ${status?.code} ${status?.message}`);
        },
      },
    );
    observed.call.receive(request.finish());
    return observed;
  }

  /** Returns the responses since the last call. */
  async received({ received }: Observed): Promise<string[]> {
    await this.advance();
    return received.splice(0);
  }
}

describe("ElectionApi", () => {
  let bench: Bench;
  /** The store's current revision. */
  const revision = (): number => bench.store.revision;

  beforeEach(async () => {
    bench = new Bench();
    for (const lease of [1n, 2n, 3n]) await bench.grant(lease);
  });

  async function elect(lease: bigint): Promise<LeaderKey> {
    const { leader } = await bench.awaitResponse(bench.campaign(lease));
    return leader!;
  }

  it("elects the first candidate, and the next one when it resigns", async () => {
    const first = await elect(1n);
    expect(first).toMatchObject({ name: Buffer.from("e"), key: Buffer.from("e/1") });
    expect(saturatingNumber(first.rev ?? 0)).toBe(revision());
    const second = bench.campaign(2n);
    await bench.advance(1000);
    expect(second.response).toBeUndefined();
    await bench.awaitResponse(bench.resign(first));
    expect(decodeUtf8(second.response!.leader!.key!)).toBe("e/2");
    // The revision of its key, as in etcd.
    expect(saturatingNumber(second.response!.header!.revision!)).toBe(3);
    const { kv } = await bench.awaitResponse(bench.leader());
    expect([kv!.key, kv!.value].map((part) => decodeUtf8(part!))).toEqual(["e/2", "v2"]);
  });

  it("overwrites the value of a lease that campaigns again", async () => {
    await elect(1n);
    await bench.awaitResponse(bench.campaign(1n, "other"));
    expect(await bench.keys()).toEqual(["e/1=other"]);
    const before = revision();
    await bench.awaitResponse(bench.campaign(1n, "other"));
    expect(revision()).toBe(before);
  });

  it("doesn't elect a candidate whose lease ended while it waited", async () => {
    await elect(1n);
    const second = bench.campaign(2n);
    await bench.advance();
    await bench.revoke(2n);
    expect(second.failure).toBe("2 election: not leader");
  });

  it("deletes the key of a candidate whose caller leaves", async () => {
    await elect(1n);
    const second = bench.campaign(2n);
    await bench.advance();
    second.abandon();
    await bench.advance();
    expect(await bench.keys()).toEqual(["e/1=v1"]);
  });

  it("lets only the leader proclaim", async () => {
    const leader = await elect(1n);
    await bench.awaitResponse(bench.proclaim(leader, "ready"));
    expect(await bench.keys()).toEqual(["e/1=ready"]);
    const stranger = bench.proclaim({ ...leader, rev: 1 }, "wrong");
    const unnamed = bench.proclaim(null, "wrong");
    const empty = bench.proclaim({}, "wrong");
    await bench.advance();
    expect([stranger, unnamed, empty].map(({ failure }) => failure)).toEqual([
      "2 election: not leader",
      '2 "leader" field must be provided',
      "2 etcdserver: key is not provided",
    ]);
    expect(await bench.keys()).toEqual(["e/1=ready"]);
  });

  it("grants a lease for a value that is proclaimed without one", async () => {
    const leader = await elect(1n);
    await bench.awaitResponse(bench.proclaim({ ...leader, lease: 0 }, "ready"));
    await bench.revoke(1n);
    expect(await bench.keys()).toEqual(["e/1=ready"]);
    await bench.revoke(GENERATED_LEASE_ID);
    expect(await bench.keys()).toEqual([]);
  });

  it("ignores a resignation of a candidate that doesn't lead", async () => {
    const leader = await elect(1n);
    await bench.awaitResponse(bench.resign({ ...leader, rev: 1 }));
    expect(await bench.keys()).toEqual(["e/1=v1"]);
    const unnamed = bench.resign(null);
    await bench.advance();
    expect(unnamed.failure).toBe('2 "leader" field must be provided');
  });

  it("reports that there is no leader", async () => {
    const asked = bench.leader();
    await bench.advance();
    expect(asked.failure).toBe("2 election: no leader");
  });

  describe("Observe", () => {
    it("sends the leader, its new values and the next leaders", async () => {
      const observed = bench.observe();
      expect(await bench.received(observed)).toEqual([]);
      const first = await elect(1n);
      expect(await bench.received(observed)).toEqual([`e/1=v1@${revision()}`]);
      await bench.awaitResponse(bench.proclaim(first, "ready"));
      expect(await bench.received(observed)).toEqual([`e/1=ready@${revision()}`]);
      bench.campaign(2n);
      expect(await bench.received(observed)).toEqual([]);
      await bench.awaitResponse(bench.resign(first));
      expect(await bench.received(observed)).toEqual([`e/2=v2@${revision()}`]);
      await bench.delete("e/2");
      expect(await bench.received(observed)).toEqual([]);
      await elect(3n);
      expect(await bench.received(observed)).toEqual([`e/3=v3@${revision()}`]);
      observed.call.cancel();
      await bench.advance();
      expect(bench.parts.gateway.watch.streamCount).toBe(0);
    });

    it("starts with the current leader", async () => {
      await elect(1n);
      expect(await bench.received(bench.observe())).toEqual([`e/1=v1@${revision()}`]);
    });

    it("misses nothing when the fan-out is replaced, and reads the leader again after a compaction", async () => {
      const first = await elect(1n);
      const observed = bench.observe();
      await bench.received(observed);
      bench.parts.network.crash("fanout1");
      bench.startFanout(2);
      await bench.awaitResponse(bench.proclaim(first, "ready"));
      await bench.advance(3000);
      expect(await bench.received(observed)).toEqual([`e/1=ready@${revision()}`]);
      bench.parts.network.crash("fanout2");
      await bench.awaitResponse(bench.resign(first));
      await elect(2n);
      bench.startFanout(3);
      bench.store.fanout!.hub.compacted(revision() as Revision);
      await bench.advance(5000);
      expect(await bench.received(observed)).toEqual([`e/2=v2@${revision()}`]);
    });

    it("pauses while its caller doesn't read", async () => {
      const first = await elect(1n);
      const observed = bench.observe();
      observed.reads = false;
      expect(await bench.received(observed)).toHaveLength(1);
      await bench.awaitResponse(bench.proclaim(first, "ready"));
      bench.campaign(2n);
      await bench.awaitResponse(bench.resign(first));
      await bench.advance(1000);
      const unread = await bench.received(observed);
      expect(unread.length).toBeLessThanOrEqual(1);
      observed.reads = true;
      observed.call.drained();
      expect([...unread, ...(await bench.received(observed))]).toEqual([
        "e/1=ready@3",
        `e/2=v2@${revision()}`,
      ]);
    });

    it("doesn't send the next leader while its caller doesn't read", async () => {
      const first = await elect(1n);
      const observed = bench.observe();
      observed.reads = false;
      expect(await bench.received(observed)).toHaveLength(1);
      bench.campaign(2n);
      await bench.awaitResponse(bench.resign(first));
      await bench.advance(1000);
      expect(await bench.received(observed)).toEqual([]);
      observed.call.drained();
      expect(await bench.received(observed)).toEqual([`e/2=v2@${revision()}`]);
    });

    it("ignores all requests but the first one", async () => {
      const observed = bench.observe({}, pb.LeaderRequest.encode({ name: utf8("e") }));
      observed.call.receive(pb.LeaderRequest.encode({ name: utf8("other") }).finish());
      observed.call.endOfRequests();
      await elect(1n);
      expect(await bench.received(observed)).toEqual([`e/1=v1@${revision()}`]);
    });

    it("ends at its deadline, with the gateway, and without a leader if it requires one", async () => {
      const late = bench.observe({ timeoutMs: 100 });
      await bench.advance(200);
      expect(late.received).toEqual(["end 4 context deadline exceeded"]);
      const open = bench.observe();
      await bench.advance();
      bench.parts.gateway.watch.close();
      expect(open.received).toEqual(["end 14 etcdserver: server stopped"]);
      bench.parts.nodes[0].follows(undefined, 6);
      await bench.advance();
      expect(bench.observe({ requireLeader: true }).received).toEqual(["end 14 etcdserver: no leader"]);
    });
  });
});
