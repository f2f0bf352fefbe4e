import type { Clock, Prng, Scheduler } from "@quorate/base";
import type { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import type { Subjects } from "@quorate/wire";
import { LeaderTracker } from "../../services/kv-gateway/src/routing/leader-tracker";
import { NewestRevision } from "../../services/kv-gateway/src/routing/newest-revision";
import { NodeQueries } from "../../services/kv-gateway/src/routing/node-queries";
import { WatchApi } from "../../services/kv-gateway/src/api/watch/watch-api";
import type { WatchSink, WatchStream } from "../../services/kv-gateway/src/api/watch/watch-stream";

export interface SimulatedWatchGatewayOptions {
  readonly name: string;
  readonly streamWindowBytes: number;
  /** A revision in parts that exceeds this is read a second time. */
  readonly largeAnswerBytesMax: number;
}

interface Running {
  readonly api: WatchApi;
  readonly tracker: LeaderTracker;
}

/** The Watch API of a gateway process. After a crash, its clients are told that their streams are lost. */
export class SimulatedWatchGateway {
  #running: Running | undefined;
  readonly #onCrash = new Set<() => void>();

  constructor(
    private readonly options: SimulatedWatchGatewayOptions,
    private readonly dependencies: {
      readonly time: Clock & Scheduler;
      readonly prng: Prng;
      readonly network: Pick<MemoryNetwork, "connect" | "crash">;
      readonly subjects: Subjects;
    },
  ) {}

  get name(): string {
    return this.options.name;
  }

  get running(): boolean {
    return this.#running !== undefined;
  }

  start(): void {
    const { time, prng, network, subjects } = this.dependencies;
    const transport = network.connect(this.name);
    const tracker = new LeaderTracker(200, transport, subjects, time);
    const api = new WatchApi(
      {
        gateway: (BigInt(prng.next()) << 32n) | BigInt(prng.next()),
        watchProgressNotifyMs: 500,
        electionTimeoutMs: 1000,
        fragmentBytes: 2 * 1024 * 1024,
        watchStreamWindowBytes: this.options.streamWindowBytes,
        watchStreamWatchersMax: 100_000,
        largeAnswerBytesMax: this.options.largeAnswerBytesMax,
      },
      {
        transport,
        subjects,
        clock: time,
        scheduler: time,
        answerAs: () => undefined,
        newestSeen: new NewestRevision(),
        prng,
        tracker,
        queries: new NodeQueries(transport, subjects),
      },
    );
    this.#running = { api, tracker };
  }

  /** @param lost Called once if the process crashes. */
  open(sink: WatchSink, lost: () => void): WatchStream | undefined {
    const stream = this.#running?.api.open(sink, false);
    if (stream !== undefined) this.#onCrash.add(lost);
    return stream;
  }

  crash(): void {
    this.dependencies.network.crash(this.name);
    const running = this.#running;
    this.#running = undefined;
    const lost = [...this.#onCrash];
    this.#onCrash.clear();
    for (const notify of lost) notify();
    running?.api.close();
    running?.tracker.close();
  }
}
