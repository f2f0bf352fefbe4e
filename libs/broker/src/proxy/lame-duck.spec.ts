import { VirtualTime } from "@quorate/base";
import { encodeBatchRequest, etcdserverpb } from "@quorate/protocol";
import { LameDuck, needsQuorum } from "./lame-duck";

const range = (serializable: boolean) =>
  Buffer.from(etcdserverpb.RangeRequest.encode({ key: Buffer.from("k"), serializable }).finish());

const batch = (...ranges: Buffer[]) =>
  Buffer.from(encodeBatchRequest(ranges.map((bytes) => ({ kind: "range", bytes }))));

it.each([
  ["quorate.c.kv.batch", batch(range(true), range(false)), true],
  ["quorate.c.kv.batch", batch(range(true)), false],
  ["quorate.c.kv.batch", batch(), false],
  ["quorate.c.kv.put", Buffer.from("{}"), true],
  ["quorate.c.lease.keepalive", Buffer.from(""), true],
  ["quorate.c.event.>", undefined, true],
  ["quorate.c.kv.range", range(false), true],
  ["quorate.c.kv.range", Buffer.from('{"key":"k"}'), true],
  ["quorate.c.kv.range", range(true), false],
  ["quorate.c.kv.range", Buffer.from('{"key":"k", "serializable": true}'), false],
  ["quorate.c.maintenance.status", Buffer.from("{}"), false],
  ["orders.kv.put", Buffer.from("{}"), false],
])("knows whether %s needs a quorum (%#)", (subject, payload, expected) => {
  expect(needsQuorum(subject, payload)).toBe(expected);
});

describe("a member that is cut off", () => {
  function start() {
    const time = new VirtualTime();
    const duck = new LameDuck(time);
    const come = (usesQuorum: boolean) => {
      const guest = { host: "app", usesQuorum, notify: jest.fn(() => true), close: jest.fn(() => left()) };
      const left = duck.add(guest);
      return guest;
    };
    const pass = (ms: number, isCutOff: boolean) => {
      for (let passed = 0; passed < ms; passed += 500) {
        duck.check(isCutOff);
        time.advance(500);
      }
    };
    return { duck, come, pass };
  }

  it("sends away those who use the quorum, and names the brokers that it has lost", () => {
    const { duck, come, pass } = start();
    const [writer, reader] = [come(true), come(false)];
    duck.updateBrokerUrls(["a:1", "b:1", "removed:1"]);
    duck.updateBrokerUrls(["a:1", "b:1"]);
    pass(61_000, false);
    duck.updateBrokerUrls(["a:1"]);
    pass(5000, false);
    expect(writer.notify).not.toHaveBeenCalled();

    pass(1000, true);

    expect(writer.notify.mock.calls).toEqual([[{ ldm: true, connect_urls: ["a:1", "b:1"] }]]);
    expect(writer.close).toHaveBeenCalled();
    expect([reader.notify.mock.calls, reader.close.mock.calls]).toEqual([[], []]);
    expect(["other", "app", "app"].map((host) => duck.refuses(host))).toEqual([false, true, false]);
  });

  it("lets a client stay for a while that comes during the outage", () => {
    const { come, pass } = start();
    pass(60_000, true);
    const late = come(true);

    pass(9000, true);
    expect(late.notify).not.toHaveBeenCalled();
    pass(2500, true);
    expect(late.close).toHaveBeenCalled();
  });
});
