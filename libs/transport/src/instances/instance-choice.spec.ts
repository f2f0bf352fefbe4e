import { EMPTY_BYTES, seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { MemoryNetwork } from "../../testing/memory-network";
import { isEcho } from "../core/fragment";
import { newProbe } from "../core/instance-subjects";
import type { InstanceState } from "../transport";
import { InstanceChoice } from "./instance-choice";

const SUBJECT = "kv.batch";

function build(names = ["a", "b"]) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  /** It answers with its name. */
  const serve = (name: string, isPlain = false) => {
    const transport = network.connect(name);
    const server = {
      name,
      state: "ready" as InstanceState,
      delayMs: 0,
      received: [] as string[],
      stop: () => {},
    };
    const instance = isPlain ? undefined : { subjects: [SUBJECT], state: () => server.state };
    const subscription = transport.subscribe(
      SUBJECT,
      ({ reply, payload }) => {
        server.received.push(decodeUtf8(payload).slice(0, 10));
        time.setTimer(server.delayMs, () => void transport.publish(reply!, utf8(name)));
      },
      { queue: "group", instance },
    );
    server.stop = () => subscription.unsubscribe();
    return server;
  };
  const servers = names.map((name) => serve(name));
  const connect = (name = "client") => {
    const transport = network.connect(name);
    const sent = { probes: 0, isInboxDropped: false, isClosed: false };
    const request = transport.request.bind(transport);
    transport.request = (subject, payload, options, callback) => {
      if (sent.isClosed) return;
      if (isEcho(options.headers)) sent.probes += 1;
      if (!sent.isInboxDropped || subject === SUBJECT) request(subject, payload, options, callback);
    };
    const choice = new InstanceChoice({}, transport, time);
    /** Returns a record that gets the name of the answerer, or the failure. */
    const send = (text: string, isWrite: boolean, timeoutMs = 5000) => {
      const call = { result: "open" };
      choice.request(SUBJECT, utf8(text), { timeoutMs, isWrite }, (result) => {
        expect(call.result).toBe("open");
        call.result =
          result.kind === "answer"
            ? decodeUtf8(result.payload)
            : result.kind === "no-answer"
              ? result.why
              : result.kind;
      });
      return call;
    };
    const responder = () => {
      const call = send("hello", true);
      time.advance(10);
      return call.result;
    };
    return { choice, send, responder, sent };
  };
  const client = connect();
  /** Makes a first call, and returns its server first. */
  const settle = () => {
    const name = client.responder();
    for (const { received } of servers) received.length = 0;
    return servers.toSorted((one, other) => Number(other.name === name) - Number(one.name === name));
  };
  const silence = ({ name }: { name: string }) => network.faults.cut(name, "client");
  return { time, network, serve, connect, settle, silence, ...client };
}

