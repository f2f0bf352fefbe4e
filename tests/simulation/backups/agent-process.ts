import type { BackupKey } from "@quorate/backup";
import { randomInteger, type Clock } from "@quorate/base";
import { MetricRegistry, NO_TRACER, type Logger } from "@quorate/telemetry";
import type { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import { BackupAgent } from "../../../services/backup-agent/src/agent";
import { cronSchedule } from "../../../services/backup-agent/src/cron-schedule";
import { CLUSTER, SUBJECTS } from "./members";
import type { AgentView, AgentSettings, SiteView } from "./participants";
import type { Target } from "./target";
import { TargetAccess } from "./target-access";
import { scratchRestore } from "./verification-checks";
import type { World } from "./world";

/** The site on which an agent runs. */
interface AgentHost extends SiteView {
  readonly network: MemoryNetwork;
  readonly settings: AgentSettings;
  readonly agents: Set<AgentProcess>;
  readonly belowMount: Target | undefined;
}

/** A real agent, in a process that can be killed at any moment. */
export class AgentProcess implements AgentView {
  /** The id that the agent reports in its status. */
  readonly id: string;
  readonly name: string;
  readonly settings: AgentSettings;
  readonly access: TargetAccess;
  /** When it has last logged an error. */
  failedAt = -Infinity;
  /** The process crashes after this many more steps of its requests to the target. */
  stepsLeft = Infinity;
  isAlive = true;
  readonly #agent: BackupAgent;

  /** @param isUnrelated See `AgentOptions`. */
  constructor(
    private readonly world: World,
    readonly site: AgentHost,
    readonly machine: number,
    readonly isUnrelated: boolean,
  ) {
    const { time, prng, observer } = world;
    const name = `${site.name}-agent${world.nextId()}`;
    this.name = name;
    this.settings = site.settings;
    const { isContinuous, fullSeconds, incrementalSeconds, verifySeconds, retention } = this.settings;
    const clock: Clock = {
      now: () => time.now(),
      setTimer: (delayMs, task) => time.setTimer(delayMs, () => void (this.isAlive && task())),
    };
    this.access = new TargetAccess({
      clock,
      target: () => site.belowMount ?? world.target,
      randomDelayMs: () => randomInteger(prng, 0, world.requestMsMax),
      survives: () => this.#survivesStep(),
      wrote: (blob) => void (site.belowMount ?? observer.wrote(this, blob)),
      refusedWrite: () => observer.refusedWrite(this),
      deleting: (blob) => void (site.belowMount ?? observer.deleting(this, blob)),
    });
    const every = (seconds: number) => cronSchedule(`@every ${seconds}s`, "UTC");
    const never = cronSchedule("off", "UTC");
    const incremental = isContinuous ? never : every(incrementalSeconds);
    const verify = verifySeconds === 0 ? never : every(verifySeconds);
    const host = `${site.name}-machine${machine}`;
    const randomHex = (bytes: number): string =>
      (Math.imul(world.nextId(), 0x9e3779b1) >>> 0).toString(16).padStart(bytes * 2, "0");
    this.id = randomHex(8);
    const unused = [this.id]; // the first random value that an agent requests is its id
    this.#agent = new BackupAgent(
      {
        ...{
          targetAddress: world.address,
          key: world.key,
          isUnencrypted: world.key === undefined,
          host,
          name: host,
        },
        ...{ cluster: CLUSTER, isContinuous, isUnrelated, retention },
        schedules: { full: every(fullSeconds), incremental, verify },
        ...{ lateAfterMs: (2 * incrementalSeconds + 300) * 1000, bytesPerSecondMax: 1 << 30 },
        scratchDirectory: "/nowhere",
      },
      {
        ...{ clock, subjects: SUBJECTS, store: this.access, tracer: NO_TRACER, logger: this.#logger() },
        ...{ transport: site.network.connect(name), registry: new MetricRegistry() },
        wall: { wallNow: () => site.date() },
        restore: (request) => scratchRestore(world, request),
        randomHex: (bytes) => unused.pop() ?? randomHex(bytes),
        randomTransferId: () => world.nextId(),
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
    this.world.recordAccident();
  }

  /** Gives the agent a new key, as a change of its key file does. */
  useKey(key: BackupKey): void {
    this.#agent.useKey(key);
  }

  /** Stops the agent gracefully, as SIGTERM does. */
  stop(): void {
    this.site.agents.delete(this);
    void this.#agent.stop().then(() => this.kill());
  }

  #survivesStep(): boolean {
    this.stepsLeft -= 1;
    if (this.stepsLeft <= 0) this.kill();
    return this.isAlive;
  }

  #logger(): Logger {
    const log = (message: string, fields?: object): void => {
      if (!this.isAlive) return;
      this.world.trace(`  ${this.name}: ${message}`, fields);
      this.world.observer.logged(this, message, fields);
    };
    const logger: Logger = {
      ...{ trace: () => undefined, debug: () => undefined, info: log, warn: log },
      error: (message, fields) => {
        this.failedAt = this.world.time.now();
        log(message, fields);
      },
      isEnabled: () => false,
      child: () => logger,
    };
    return logger;
  }
}
