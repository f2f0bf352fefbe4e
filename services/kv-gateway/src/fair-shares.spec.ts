import { randomInteger, randomPick, seededPrng, utf8, VirtualTime } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { testGateway } from "../testing/test-gateway";
import type { Gateway } from "./gateway";

const { CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest, TxnRequest } = etcdserverpb;
const from = (address: string, certifiedName?: string) =>
  ({
    timeoutMs: Infinity,
    requireLeader: false,
    client: { protocol: "grpc", address },
    certifiedName,
  }) as const;
const put = (key: string, bytes = 0) => ({ key: utf8(key), value: new Uint8Array(bytes) });
const putBytes = (key: string, bytes = 0) => PutRequest.encode(put(key, bytes)).finish();
const update = (key: string, bytes = 0) =>
  TxnRequest.encode({
    compare: [{ key: utf8(key), target: 2, modRevision: 0 }],
    success: [{ requestPut: put(key, bytes) }],
    failure: [{ requestRange: { key: utf8(key) } }],
  }).finish();

function start() {
  const time = new VirtualTime();
  const { gateway, nodes } = testGateway({ clock: time, scheduler: time });
  nodes[0].leads(5);
  time.advance(10);
  return { time, gateway };
}

describe("a gateway that is flooded", () => {
  const API_SERVER = from("10.0.0.1:1", "apiserver");

  it.each<[string, (gateway: Gateway, done: () => void) => unknown]>([
    ["a node's lease", ({ kv }, done) => kv.txn(update("/registry/leases/a"), API_SERVER, done)],
    [
      "a compaction",
      ({ kv }, done) => kv.compact(CompactionRequest.encode({ revision: 1 }).finish(), API_SERVER, done),
    ],
    [
      "a new lease",
      ({ lease }, done) => lease.grant(LeaseGrantRequest.encode({ TTL: 9 }).finish(), API_SERVER, done),
    ],
    [
      "an administrator's delete",
      ({ kv }, done) => {
        const all = DeleteRangeRequest.encode({
          key: utf8("/registry/"),
          rangeEnd: utf8("/registry0"),
        }).finish();
        kv.deleteRange(all, from("10.0.0.1:2", "root"), done);
      },
    ],
  ])("sends %s in the first batch", (_, send) => {
    const { time, gateway } = start();
    let responded = 0;
    let respondedBefore = Infinity;
    for (let at = 0; at < 300; at += 1)
      gateway.kv.txn(update(`/registry/events/${at}`, 100_000), API_SERVER, () => (responded += 1));
    send(gateway, () => (respondedBefore = responded));
    time.advance(1000);
    expect([responded, respondedBefore]).toEqual([300, 10]);
  });

  it("counts all hosts with one name in their certificate as one client", () => {
    const { time, gateway } = start();
    const responded: string[] = [];
    for (const name of ["flood", "other"]) {
      for (let at = 0; at < 100; at += 1) {
        const sender = from(name === "flood" ? `10.0.1.${at}:1` : "10.0.0.1:1", name);
        gateway.kv.put(putBytes("a", 100_000), sender, () => responded.push(name));
      }
    }
    time.advance(1000);
    expect(responded.slice(0, 100).filter((name) => name === "other")).toHaveLength(50);
  });

  it("keeps the order of any two writes of a connection that touch the same key", () => {
    const { time, gateway } = start();
    const prng = seededPrng(3);
    const anyKey = () =>
      Array.from({ length: randomInteger(prng, 1, 6) }, () => randomPick(prng, ["a", "/", "/", "0"])).join(
        "",
      );
    const responded: number[] = [];
    const touched = Array.from({ length: 900 }, (_, at): [string, string][] => {
      if (at % 15 === 0) time.advance(10);
      const [key, other] = [anyKey(), anyKey()];
      const done = () => responded.push(at);
      const kind = randomInteger(prng, 0, 40);
      if (kind === 0 && key !== other) {
        const success = [key, other].map((name) => ({ requestPut: put(name) }));
        gateway.kv.txn(TxnRequest.encode({ success }).finish(), API_SERVER, done);
        return [key, other].map((name) => [name, `${name}\0`]);
      }
      if (kind < 4) {
        const end =
          kind === 1 ? other : key.slice(0, -1) + String.fromCharCode(key.charCodeAt(key.length - 1) + 1);
        gateway.kv.deleteRange(
          DeleteRangeRequest.encode({ key: utf8(key), rangeEnd: utf8(end) }).finish(),
          API_SERVER,
          done,
        );
        return key < end ? [[key, end]] : [];
      }
      gateway.kv.put(putBytes(key, randomPick(prng, [0, 300_000])), API_SERVER, done);
      return [[key, `${key}\0`]];
    });
    time.advance(5000);
    const passed = responded.flatMap((at, place) =>
      responded
        .slice(place)
        .filter((later) => later < at)
        .map((earlier) => [at, earlier] as const),
    );
    const meet = (a: number, b: number) =>
      touched[a]!.some(([start, end]) =>
        touched[b]!.some(([other, otherEnd]) => start < otherEnd && other < end),
      );
    expect([responded.length, passed.length > 100]).toEqual([900, true]);
    expect(passed.filter(([a, b]) => meet(a, b))).toEqual([]);
  });
});