describe("InstanceChoice", () => {
  it("stays with an instance, at the cost of about one probe a second", () => {
    const { responder, sent } = build();
    expect(new Set(Array.from({ length: 400 }, responder)).size).toBe(1);
    expect(sent.probes).toBeLessThanOrEqual(6);
  });

  it("spreads clients over the instances, also over one that comes later", () => {
    const { time, serve, connect } = build();
    const clients = Array.from({ length: 60 }, (_, at) => connect(`client ${at}`));
    const shares = () =>
      Object.values(Object.groupBy(clients, ({ responder }) => responder())).map((group) => group!.length);
    expect(shares().map((share) => share >= 20)).toEqual([true, true]);
    serve("c");
    time.advance(5000);
    shares();
    expect(shares().map((share) => share >= 10)).toEqual([true, true, true]);
  });

  it("spreads the requests of one client over instances that ask for it", () => {
    const { responder, settle, time } = build();
    for (const server of settle()) server.state = "spread";
    time.advance(1000);
    expect(new Set(Array.from({ length: 50 }, responder))).toEqual(new Set(["a", "b"]));
  });

  describe.each(["is silent", "is unready"])("with an instance that %s", (fault) => {
    function fail() {
      const built = build();
      const [own, other] = built.settle();
      if (fault === "is silent") built.silence(own!);
      else Object.assign(own!, { state: "unready", delayMs: 60_000 });
      return { ...built, other: other! };
    }

    it("sends its reads to another one", () => {
      const { time, send, other } = fail();
      const reads = [send("small", false), send("large".padEnd(5000), false)];
      time.advance(1000);
      expect(reads.map(({ result }) => result)).toEqual([other.name, other.name]);
    });

    it("sends a large read there too, although no small one has tried it", () => {
      const { time, send, other } = fail();
      const read = send("large".padEnd(5000), false);
      time.advance(2500);
      expect(read.result).toBe(other.name);
    });

    it("ends its write with an unknown outcome, and never sends it again", () => {
      const { time, send, other, responder } = fail();
      const write = send("write", true);
      time.advance(2500);
      expect([write.result, responder()]).toEqual(["abandoned", other.name]);
      time.advance(60_000);
      expect(other.received).toEqual(["hello"]);
    });

    it("loses no write of a client that was idle", () => {
      const { time, send, other } = fail();
      time.advance(1000);
      const write = send("write", true);
      time.advance(1000);
      expect(write.result).toBe(other.name);
    });
  });

  it("finds the instances that come back from a frozen broker, beside their silent subscriptions", () => {
    const names = ["a", "b", "c"];
    const { time, network, serve, connect } = build(names);
    const clients = Array.from({ length: 300 }, (_, at) => connect(`client ${at}`));
    for (const { responder } of clients) responder();
    for (const name of names) clients.forEach((_, at) => network.faults.cut(name, `client ${at}`));
    const reads = clients.map(({ send }) => send("read", false));
    time.advance(1500);
    for (const name of ["a again", "b again"]) serve(name);
    time.advance(2300);
    expect(reads.filter(({ result }) => result === "open").length).toBeLessThanOrEqual(2);
  });

  it("doesn't wait for the requests that an instance has lost with its connection", () => {
    const { time, network, send, settle, silence } = build(["a"]);
    silence(settle()[0]!);
    const calls = [send("read", false), send("write", true)];
    time.advance(300);
    network.disconnect("a");
    network.heal();
    time.advance(2500);
    expect(calls.map(({ result }) => result)).toEqual(["a", "abandoned"]);
  });

  it("leaves an unready instance that answers at once", () => {
    const { responder, settle } = build();
    const [own, other] = settle();
    own!.state = "unready";
    expect(Array.from({ length: 150 }, responder).at(-1)).toBe(other!.name);
  });

  it("sends nothing twice to instances that are slow, and its probes don't depend on the load", () => {
    const { time, send, settle, sent } = build();
    const servers = settle();
    for (const server of servers) server.delayMs = 4000;
    const calls = Array.from({ length: 1000 }, (_, at) => send(`${at}`, at % 2 === 0));
    time.advance(4010);
    expect(new Set(calls.map(({ result }) => result))).toEqual(new Set([servers[0]!.name]));
    expect(servers.map(({ received }) => received.length)).toEqual([1000, 0]);
    expect(sent.probes).toBeLessThanOrEqual(12);
  });

  it("keeps a write while all instances become unready, one after another", () => {
    const { time, send, settle } = build();
    const [own, other] = settle();
    Object.assign(own!, { state: "unready", delayMs: 4000 });
    const write = send("write", true);
    time.advance(900);
    other!.state = "unready";
    time.advance(3200);
    expect(write.result).toBe(own!.name);
  });

  it.each([10, 2_000_000])("sends a write of %i bytes elsewhere if its instance has stopped", (bytes) => {
    const { time, send, settle } = build();
    const [own, other] = settle();
    own!.stop();
    const write = send("write".padEnd(bytes), true);
    time.advance(100);
    expect([write.result, own!.received.length, other!.received.length]).toEqual([other!.name, 0, 1]);
  });

  it("sends no write while no instance answers, so that its failure is definite", () => {
    const { time, send, settle, silence } = build();
    settle().forEach(silence);
    time.advance(1000);
    const write = send("write", true);
    time.advance(5000);
    expect(write.result).toBe("not-sent");
  });

  it("carries a write out once, although the broker delivers it twice", () => {
    const { network, responder, settle } = build(["a"]);
    const [own] = settle();
    network.faults.setEverywhere({ duplicateChance: 1 });
    expect([responder(), own!.received]).toEqual(["a", ["hello"]]);
  });

  it("doesn't send a write again if its instance stops between two deliveries of it", () => {
    const { time, network, send, settle } = build();
    const [own, other] = settle();
    own!.delayMs = 100;
    network.faults.setOneWay("client", own!.name, { duplicateChance: 1 });
    const write = send("write", true);
    while (own!.received.length === 0) time.step();
    own!.stop();
    time.advance(200);
    expect([write.result, other!.received]).toEqual([own!.name, []]);
  });

  it("tells at once that no instance runs", () => {
    expect(build([]).responder()).toBe("no-responders");
  });

  it("sends no write after a pause of the process, if the connection turns out to be closed", () => {
    const { time, network, send, settle } = build();
    const [own] = settle();
    network.faults.clogOneWay(own!.name, "client", time.now() + 8000);
    const early = send("early", true, 10_000);
    time.advance(10);
    for (const name of ["a", "b"]) network.faults.cutOneWay("client", name);
    time.advance(7995);
    expect(early.result).toBe(own!.name);
    const write = send("late", true);
    network.disconnect("client");
    time.advance(0);
    expect(write.result).toBe("not-sent");
  });

  it.each([2000, 21_000])(
    "sends the requests that wait when it is stopped, after a pause of %i ms",
    (pauseMs) => {
      const { time, choice, send, settle, sent } = build(["a"]);
      const [own] = settle();
      time.advance(pauseMs);
      send("held", true);
      choice.stop();
      const probes = sent.probes;
      send("later", true);
      sent.isClosed = true;
      time.advance(10);
      expect([own!.received, sent.probes]).toEqual([["held", "later"], probes]);
    },
  );

  it("uses the queue group for services that name no subject of their own", () => {
    const { serve, responder } = build([]);
    for (const name of ["a", "b"]) serve(name, true);
    expect(new Set(Array.from({ length: 50 }, responder))).toEqual(new Set(["a", "b"]));
  });

  it("uses the queue group if the broker drops messages to inboxes without a word", () => {
    const { time, send, sent } = build(["a"]);
    sent.isInboxDropped = true;
    const write = send("write", true);
    time.advance(300);
    expect(write.result).toBe("a");
  });
});

