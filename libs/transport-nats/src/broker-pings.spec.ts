import { VirtualTime } from "@quorate/base";
import { BrokerPings } from "./broker-pings";

function start(time: VirtualTime, shared = new BrokerPings({}, time)) {
  const broker = { responses: true, isConnected: true, pingedAt: [] as number[], stale: 0, bytes: 0 };
  const connection = {
    isConnected: () => broker.isConnected,
    ping: () => {
      broker.pingedAt.push(time.now());
      return broker.responses ? Promise.resolve() : new Promise<void>(() => undefined);
    },
    receivedBytes: () => broker.bytes,
    onStale: () => {
      broker.stale += 1;
      broker.isConnected = false;
    },
  };
  shared.add(connection);
  return { broker, pings: { stop: () => shared.remove(connection) } };
}

/** Lets the responses arrive. */
const responsesArrive = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

describe("BrokerPings", () => {
  it("pings over all connections at the same time, whenever they were opened", async () => {
    const time = new VirtualTime();
    const one = start(time);
    time.advance(200);
    const other = start(time);
    time.advance(800);
    await responsesArrive();
    one.pings.stop();
    time.advance(500);
    other.pings.stop();
    time.advance(5000);
    expect(one.broker.pingedAt).toEqual([500, 1000]);
    expect(other.broker.pingedAt).toEqual([500, 1000, 1500]);
  });

  it("lets connections to one broker take turns, and gives all up within 1.5 s of silence", async () => {
    const time = new VirtualTime();
    const shared = new BrokerPings({}, time);
    const all = Array.from({ length: 6 }, () => start(time, shared).broker);
    for (let beat = 0; beat < 6; beat += 1) {
      time.advance(500);
      expect(shared.haveResponses).toBe(true);
      await responsesArrive();
    }
    for (const { pingedAt } of all) expect(pingedAt).toEqual([pingedAt[0], pingedAt[0]! + 1500]);
    for (const broker of all) broker.responses = false;
    time.advance(1000);
    expect([shared.haveResponses, ...all.map(({ stale }) => stale)]).toEqual([false, 0, 0, 0, 0, 0, 0]);
    time.advance(500);
    expect([shared.haveResponses, ...all.map(({ stale }) => stale)]).toEqual([false, 1, 1, 1, 1, 1, 1]);
  });

  it("gives up one silent connection among others that work", async () => {
    const time = new VirtualTime();
    const shared = new BrokerPings({}, time);
    const all = Array.from({ length: 6 }, () => start(time, shared).broker);
    all[0]!.responses = false;
    for (let beat = 0; beat < 5; beat += 1) {
      time.advance(500);
      await responsesArrive();
    }
    expect(all.map(({ stale }) => stale)).toEqual([1, 0, 0, 0, 0, 0]);
  });

  it("keeps a connection for as long as a large message arrives on it", () => {
    const time = new VirtualTime();
    const { broker } = start(time);
    broker.responses = false;
    for (let beat = 0; beat < 20; beat += 1) {
      broker.bytes += 1000;
      time.advance(500);
    }
    expect(broker.stale).toBe(0);
    time.advance(1000);
    expect(broker.stale).toBe(1);
  });

  it("gives a connection up after two pings without a response", async () => {
    const time = new VirtualTime();
    const { broker, pings } = start(time);
    for (let beat = 0; beat < 10; beat += 1) {
      time.advance(500);
      await responsesArrive();
    }
    expect(broker.stale).toBe(0);
    broker.responses = false;
    time.advance(1000);
    expect(broker.stale).toBe(0);
    time.advance(500);
    expect(broker.stale).toBe(1);
    time.advance(5000);
    expect(broker.stale).toBe(1); // there is no connection
    broker.isConnected = true;
    time.advance(1000);
    expect(broker.stale).toBe(1); // the count begins again
    pings.stop();
  });
});
