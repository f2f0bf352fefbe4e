import type { ProcessActivity } from "@quorate/programs";
import { BrokerWatchdog, type BrokerProbeResult } from "./broker-watchdog";

/** A broker whose behaviour the test sets, and its watchdog. */
function watched() {
  let nextRound = (): void => undefined;
  let waiting: ((serverInfo: BrokerProbeResult) => void) | undefined;
  const broker = {
    respond: "greeted" as BrokerProbeResult | undefined,
    isExpected: true,
    activity: (): ProcessActivity => ({ isRunnable: false, cpuTimeMs: 0 }),
    kills: 0,
    isResponding: false,
    questions: 0,
  };
  const watchdog = new BrokerWatchdog("nats://127.0.0.1:1", {
    isExpected: () => broker.isExpected,
    isResponding: () => broker.isResponding,
    pid: () => 1,
    replace: () => void (broker.kills += 1),
    clock: { now: () => 0, setTimer: (_ms, task) => ((nextRound = task), { cancel: () => undefined }) },
    probe: (_url, heard) => ((broker.questions += 1), (waiting = heard), () => (waiting = undefined)),
    activity: () => Promise.resolve(broker.activity()),
  });
  const rounds = async (count: number): Promise<void> => {
    for (let round = 0; round < count; round += 1) {
      nextRound();
      await new Promise(setImmediate);
      if (broker.respond === undefined) continue;
      waiting?.(broker.respond);
      waiting = undefined;
    }
  };
  return { broker, watchdog, rounds };
}

describe("the watchdog of a broker", () => {
  it.each([undefined, "refused" as const])(
    "replaces one whose response is %s for 5 rounds",
    async (response) => {
      const { broker, rounds } = watched();
      broker.respond = response;
      await rounds(5);
      expect(broker.kills).toBe(0);
      await rounds(1);
      expect(broker.kills).toBe(1);
    },
  );

  it.each([
    ["stops answering", false, 6],
    ["only takes no new connections", true, 15],
  ])("seldom asks one that answers pings, and replaces it if it %s", async (_, isResponding, needed) => {
    const { broker, rounds } = watched();
    broker.isResponding = true;
    await rounds(60);
    expect(broker.questions).toBe(7);
    Object.assign(broker, { respond: undefined, isResponding });
    await rounds(needed);
    expect(broker.kills).toBe(1);
  });

  it("forgets a silence once the broker greets", async () => {
    const { broker, rounds } = watched();
    for (let times = 0; times < 5; times += 1) {
      broker.respond = undefined;
      await rounds(4);
      broker.respond = "greeted";
      await rounds(1);
    }
    expect(broker.kills).toBe(0);
  });

  it("gives a minute to one that waits for a processor", async () => {
    const { broker, rounds } = watched();
    Object.assign(broker, { respond: undefined, activity: () => ({ isRunnable: true, cpuTimeMs: 9000 }) });
    await rounds(60);
    expect(broker.kills).toBe(0);
    await rounds(1);
    expect(broker.kills).toBe(1);
  });

  it("replaces one that spins", async () => {
    const { broker, rounds } = watched();
    let usedMs = 0;
    broker.respond = undefined;
    broker.activity = () => ({ isRunnable: true, cpuTimeMs: (usedMs += 1000) });
    await rounds(6);
    expect(broker.kills).toBe(1);
  });

  it.each([{ respond: "unknown" }, { respond: undefined, isExpected: false }])(
    "leaves one alone that it can't ask, or that was paused on purpose: %j",
    async (state) => {
      const { broker, watchdog, rounds } = watched();
      Object.assign(broker, state);
      await rounds(100);
      expect([broker.kills, watchdog.fault]).toEqual([0, undefined]);
    },
  );

  it("reports a fault only while no replacement answers", async () => {
    const { broker, watchdog, rounds } = watched();
    broker.respond = undefined;
    await rounds(20);
    expect(watchdog.fault).toBeUndefined();
    await rounds(1);
    expect(watchdog.fault).toBe("the broker hangs, and could not be replaced");
    broker.respond = "greeted";
    await rounds(1);
    expect(watchdog.fault).toBeUndefined();
  });
});
