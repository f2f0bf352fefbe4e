import {
  ParcelKind,
  seededPrng,
  systemClock,
  systemScheduler,
  decodeUtf8,
  utf8,
  VirtualTime,
} from "@quorate/base";
import { transportContract } from "../testing/transport.contract";
import { publishPayload, requestPayload } from "./send-payload";
import { retainPayload, type RequestResult, type Transport } from "./transport";
import { MemoryNetwork } from "../testing/memory-network";
import { ProcessExchange } from "./process-exchange";

transportContract("the in-memory network, all clients in one process", () => {
  const dependencies = { clock: systemClock, scheduler: systemScheduler, prng: seededPrng(7) };
  const network = new MemoryNetwork({ fragmentBytes: 1000 }, dependencies);
  const exchange = new ProcessExchange({ isOwn: () => false }, dependencies);
  return Promise.resolve({
    fragmentBytes: 1000,
    connect: (name) => Promise.resolve(network.connect(name, exchange)),
    stop: () => Promise.resolve(),
  });
});

describe("ProcessExchange", () => {
  /**
   * Two services in the same process and one elsewhere. Only this process answers subjects that start with
   * "own".
   */
  function start() {
    const time = new VirtualTime();
    const dependencies = { clock: time, scheduler: time, prng: seededPrng(1) };
    const network = new MemoryNetwork({ fragmentBytes: 1000 }, dependencies);
    const isOwn = (subject: string): boolean => subject.startsWith("own.");
    const exchange = new ProcessExchange({ isOwn }, dependencies);
    const node = network.connect("member", exchange);
    const gateway = network.connect("member", exchange);
    return { time, network, node, gateway, elsewhere: network.connect("elsewhere") };
  }

  type TestProcess = ReturnType<typeof start>;

  function respond(transport: Transport, subject: string): string[] {
    const heard: string[] = [];
    transport.subscribe(subject, ({ payload, reply, headers }) => {
      heard.push(decodeUtf8(payload));
      transport.publish(reply!, utf8(`answer to ${decodeUtf8(payload)}`), headers && { headers });
    });
    return heard;
  }

  function ask({ time }: TestProcess, transport: Transport, subject: string, payload: Uint8Array): string {
    const results: string[] = [];
    transport.request(subject, payload, { timeoutMs: 50 }, (result: RequestResult) =>
      results.push(result.kind === "answer" ? decodeUtf8(result.payload) : result.kind),
    );
    expect(results).toEqual([]);
    time.advance(100);
    expect(results).toHaveLength(1);
    return results[0]!;
  }

  it("connects services of the process without the broker", () => {
    const place = start();
    const { network, node, gateway } = place;
    respond(node, "own.x");
    respond(node, "shared.x");
    network.faults.setEverywhere({ lossChance: 1 });
    expect(ask(place, gateway, "own.x", utf8("1"))).toBe("answer to 1");
    expect(ask(place, gateway, "shared.x", utf8("2"))).toBe("no-answer");
    const large = "x".repeat(5000);
    expect(ask(place, gateway, "own.x", utf8(large))).toBe(`answer to ${large}`);
  });

  it.each([
    ["gateway", [{ count: 1 }, { count: 2 }], 0],
    ["elsewhere", ["1", "2"], 2],
  ] as const)(
    "encodes the parcels to and from the %s only if they leave the process",
    (sender, expected, encodings) => {
      const place = start();
      const encode = jest.fn(({ count }: { count: number }) => utf8(`${count}`));
      const kind = new ParcelKind(encode);
      const heard: unknown[] = [];
      place.node.subscribe("own.x", (request) => {
        heard.push(kind.unpack(request) ?? decodeUtf8(request.payload));
        publishPayload(place.node, request.reply!, kind.pack({ count: 2 }));
      });
      requestPayload(place[sender], "own.x", kind.pack({ count: 1 }), { timeoutMs: 50 }, (result) =>
        heard.push(result.kind === "answer" && (kind.unpack(result) ?? decodeUtf8(result.payload))),
      );
      place.time.advance(100);
      expect(heard).toEqual(expected);
      expect(encode).toHaveBeenCalledTimes(encodings);
    },
  );

  it("gives bytes to a transport that knows no parcels", () => {
    const own = { publish: jest.fn(), request: jest.fn() };
    const parcel = new ParcelKind(utf8).pack("text");
    publishPayload(own as unknown as Transport, "own.x", parcel);
    requestPayload(own as unknown as Transport, "own.x", parcel, { timeoutMs: 50 }, () => undefined);
    expect(own.publish).toHaveBeenCalledWith("own.x", utf8("text"), undefined);
    expect(own.request).toHaveBeenCalledWith("own.x", utf8("text"), { timeoutMs: 50 }, expect.any(Function));
  });

  it("does not change communication with other processes", () => {
    const place = start();
    const { node, gateway, elsewhere } = place;
    respond(node, "own.x");
    respond(elsewhere, "own.y");
    expect(ask(place, elsewhere, "own.x", utf8("1"))).toBe("answer to 1");
    expect(ask(place, gateway, "own.y", utf8("2"))).toBe("answer to 2");
  });

  it("delivers each message once, in order, with its content at the time of sending", () => {
    const { time, node, gateway } = start();
    const heard: string[] = [];
    node.subscribe("own.x", ({ payload }) => heard.push(decodeUtf8(payload)));
    const payload = utf8("0");
    for (let at = 0; at < 10; at += 1) {
      payload.set(utf8(`${at}`));
      expect(gateway.publish("own.x", payload)).toBe(true);
    }
    expect(heard).toEqual([]);
    time.advance(10);
    expect(heard.join("")).toBe("0123456789");
  });

  it("hands on a lasting payload as it is, and a large one in one piece", () => {
    const { time, node, gateway } = start();
    const heard: Uint8Array[] = [];
    node.subscribe("own.x", (message) => heard.push(retainPayload(message)));
    const payload = utf8("x".repeat(5000));
    gateway.publish("own.x", payload, { lasting: true });
    gateway.publish("own.x", payload);
    payload.fill(0);
    time.advance(10);
    expect(heard[0]).toBe(payload);
    expect(decodeUtf8(heard[1]!)).toBe("x".repeat(5000));
  });

  it("reports that there are no responders once a subscription has ended", () => {
    const place = start();
    const { time, node, gateway } = place;
    const heard: string[] = [];
    const subscription = node.subscribe("own.x", ({ payload }) => heard.push(decodeUtf8(payload)));
    gateway.publish("own.x", utf8("on its way"));
    subscription.unsubscribe();
    time.advance(10);
    expect(heard).toEqual([]);
    expect(ask(place, gateway, "own.x", utf8("1"))).toBe("no-responders");
  });

  it("delivers nothing to a service that has closed its connection", async () => {
    const place = start();
    const { node, gateway } = place;
    const heard = respond(node, "own.x");
    await node[Symbol.asyncDispose]();
    expect(ask(place, gateway, "own.x", utf8("1"))).toBe("no-responders");
    expect(heard).toEqual([]);
  });

  it("sends nothing while the broker is disconnected", () => {
    const place = start();
    const { network, node, gateway } = place;
    const heard = respond(node, "own.x");
    network.disconnect("member");
    expect(gateway.publish("own.x", utf8("1"))).toBe(false);
    expect(ask(place, gateway, "own.x", utf8("2"))).toBe("not-sent");
    expect(heard).toEqual([]);
    network.reconnect("member");
    expect(ask(place, gateway, "own.x", utf8("3"))).toBe("answer to 3");
  });

  it("leaves queue groups to the broker", () => {
    const place = start();
    const { node, gateway, elsewhere } = place;
    node.subscribe("own.x", () => {}, { queue: "q" });
    const heard = respond(elsewhere, "own.x");
    ask(place, gateway, "own.x", utf8("1"));
    expect(heard).toEqual(["1"]);
  });
});
