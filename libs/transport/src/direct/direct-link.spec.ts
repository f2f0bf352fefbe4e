import { seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import type { LinkMessage } from "../broker-link";
import { PoisonedBuffer } from "../../testing/transit-queue";
import { MemoryNetwork } from "../../testing/memory-network";
import { FaultPlan } from "../../testing/network-faults";
import type { RequestResult, Transport } from "../transport";
import { MemoryChannels } from "../../testing/memory-channels";
import { DirectConnections } from "./direct-connections";
import { DirectSession } from "./direct-session";
import { HELLO_HEADER } from "./handshake";

/** A node that answers on `own.*`, and a gateway that asks it. */
class TestProcess {
  readonly time = new VirtualTime();
  readonly network: MemoryNetwork;
  readonly node: Transport;
  readonly gateway: Transport;
  /** What the node heard on its own subject. */
  readonly heard: string[] = [];

  constructor(addressed = true) {
    this.network = new MemoryNetwork(
      {
        fragmentBytes: 1000,
        direct: {
          hasOneReceiver: (subject) => addressed && subject.startsWith("own."),
          acceptsReply: (reply) => reply.startsWith("_INBOX."),
        },
      },
      { clock: this.time, scheduler: this.time, prng: seededPrng(1) },
    );
    this.node = this.network.connect("node");
    this.gateway = this.network.connect("gateway");
    this.node.subscribe("own.x", ({ payload, reply, headers }) => {
      this.heard.push(decodeUtf8(payload));
      if (reply !== undefined) this.node.publish(reply, payload, headers && { headers });
    });
  }

  ask(text: string): string {
    const results: string[] = [];
    this.gateway.request("own.x", utf8(text), { timeoutMs: 50 }, (result) =>
      results.push(result.kind === "answer" ? decodeUtf8(result.payload) : result.kind),
    );
    this.time.advance(200);
    expect(results).toHaveLength(1);
    return results[0]!;
  }

  /**
   * Asks again and again.
   *
   * @returns The different results.
   */
  askFor(ms: number): string[] {
    return [...new Set(Array.from({ length: ms / 200 }, () => this.ask("asked")))];
  }

  /**
   * Lets the node ask the gateway, while their direct connection only carries requests in the other
   * direction.
   */
  askBack(): RequestResult["kind"][] {
    this.gateway.subscribe("shared", ({ payload, reply }) => void this.gateway.publish(reply!, payload));
    this.ask("opens the connection");
    const results: RequestResult["kind"][] = [];
    this.node.request("shared", utf8("1"), { timeoutMs: 50 }, ({ kind }) => results.push(kind));
    this.time.advance(200);
    return results;
  }

  /** Only messages that don't go through the broker arrive. */
  loseBrokerMessages(): void {
    this.network.faults.setEverywhere({ lossChance: 1 });
  }
}

describe("DirectLink", () => {
  afterEach(() => jest.restoreAllMocks());

  it("finds the receiver through the broker, and needs the broker no more", () => {
    const place = new TestProcess();
    expect(place.gateway.isDirect("own.x")).toBe(false);
    expect(place.ask("1")).toBe("1");
    expect(place.gateway.isDirect("own.x")).toBe(true);
    place.loseBrokerMessages();
    expect(place.ask("2")).toBe("2");
    const large = "x".repeat(5000);
    expect(place.ask(large)).toBe(large);
  });

  it("answers through the broker if the direct connection only carries requests in the other direction", () => {
    expect(new TestProcess().askBack()).toEqual(["answer"]);
  });

  it("drops a response on a connection that carries no requests to the answerer", () => {
    jest.spyOn(DirectSession.prototype, "peerAccepts").mockReturnValue(true);
    expect(new TestProcess().askBack()).toEqual(["no-answer"]);
  });

  it.each(["at the same time", "one after the other"])(
    "opens one connection for both directions if two clients greet each other %s",
    (when) => {
      const time = new VirtualTime();
      const dependencies = { clock: time, scheduler: time, prng: seededPrng(1) };
      const network = new MemoryNetwork({}, dependencies);
      const channels = new MemoryChannels({
        ...dependencies,
        faults: new FaultPlan(),
        poisonedBuffer: new PoisonedBuffer(),
      });
      const dialled: string[] = [];
      let secrets = 0;
      const connect = (name: string, other: string): Transport => {
        const own = channels.of(name);
        const direct = new DirectConnections(
          { hasOneReceiver: (subject) => subject.startsWith("to."), acceptsReply: () => true },
          {
            clock: time,
            channels: {
              ...own,
              dial: (...call) => {
                dialled.push(name);
                own.dial(...call);
              },
            },
            randomSecret: () => `secret-of-this-test-${(secrets += 1)}`,
          },
        );
        const transport = network.connect(name, direct);
        transport.subscribe(`to.${name}`, ({ payload }) => {
          if (payload.length > 0) transport.publish(`to.${other}`, new Uint8Array(0));
        });
        return transport;
      };
      const [a, b] = [connect("a", "b"), connect("b", "a")];
      a.publish("to.b", utf8("1"));
      if (when === "at the same time") b.publish("to.a", utf8("1"));
      time.advance(100);
      expect([a.isDirect("to.b"), b.isDirect("to.a")]).toEqual([true, true]);
      expect(dialled).toHaveLength(1);
    },
  );

  it("ends its connections when they are renewed, and opens a new one only through the broker", () => {
    const time = new VirtualTime();
    const dependencies = { clock: time, scheduler: time, prng: seededPrng(1) };
    const network = new MemoryNetwork({}, dependencies);
    const channels = new MemoryChannels({
      ...dependencies,
      faults: new FaultPlan(),
      poisonedBuffer: new PoisonedBuffer(),
    });
    let secrets = 0;
    const directOf = (name: string): DirectConnections =>
      new DirectConnections(
        { hasOneReceiver: (subject) => subject === "own", acceptsReply: () => true },
        {
          clock: time,
          channels: channels.of(name),
          randomSecret: () => `secret-of-this-test-${(secrets += 1)}`,
        },
      );
    const direct = directOf("receiver");
    const heard: string[] = [];
    network
      .connect("receiver", direct)
      .subscribe("own", ({ payload }) => void heard.push(decodeUtf8(payload)));
    const sender = network.connect("sender", directOf("sender"));
    const send = (text: string): void => {
      sender.publish("own", utf8(text));
      time.advance(1500);
    };
    send("first");
    network.faults.setEverywhere({ lossChance: 1 });
    send("direct");
    direct.renew();
    send("lost");
    send("lost");
    network.heal();
    time.advance(5000);
    send("again");
    expect(heard).toEqual(["first", "direct", "again"]);
    expect(sender.isDirect("own")).toBe(true);
  });

  it("leaves subjects that may have several receivers to the broker", () => {
    const place = new TestProcess(false);
    place.ask("1");
    place.loseBrokerMessages();
    expect(place.ask("2")).toBe("no-answer");
  });

  it("goes through the broker while the connection is slow, and returns to it", () => {
    const place = new TestProcess();
    place.ask("1");
    const { faults } = place.network;
    faults.clogOneWay("gateway", "node", place.time.now() + 2000);
    faults.clogOneWay("node", "gateway", place.time.now() + 2000);
    const publish = (text: string): void => void place.gateway.publish("own.x", utf8(text));
    publish("clogged");
    place.time.advance(150);
    publish("clogged, too"); // asks for a sign of life
    place.time.advance(400);
    faults.clear(); // the broker's connections are fine; what is on its way keeps its delay
    publish("other way");
    place.time.advance(10);
    expect(place.heard).toEqual(["1", "other way"]);
    place.time.advance(3000);
    expect(place.heard).toEqual(["1", "other way", "clogged", "clogged, too"]);
    place.loseBrokerMessages();
    expect(place.ask("2")).toBe("2");
  });

  it.each([
    ["gateway", "node"],
    ["node", "gateway"],
  ])("loses only one of some rare requests if nothing gets from the %s to the %s any more", (from, to) => {
    const place = new TestProcess();
    for (const text of ["1", "2"]) place.ask(text);
    const { faults } = place.network;
    faults.clogOneWay(from, to, place.time.now() + 600_000);
    place.loseBrokerMessages();
    expect(place.ask("stuck")).toBe("no-answer");
    faults.clear(); // only the direct connection stays clogged
    for (const text of ["3", "4", "5", "6"]) {
      place.time.advance(3000);
      expect(place.ask(text)).toBe(text);
    }
  });

  it("tells at once that a request gets no response when the other process ends", () => {
    const place = new TestProcess();
    place.ask("1");
    const results: RequestResult[] = [];
    place.network.faults.setEverywhere({ delayMs: { min: 5, max: 5 } });
    place.gateway.request("own.x", utf8("2"), { timeoutMs: 10_000 }, (result) => results.push(result));
    place.network.crash("node");
    place.time.advance(20);
    expect(results).toEqual([{ kind: "no-answer", why: "disconnected" }]);
    expect(place.gateway.isDirect("own.x")).toBe(false);
    expect(place.ask("3")).toBe("no-responders");
  });

  it("keeps a request that went through the broker when the other side ends a silent connection", () => {
    const place = new TestProcess();
    const replies: string[] = [];
    const subscription = place.node.subscribe("own.y", ({ reply }) => void replies.push(reply ?? ""));
    place.gateway.publish("own.y", utf8("1"));
    place.time.advance(3000);
    expect(place.gateway.isDirect("own.y")).toBe(true);
    // This kills one direction of the connection for good.
    place.network.faults.cut("gateway", "node");
    place.gateway.publish("own.y", utf8("2"));
    place.time.advance(100);
    place.network.faults.clear();
    const results: string[] = [];
    place.gateway.request("own.y", utf8("3"), { timeoutMs: 1000 }, ({ kind }) => results.push(kind));
    place.time.advance(100);

    subscription.unsubscribe();
    place.time.advance(100);
    place.node.publish(replies.at(-1)!, utf8("answer"));
    place.time.advance(100);

    expect(place.gateway.isDirect("own.y")).toBe(false);
    expect(results).toEqual(["answer"]);
  });

  it("asks the broker again once a subscription has ended", () => {
    const place = new TestProcess();
    const subscription = place.node.subscribe("own.y", () => {});
    place.gateway.publish("own.y", utf8("1"));
    place.time.advance(100);
    expect(place.gateway.isDirect("own.y")).toBe(true);
    subscription.unsubscribe();
    place.time.advance(100);
    const results: RequestResult[] = [];
    place.gateway.request("own.y", utf8("2"), { timeoutMs: 50 }, (result) => results.push(result));
    place.time.advance(100);
    expect(results).toEqual([{ kind: "no-responders" }]);
  });

  it("sends nothing without its broker, and finds its way back with it", () => {
    const place = new TestProcess();
    place.ask("1");
    place.network.disconnect("gateway");
    expect(place.gateway.publish("own.x", utf8("2"))).toBe(false);
    expect(place.ask("3")).toBe("not-sent");
    place.network.reconnect("gateway");
    place.time.advance(1000);
    place.ask("4");
    place.loseBrokerMessages();
    expect(place.ask("5")).toBe("5");
  });

  it.each([
    ["gateway", "node"],
    ["node", "gateway"],
  ])("ends its connection within 5 s once the brokers carry nothing from the %s to the %s", (from, to) => {
    const place = new TestProcess();
    place.askFor(10_000);
    expect(place.gateway.isDirect("own.x")).toBe(true);

    place.network.faults.hideOneWay(from, to);
    place.askFor(5000);
    expect(place.gateway.isDirect("own.x")).toBe(false);
    expect(place.askFor(10_000)).not.toContain("asked");

    place.network.heal();
    place.askFor(20_000);
    expect(place.gateway.isDirect("own.x")).toBe(true);
  });

  it("keeps its connection while the brokers lose messages for 2 s at a time", () => {
    const place = new TestProcess();
    place.ask("1");
    for (let round = 0; round < 5; round += 1) {
      place.loseBrokerMessages();
      expect(place.askFor(2000)).toEqual(["asked"]);
      place.network.heal();
      place.askFor(1000);
    }
  });

  it("keeps its connection to a process that stands still for some seconds", () => {
    const place = new TestProcess();
    place.askFor(2000);
    place.network.faults.clogOneWay("gateway", "node", place.time.now() + 4900);
    for (let asked = 0; asked < 40; asked += 1) {
      place.ask("asked");
      expect(place.gateway.isDirect("own.x")).toBe(true);
    }
  });

  it("doesn't answer greetings that name a subject which is no inbox", () => {
    const place = new TestProcess();
    const forged: LinkMessage[] = [];
    place.gateway.subscribe("q.raft.r.DIRECT", (message) => forged.push(message as LinkMessage));
    const headers = { [HELLO_HEADER]: `0 ${"s".repeat(20)} q.raft` };
    place.gateway.publish("own.x", utf8("1"), { headers });
    place.time.advance(100);
    expect(place.heard).toEqual(["1"]);
    expect(forged).toEqual([]);
  });

  it("survives connections that break all the time", () => {
    const place = new TestProcess();
    place.network.faults.setEverywhere({ breakChance: 0.3 });
    const responses = Array.from({ length: 200 }, (_, at) => place.ask(`${at}`));
    const lost = responses.filter((response, at) => response !== `${at}`);
    expect(new Set(lost)).toEqual(new Set(["no-answer"]));
    expect(lost.length).toBeLessThan(150);
    expect(new Set(place.heard).size).toBe(place.heard.length);
  });
});
