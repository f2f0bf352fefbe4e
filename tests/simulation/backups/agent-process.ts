import { randomInteger, type Clock } from "@quorate/base";
import { MetricRegistry, NO_TRACER, type Logger } from "@quorate/service";
import type { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { BackupAgent } from "../../../services/backup-agent/src/agent";
import { cronSchedule } from "../../../services/backup-agent/src/cron-schedule";
import { CLUSTER, SUBJECTS } from "./members";
import type { AgentFacts, AgentSettings, SiteFacts } from "./participants";
import { TargetAccess } from "./target-access";
import type { World } from "./world";

/** The site on which an agent runs. */
interface Host extends SiteFacts {
  readonly network: MemoryNetwork;
  readonly settings: AgentSettings;
  readonly agents: Set<AgentProcess>;
}

/** A real agent, in a process that can be killed at any moment. */
export class AgentProcess implements AgentFacts {
  readonly name: string;
  readonly settings: AgentSettings;
  readonly access: TargetAccess;
  /** When it has last logged an error. */
  failedAt = -Infinity;
  /** It dies at this step of its requests to the target. */
  stepsLeft = Infinity;
  isAlive = true;
  readonly #agent: BackupAgent;

  /** @param isUnrelated See `AgentOptions`. */
  constructor(
    private readonly world: World,
    readonly site: Host,
    readonly isUnrelated: boolean,
  ) {
    const { time, target, prng, observer } = world;
    const name = (this.name = `${site.name}-agent${world.draw()}`);
    const { isContinuous, fullSeconds, incrementalSeconds, retention } = (this.settings = site.settings);
    const clock: Clock = {
      now: () => time.now(),
      setTimer: (delayMs, task) => time.setTimer(delayMs, () => void (this.isAlive && task())),
    };
    this.access = new TargetAccess({
      ...{ target, clock },
      drawDelayMs: () => randomInteger(prng, 0, world.requestMsMax),
      survives: () => this.#survives(),
      wrote: (blob) => observer.wrote(this, blob),
      refusedWrite: () => observer.refusedWrite(this),
      deleting: (blob) => observer.deleting(this, blob),
    });
    const every = (seconds: number) => cronSchedule(`@every ${seconds}s`, "UTC");
    const never = cronSchedule("off", "UTC");
    const incremental = isContinuous ? never : every(incrementalSeconds);
    this.#agent = new BackupAgent(
      {
        targetAddress: "s3://backups",
        host: site.name,
        ...{ name, cluster: CLUSTER, key: undefined, isContinuous, isUnrelated, retention },
        // A verification restores into RocksDB, which these rows are not made for.
        schedules: { full: every(fullSeconds), incremental, verify: never },
        ...{ lateAfterMs: (2 * incrementalSeconds + 300) * 1000, bytesPerSecondMax: 1 << 30 },
        scratchDirectory: "/nowhere",
      },
      {
        ...{ clock, subjects: SUBJECTS, store: this.access, tracer: NO_TRACER, logger: this.#logger() },
        ...{ transport: site.network.connect(name), registry: new MetricRegistry() },
        wall: { wallNow: () => site.date() },
        drawHex: (bytes) => (Math.imul(world.draw(), 0x9e3779b1) >>> 0).toString(16).padStart(bytes * 2, "0"),
        drawTransfer: () => world.draw(),
      },
    );
    this.#agent.start();
  }

  kill(): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.world.trace(`${this.name} is killed`);
    this.site.network.crash(this.name);
    this.site.agents.delete(this);
    this.world.disturb();
  }

  /** As on SIGTERM. */
  stop(): void {
    this.site.agents.delete(this);
    void this.#agent.stop().then(() => this.kill());
  }

  #survives(): boolean {
    if ((this.stepsLeft -= 1) <= 0) this.kill();
    return this.isAlive;
  }

  #logger(): Logger {
    const log = (message: string, facts?: object): void => {
      if (!this.isAlive) return;
      this.world.trace(`  ${this.name}: ${message}`, facts);
      this.world.observer.logged(this, message, facts);
    };
    const logger: Logger = {
      ...{ trace: () => undefined, debug: () => undefined, info: log, warn: log },
      error: (message, facts) => {
        this.failedAt = this.world.time.now();
        log(message, facts);
      },
      isEnabled: () => false,
      child: () => logger,
    };
    return logger;
  }
}
