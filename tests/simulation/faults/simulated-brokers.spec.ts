import { seededPrng, decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { between, Cuts } from "./cuts";
import { SimulatedBrokers } from "./simulated-brokers";

/** a0 and d0 are clients of the first broker, b1 of the second, and c2 of the third. */
const NAMES = ["a0", "b1", "c2", "d0"];

describe("simulated brokers", () => {
  function start() {
    const time = new VirtualTime();
    const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    const cuts = new Cuts(network.faults);
    const brokers = new SimulatedBrokers(NAMES, { time, network, cuts });
    const arrived: string[] = [];
    const transports = new Map(NAMES.map((name) => [name, network.connect(name)]));
    for (const name of NAMES) transports.get(name)!.subscribe(`own.${name}`, () => undefined);
    for (const [name, transport] of transports)
      transport.subscribe("x", ({ payload }) => arrived.push(`${decodeUtf8(payload)}>${name}`));
    /** Returns all pairs of clients that can communicate. */
    const reached = (): string[] => {
      arrived.length = 0;
      for (const [name, transport] of transports) transport.publish("x", utf8(name));
      time.advance(1);
      return arrived.filter((pair) => pair.slice(0, 2) !== pair.slice(3)).sort();
    };
    /** Returns what the broker of `from` answers about a subscriber at `to`. */
    const asked = (from: string, to: string): string | undefined => {
      let resultKind: string | undefined;
      transports
        .get(from)!
        .request(`own.${to}`, utf8("?"), { timeoutMs: 10 }, ({ kind }) => (resultKind = kind));
      time.advance(20);
      return resultKind;
    };
    return { time, brokers, cuts, reached, asked };
  }

  it("separate only the clients of two brokers when the route between them is cut", () => {
    const { brokers, reached } = start();
    expect(reached()).toHaveLength(12);
    const mend = brokers.cutRoute(0);
    expect(reached()).toHaveLength(10);
    expect(reached()).not.toContain("b1>c2");
    mend!();
    expect(reached()).toHaveLength(12);
  });

  it("report no responders behind a cut route, once they have noticed it", () => {
    const { time, brokers, asked } = start();
    const mend = brokers.cutRoute(0);
    expect(asked("b1", "c2")).toBe("no-answer");
    time.advance(200);
    expect(asked("b1", "c2")).toBe("no-responders");
    expect(asked("b1", "a0")).toBe("no-answer");
    mend!();
    expect(asked("b1", "c2")).toBe("no-answer");
  });

  it("lose their clients to the other brokers when they crash", () => {
    const { time, brokers, reached } = start();
    const mend = brokers.cutRoute(0);
    brokers.crash(1, 100);
    expect(reached().filter((pair) => pair.includes("b1"))).toEqual([]);
    time.advance(100);
    // b1 is now at the broker of c2, or at that of a0 and d0. In both cases the cut route separates nobody.
    expect(reached()).toHaveLength(12);
    mend!();
    expect(brokers.crash(2, 100)).toBeDefined();
    expect(brokers.crash(0, 100)).toBeUndefined(); // the last broker
  });

  it("delay all messages while paused, and lose none", () => {
    const { time, brokers, reached } = start();
    brokers.pause(1, 500);
    expect(reached().filter((pair) => pair.includes("b1"))).toEqual([]);
    time.advance(500);
    expect(reached()).toHaveLength(12);
  });
});

describe("overlapping cuts", () => {
  it("end with the last one of them", () => {
    const time = new VirtualTime();
    const { faults } = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    const cuts = new Cuts(faults);
    const mends = [cuts.cut(between(["a"], ["b", "c"])), cuts.cut([["a", "b"]])];
    mends[0]!();
    expect([faults.isCut("a", "b"), faults.isCut("b", "a"), faults.isCut("a", "c")]).toEqual([
      true,
      false,
      false,
    ]);
    mends[1]!();
    expect(faults.isCut("a", "b")).toBe(false);
  });
});
