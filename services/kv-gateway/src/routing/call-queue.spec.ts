import { utf8 } from "@quorate/base";
import { RoutedCall } from "../call/routed-call";
import { CallQueue } from "./call-queue";

const KIB = 1024;
type Fields = {
  bytes?: number;
  address?: string;
  kind?: string;
  user?: string;
  deadline?: number;
  [other: string]: unknown;
};
const range = (key: string, end?: string) => ({
  key: utf8(key),
  rangeEnd: end === undefined ? end : utf8(end),
});
const txn = (...keys: string[]) => ({
  compare: [],
  success: keys.map((key) => ({ kind: "put", request: range(key) })),
  failure: [],
});

function build(options = {}) {
  const refused: string[] = [];
  const names = new Map<RoutedCall, string>();
  const queue = new CallQueue<RoutedCall>(
    { callsMax: 5000, bytesMax: 1 << 30, batchCallsMax: 1024, batchBytesMax: 1 << 20, ...options },
    (call, limit) => refused.push(`${names.get(call)}: ${limit}`),
  );
  /** Adds a write to the key `name`. */
  const push = (name: string, fields: Fields = {}) => {
    const { bytes = 10, address = "10.0.0.1:1", kind = "put", user, deadline = 1000, ...rest } = fields;
    const caller = user === undefined ? user : { user, revision: undefined, since: undefined };
    const call = new RoutedCall({
      kind: kind as "put",
      bytes: new Uint8Array(bytes),
      startedAt: 0,
      deadline,
      address,
      caller,
      done() {},
    });
    Object.assign(call, { isWrite: true, key: utf8(name), request: range(name) }, rest);
    names.set(call, name);
    queue.push(call);
    return call;
  };
  const flood = (count: number, fields: (at: number) => Fields = () => ({})) => {
    for (let at = 0; at < count; at += 1) push(`/registry/events/${at}`, fields(at));
  };
  /** Takes all calls one by one. */
  const order = () => Array.from({ length: queue.size }, () => names.get(queue.takeBatch(1)[0]!));
  return { queue, push, flood, order, refused, names };
}

