import type { Clock, Prng, Scheduler } from "@quorate/base";
import { NO_PRESSURE } from "@quorate/memory";
import { NO_TRACER } from "@quorate/telemetry";
import { newTokenProvider } from "@quorate/tokens";
import type { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import type { SourceId } from "@quorate/watch";
import type { Subjects } from "@quorate/wire";
import { Fanout } from "../../services/watch-fanout/src/fanout";
import { listeningLogger } from "./listening-logger";
import type { ReachedStates } from "./rare-states";
import type { SimulatedMember } from "./simulated-member";

export interface SimulatedFanoutOptions {
  readonly name: string;
  /** Small, so that watchers often need history, in many chunks. */
  readonly windowBytesMax: number;
  readonly historyChunkBytes: number;
}

/** A watch-fanout process with the real actors. It loses all its data in a crash. */
export class SimulatedFanout {
  #fanout: Fanout | undefined;

  constructor(
    private readonly options: SimulatedFanoutOptions,
    private readonly dependencies: {
      readonly time: Clock & Scheduler;
      readonly prng: Prng;
      readonly network: Pick<MemoryNetwork, "connect" | "crash">;
      readonly subjects: Subjects;
      readonly rareStates?: ReachedStates;
      /** The member that keeps history for this fan-out, as under `quorate member`. */
      readonly home?: SimulatedMember | undefined;
    },
  ) {}

  get name(): string {
    return this.options.name;
  }

  get running(): boolean {
    return this.#fanout !== undefined;
  }

  start(): void {
    const { time, prng, network, subjects, home } = this.dependencies;
    const source = ((BigInt(prng.next()) << 32n) | BigInt(prng.next())) as SourceId;
    // In a quarter of the starts, memory is short and every delivery waits for its turn.
    const isMemoryShort = source % 4n === 0n;
    this.#fanout = new Fanout(
      {
        ...this.options,
        cluster: "sim",
        source,
        streamsMax: 1000,
        eventSubjects: false,
        ...(isMemoryShort && { deliveryTurnBytes: 2048 }),
      },
      {
        transport: network.connect(this.name),
        feedTransport: network.connect(this.name),
        home: home && { id: home.id, keepHistoryFrom: (revision) => home.node?.keepHistoryFrom(revision) },
        subjects,
        clock: time,
        scheduler: time,
        logger: listeningLogger((message) => this.#onLogMessage(message)),
        tracer: NO_TRACER,
        memory: { ...NO_PRESSURE, isUnderPressure: isMemoryShort },
        tokens: newTokenProvider({ authToken: "simple", tokenTtlMs: 300_000 }, { now: () => time.now() }),
      },
    );
    void this.#fanout.start();
  }

  crash(): void {
    this.dependencies.network.crash(this.name);
    void this.#fanout?.stop();
    this.#fanout = undefined;
  }

  #onLogMessage(message: string): void {
    const { rareStates } = this.dependencies;
    if (message === "the feed has a gap; going on with history")
      rareStates?.record("a fan-out continued with history after a gap in its feed");
    if (message === "no node answers: streams are given up")
      rareStates?.record("a fan-out closed its streams because no node answered");
  }
}
