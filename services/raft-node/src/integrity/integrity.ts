import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import type { IntegrityStatus, Subjects } from "@quorate/wire";
import type { AlarmClearing } from "../space/quota-actor";
import { CorruptionMonitor, type CorruptionMonitorDependencies } from "./corruption-monitor";
import { HashCheck } from "./hash-check";
import type { ScrubReport } from "../messages/log-writer-messages";

/** Options for the checks of a running member. Times are in milliseconds. */
export interface IntegrityOptions {
  /** How often the leader compares HashKV of all members. `undefined`: never. */
  readonly corruptCheckMs: number | undefined;
  /** Whether a member compares its state with the others before it serves. */
  readonly initialCorruptCheck: boolean;
}

export interface IntegrityDependencies extends CorruptionMonitorDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
}

/** All checks for damage, except the checksums of each read, and their results on the main thread. */
export class Integrity {
  readonly monitor: CorruptionMonitor;
  readonly #hashCheck: HashCheck;
  #scrubs: Readonly<Record<ScrubReport["database"], number>> = { state: 0, log: 0 };

  constructor(
    private readonly options: IntegrityOptions & {
      readonly memberId: MemberId;
      readonly incarnation: number;
      readonly alarmClearing: AlarmClearing;
    },
    private readonly dependencies: IntegrityDependencies,
  ) {
    const { transport, subjects, clock, logger, view } = dependencies;
    this.monitor = new CorruptionMonitor(options, dependencies);
    this.#hashCheck = new HashCheck(
      { memberId: options.memberId, everyMs: options.corruptCheckMs },
      {
        transport,
        subjects,
        clock,
        logger,
        view,
        judged: (verdict, why) => this.monitor.judged(verdict, why),
      },
    );
  }

  get status(): IntegrityStatus {
    const { state, log } = this.#scrubs;
    return { stateScrubs: state, logScrubs: log, hashChecks: this.#hashCheck.rounds };
  }

  scrubbed({ database, rows, bytes, tookMs }: ScrubReport): void {
    this.#scrubs = { ...this.#scrubs, [database]: this.#scrubs[database] + 1 };
    this.dependencies.logger.info("scrub complete: no damage found", { database, rows, bytes, tookMs });
  }

  /** @param sound Called once this member may serve. That is at once, unless it must compare its state first. */
  beforeServing(sound: () => void): void {
    if (!this.options.initialCorruptCheck) return sound();
    this.#hashCheck.initially((why) => {
      if (why === undefined) sound();
      else this.dependencies.damaged(why);
    });
  }

  tick(): void {
    this.monitor.tick();
    this.#hashCheck.tick();
  }
}
