import { utf8 } from "@quorate/base";
import { NO_TRACER, SILENT_LOGGER } from "@quorate/telemetry";
import { newTokenProvider } from "@quorate/tokens";
import type { SourceId } from "@quorate/watch";
import { Fanout } from "../../services/watch-fanout/src/fanout";
import { SmallCluster } from "./small-cluster";

/** The fan-out follows the node by then, but is not elected yet. */
const FIRST_WRITES_MS = 1500;

describe("the fan-out that publishes event subjects", () => {
  it("publishes events from before its election, and those that were lost with its broker connection", async () => {
    const cluster = new SmallCluster(1);
    const { network, subjects, time } = cluster;
    const published = new Set<string>();
    network.connect("application").subscribe("quorate.sim.event.>", ({ subject }) => published.add(subject));
    const fanout = new Fanout(
      {
        cluster: "sim",
        source: 7n as SourceId,
        windowBytesMax: 1_000_000,
        historyChunkBytes: 10_000,
        streamsMax: 10,
        eventSubjects: true,
      },
      {
        transport: network.connect("fanout"),
        feedTransport: network.connect("feed"), // stays connected, so the fan-out still gets all events
        subjects,
        clock: time,
        scheduler: time,
        logger: SILENT_LOGGER,
        tracer: NO_TRACER,
        tokens: newTokenProvider({ authToken: "simple", tokenTtlMs: 300_000 }, { now: () => time.now() }),
      },
    );
    await fanout.start();
    await cluster.advance(FIRST_WRITES_MS);
    const written: ReadonlySet<string>[] = [];
    const write = async (prefix: string): Promise<void> => {
      written.push(cluster.writeMany(prefix, 5));
      await cluster.advance(1500);
    };
    const missing = (): string[] =>
      written.flatMap((keys) => [...keys]).filter((key) => !published.has(subjects.event("put", utf8(key))!));

    await write("before/");
    await cluster.advance(4000);
    expect(missing()).toEqual([]);
    network.disconnect("fanout");
    await write("meanwhile/");
    expect(missing()).toHaveLength(5);
    network.reconnect("fanout");
    await write("after/");
    await cluster.advance(3000);
    expect(written.map(({ size }) => size)).toEqual([5, 5, 5]);
    expect(missing()).toEqual([]);
    await fanout.stop();
  }, 60_000);
});