describe("CallQueue", () => {
  it("keeps the order of arrival within a batch", () => {
    const { queue, push, names } = build();
    for (const name of ["a/1", "a/2", "a/3", "b/1"]) push(name);
    expect(queue.takeBatch(3).map((call) => names.get(call))).toEqual(["a/1", "a/2", "b/1"]);
  });

  it("ends a batch at the cost that the leader allows, but never before its first call", () => {
    const { queue, flood } = build();
    flood(5, () => ({ bytes: 100 * KIB }));
    expect([1, 250 * KIB, undefined].map((cost) => queue.takeBatch(undefined, cost).length)).toEqual([
      1, 2, 2,
    ]);
  });

  it.each([
    ["another connection", () => ({}), { address: "10.0.0.1:2" }],
    [
      "another host, beside many connections",
      (at: number) => ({ address: `10.0.0.1:${at}` }),
      { address: "10.0.0.2:1" },
    ],
    [
      "another user, beside many hosts",
      (at: number) => ({ user: "a", address: `10.0.0.${at}:1` }),
      { user: "b" },
    ],
    [
      "a light connection, beside many with bulk work",
      (at: number) => ({ address: `10.0.0.1:${at + 2}`, bytes: 20 * KIB }),
      {},
    ],
    ["a gRPC client, beside many NATS inboxes", (at: number) => ({ address: `_INBOX.${at}` }), {}],
    [
      "a service, beside many instances of another",
      (at: number) => ({ address: `_INBOX.${at}`, service: "a" }),
      { address: "_INBOX.b", service: "b" },
    ],
    [
      "a NATS client, beside one with a new name for each call",
      (at: number) => ({ address: "_INBOX.a", service: `${at}` }),
      { address: "_INBOX.b" },
    ],
    [
      "a gRPC client, beside many services",
      (at: number) => ({ address: `_INBOX.${at}`, service: `${at}` }),
      {},
    ],
  ])("gives at least every second turn to %s", (_, flooder, victim) => {
    const { push, flood, order } = build();
    flood(100, flooder);
    for (let at = 0; at < 50; at += 1) push("/registry/events/own", victim);
    expect(order().lastIndexOf("/registry/events/own")).toBeLessThanOrEqual(100);
  });

  it("lets other prefixes, compactions and new leases pass a flood on their connection", () => {
    const { push, flood, order } = build();
    flood(100);
    push("grant", { kind: "lease-grant", key: utf8(""), request: undefined, isIndependent: true });
    push("compaction", { kind: "compact", key: utf8(""), request: undefined, isIndependent: true });
    push("/registry/leases/a", { kind: "txn", request: txn("/registry/leases/a", "/registry/leases/b") });
    push("/registry/pods/", { kind: "delete-range", request: range("/registry/pods/", "/registry/pods0") });
    expect(order().slice(0, 7)).toEqual(
      expect.arrayContaining(["grant", "compaction", "/registry/leases/a", "/registry/pods/"]),
    );
  });

  it.each([
    ["a transaction over two prefixes", "/x/y/", { request: txn("/x/y/", "/registry/events/1") }],
    ["a delete of a shorter prefix", "/registry/", { request: range("/registry/", "/registry0") }],
    [
      "a delete that ends in another prefix",
      "/registry/a/",
      { request: range("/registry/a/", "/registry/z") },
    ],
    ["a delete without an end", "/a/b/", { request: range("/a/b/", "\0") }],
    ["a revocation", "revoke", { kind: "lease-revoke", key: utf8(""), request: undefined }],
  ])("keeps %s in its place on its connection, while other clients pass", (_, name, fields) => {
    const { push, flood, order } = build();
    flood(10);
    push(name, fields);
    push("/later/put/");
    push("other", { address: "10.0.0.2:1" });
    const served = order();
    expect(served.slice(-2)).toEqual([name, "/later/put/"]);
    expect(served.indexOf("other")).toBeLessThan(2);
  });

  it.each([
    ["a large answer", range("/a/b/c"), 500 * KIB, 0],
    ["a range that took long", range("/a/b/", "/a/b0"), 10, 30],
  ])(
    "expects the next call of a connection to cost as much as %s did",
    (_, request, responseBytes, workMs) => {
      const { queue, push, order } = build();
      const read = { kind: "slice", isWrite: false, request };
      const other = { ...read, request: range("other"), address: "10.0.0.2:1" };
      const calls = [push("/a/b/c", read), push("other", other)];
      const results = [responseBytes, 10].map(
        (bytes) => ({ ok: true, bytes: new Uint8Array(bytes) }) as const,
      );
      queue.costs.learn(queue.takeBatch(), results, workMs);
      push("/a/b/c", read);
      for (let at = 0; at < 100; at += 1) push("other", other);
      expect(order().indexOf("/a/b/c")).toBe(100);
      queue.costs.learn(calls, [results[1]!, results[1]!], 0);
      expect(queue.costs.estimate(calls[0]!)).toBe(queue.costs.estimate(calls[1]!));
    },
  );

  it("refuses the largest consumer when it is full, and not the newcomer", () => {
    const { push, flood, refused, queue } = build({ callsMax: 10 });
    flood(11);
    push("other", { address: "10.0.0.2:1" });
    expect(refused).toEqual([
      "/registry/events/10: waiting-requests",
      "/registry/events/9: waiting-requests",
    ]);
    expect(queue.size).toBe(10);
  });

  it.each([
    [false, []],
    [true, ["/registry/events/5: memory", "/registry/events/6: memory"]],
  ])(
    "holds little only while memory is short (%s), and always takes small calls and deletes",
    (isShort, expected) => {
      const { push, flood, refused } = build({ memory: { isUnderPressure: isShort, recordAllocation() {} } });
      flood(7, () => ({ bytes: 1024 * KIB }));
      push("small");
      for (let at = 0; at < 3000; at += 1) push("delete", { kind: "delete-range" });
      expect(refused).toEqual(expected);
    },
  );

  it("frees the room of calls that have expired or were abandoned", () => {
    const { queue, push, refused, names } = build({ bytesMax: 100 });
    for (const deadline of [1, 2, 30, 40]) push(`a/${deadline}`, { bytes: 25, deadline });
    push("left", { bytes: 0 }).abandon();
    queue.takeBatch(1);
    const { expired, next } = queue.takeExpired(10);
    expect([expired.map((call) => names.get(call)), next, queue.size]).toEqual([["a/2"], 30, 2]);
    push("b", { bytes: 50 });
    expect(refused).toEqual([]);
  });
});
