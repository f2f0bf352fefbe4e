import { decodeUtf8, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, saturatingNumber, v3lockpb, wireId } from "@quorate/protocol";
import type { CallContext } from "../../call/api-method";
import { RecipeHarness, type TestCall } from "../../../testing/recipe-harness";
import { refuse } from "../../../testing/scripted-node";

const { LockRequest, LockResponse, UnlockRequest, UnlockResponse } = v3lockpb;

class Bench extends RecipeHarness {
  lock(lease: bigint, context: Partial<CallContext> = {}): TestCall<v3lockpb.LockResponse> {
    const request = LockRequest.encode({ name: utf8("m"), lease: wireId(lease) });
    return this.call(this.parts.gateway.lock.lock, request, LockResponse, context);
  }

  unlock(key: string): TestCall<v3lockpb.UnlockResponse> {
    return this.call(
      this.parts.gateway.lock.unlock,
      UnlockRequest.encode({ key: utf8(key) }),
      UnlockResponse,
    );
  }
}

function keyOf({ response, failure }: TestCall<v3lockpb.LockResponse>): string | undefined {
  return response === undefined ? failure : decodeUtf8(response.key);
}

describe("LockApi", () => {
  let bench: Bench;

  beforeEach(async () => {
    bench = new Bench();
    for (const lease of [1n, 2n, 3n]) await bench.grant(lease);
  });

  it("gives a free lock at once, with a key that has the lease in hexadecimal", async () => {
    await bench.grant(0xabcn);
    const { key, header } = await bench.awaitResponse(bench.lock(0xabcn));
    expect(decodeUtf8(key)).toBe("m/abc");
    expect(saturatingNumber(header?.revision ?? 0)).toBe(bench.store.revision);
    expect(await bench.keys()).toEqual(["m/abc"]);
  });

  it("gives the lock again to the lease that holds it", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const { revision } = bench.store;
    await bench.awaitResponse(bench.lock(1n));
    expect(bench.store.revision).toBe(revision);
  });

  it("lets others wait in order", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    const third = bench.lock(3n);
    await bench.advance(5000);
    expect([keyOf(second), keyOf(third)]).toEqual([undefined, undefined]);
    await bench.awaitResponse(bench.unlock("m/1"));
    expect([keyOf(second), keyOf(third)]).toEqual(["m/2", undefined]);
    await bench.awaitResponse(bench.unlock("m/2"));
    expect(keyOf(third)).toBe("m/3");
  });

  it("sends no requests while it waits", async () => {
    await bench.awaitResponse(bench.lock(1n));
    bench.lock(2n);
    await bench.advance(100);
    const asked = bench.parts.nodes.map(({ reads, proposals }) => reads.length + proposals.length);
    await bench.advance(10_000);
    expect(bench.parts.nodes.map(({ reads, proposals }) => reads.length + proposals.length)).toEqual(asked);
  });

  it("reports an expired session as soon as a waiting key is deleted", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    await bench.revoke(2n);
    expect(keyOf(second)).toBe("2 mutex: session is expired");
  });

  it("doesn't give the lock to a lease that ended together with the owner's", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    bench.store.pauseDeliveries();
    await bench.revoke(1n);
    await bench.revoke(2n);
    expect(keyOf(second)).toBeUndefined();
    bench.store.resumeDeliveries();
    await bench.advance();
    expect(keyOf(second)).toBe("2 mutex: session is expired");
  });

  const deleteAtOnce = (key: string): void => {
    const bytes = etcdserverpb.DeleteRangeRequest.encode({ key: utf8(key) }).finish();
    bench.store.propose([{ kind: "delete-range", bytes }]);
  };

  it("misses no deletion between its write and its watch", async () => {
    await bench.awaitResponse(bench.lock(1n));
    for (const node of bench.parts.nodes) {
      node.propose = ({ commands }) => {
        const response = bench.store.propose(commands);
        deleteAtOnce("m/1");
        return response;
      };
    }
    const second = bench.lock(2n);
    await bench.advance(100);
    expect(keyOf(second)).toBe("m/2");
  });

  it("misses no deletion between its read and its watch", async () => {
    await bench.awaitResponse(bench.lock(1n));
    bench.lock(2n);
    await bench.advance();
    const third = bench.lock(3n);
    await bench.advance();
    for (const node of bench.parts.nodes) {
      node.read = ({ reads }) => {
        const response = bench.store.read(reads);
        if (reads.some(({ kind }) => kind === "txn")) deleteAtOnce("m/1");
        return response;
      };
    }
    deleteAtOnce("m/2");
    await bench.advance(100);
    expect(keyOf(third)).toBe("m/3");
  });

  it("reads once for a turn at the lock, after the key before its own was deleted", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const read = jest.spyOn(bench.store, "read");
    const txns = (): number => read.mock.calls.flat(2).filter(({ kind }) => kind === "txn").length;
    const second = bench.lock(2n);
    await bench.advance();
    expect(txns()).toBe(0);
    await bench.awaitResponse(bench.unlock("m/1"));
    expect([keyOf(second), txns()]).toEqual(["m/2", 1]);
  });

  it("deletes the key of a caller that leaves, and wakes the next one", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    const third = bench.lock(3n);
    await bench.advance();
    second.abandon();
    await bench.advance();
    expect(await bench.keys()).toEqual(["m/1", "m/3"]);
    await bench.awaitResponse(bench.unlock("m/1"));
    expect([keyOf(second), keyOf(third)]).toEqual([undefined, "m/3"]);
    expect(bench.parts.gateway.idle).toBe(true);
  });

  it("releases a lock whose caller left before the response", async () => {
    const asked = bench.lock(1n);
    asked.abandon();
    await bench.advance();
    expect(await bench.keys()).toEqual([]);
  });

  it("keeps a lock whose owner requests it again and leaves", async () => {
    await bench.awaitResponse(bench.lock(1n));
    bench.lock(1n).abandon();
    await bench.advance();
    expect(await bench.keys()).toEqual(["m/1"]);
  });

  it("deletes the key at the caller's deadline, and reports the deadline", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n, { timeoutMs: 500 });
    await bench.advance(490);
    expect(keyOf(second)).toBeUndefined();
    await bench.advance(50);
    expect(keyOf(second)).toBe("4 context deadline exceeded");
    expect(await bench.keys()).toEqual(["m/1"]);
  });

  it("deletes the key even if the cluster doesn't answer for a long time", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    const { propose } = bench.parts.nodes[0];
    bench.parts.nodes[0].propose = () => undefined;
    second.abandon();
    await bench.advance(20_000);
    expect(bench.parts.gateway.recipeCalls.idle).toBe(false);
    bench.parts.nodes[0].propose = propose;
    await bench.advance(8000);
    expect(await bench.keys()).toEqual(["m/1"]);
    expect(bench.parts.gateway.recipeCalls.idle).toBe(true);
  });

  it("continues to wait when the fan-out and the leader change", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    bench.parts.network.crash("fanout1");
    bench.startFanout(2); // it has no past events
    bench.parts.nodes[0].propose = () => refuse("not-leader", 6, bench.parts.nodes[1].options.member);
    for (const node of bench.parts.nodes) node.follows(bench.parts.nodes[1].options.member, 6);
    await bench.awaitResponse(bench.unlock("m/1"));
    await bench.advance(5000);
    expect(keyOf(second)).toBe("m/2");
  });

  it("reads the keys again after a compaction", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    bench.parts.network.crash("fanout1");
    await bench.awaitResponse(bench.unlock("m/1"));
    bench.lock(3n);
    await bench.advance();
    bench.startFanout(2);
    bench.store.fanout!.hub.compacted(bench.store.revision as Revision);
    await bench.advance(5000);
    expect(keyOf(second)).toBe("m/2");
  });

  it("grants a lease of a minute to a caller without one, and doesn't renew it", async () => {
    expect(keyOf(bench.lock(0n))).toBeUndefined();
    await bench.advance();
    expect(await bench.keys()).toEqual(["m/1ea5e"]);
    await bench.advance(60_000);
    expect(bench.parts.nodes.flatMap(({ leaseRequests: leaseAsks }) => leaseAsks)).toEqual([]);
  });

  it("forwards errors of the store without their code, as etcd does", async () => {
    const unknown = bench.lock(77n);
    const nothing = bench.unlock("");
    await bench.advance();
    expect(keyOf(unknown)).toBe("2 etcdserver: requested lease not found");
    expect(nothing.failure).toBe("2 etcdserver: key is not provided");
    await bench.awaitResponse(bench.unlock("no such key"));
  });

  it("refuses an invalid request, and one that requires a leader when there is none", () => {
    const bytes = { finish: () => utf8("\x0a\xff") };
    const malformed = bench.call(bench.parts.gateway.lock.lock, bytes, LockResponse);
    expect(malformed.failure).toMatch(/^13 grpc: error unmarshalling request/);
    bench.parts.nodes[0].follows(undefined, 6);
    bench.time.advance(10);
    expect(keyOf(bench.lock(1n, { requireLeader: true }))).toBe("14 etcdserver: no leader");
  });

  it("ends with the gateway, after its key was deleted", async () => {
    await bench.awaitResponse(bench.lock(1n));
    const second = bench.lock(2n);
    await bench.advance();
    bench.parts.gateway.recipeCalls.stop();
    await bench.advance();
    expect(keyOf(second)).toBe("14 etcdserver: server stopped");
    expect(keyOf(bench.lock(3n))).toBe("14 etcdserver: server stopped");
    expect(await bench.keys()).toEqual(["m/1"]);
  });
});