describe("an instance subject", () => {
  function probed() {
    const { time, network, settle } = build(["a"]);
    settle();
    const client = network.connect("other client");
    const ask = (subject: string, headers?: Record<string, string>) => {
      let told = "no answer";
      client.request(subject, EMPTY_BYTES, { timeoutMs: 10, headers }, (result) => {
        if (result.kind === "answer")
          told = result.headers?.["Quorate-Instance"] ?? decodeUtf8(result.payload);
      });
      time.advance(10);
      return told;
    };
    const { headers, read } = newProbe();
    const response = ask(SUBJECT, headers);
    return {
      time,
      ask,
      overheard: response.split(" ")[1]!,
      subject: read({ "Quorate-Instance": response })!.subject,
    };
  }

  it("works only with its secret, and only for its own subject of the group", () => {
    const { ask, subject } = probed();
    const guesses = [subject.replace(/[0-9a-f]+$/, "0".repeat(24)), subject.replace("~batch", "~compact")];
    expect([subject, ...guesses].map((one) => ask(one))).toEqual(["a", "gone", "gone"]);
  });

  it("is of no use to somebody who only hears the response to the probe", () => {
    const { ask, overheard } = probed();
    expect(ask(overheard)).toBe("gone");
  });

  it("expires within 20 s although it is used, so that a withdrawn permission ends", () => {
    const { time, ask, subject } = probed();
    time.advance(19_000);
    expect(ask(subject, newProbe().headers)).toMatch(/^ready /);
    time.advance(1000);
    expect(ask(subject)).toBe("gone");
  });
});
