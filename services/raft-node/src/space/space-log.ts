import { hexId } from "@quorate/base";
import { spaceProblem, type SpaceFacts } from "@quorate/inspection";
import { ALARM_NAMES } from "@quorate/protocol";
import type { Alarm } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";

/**
 * How often the warning that the store is filling up is repeated. It is repeated sooner if the store's size
 * passes another of the `WARNING_FRACTIONS`.
 */
const WARNING_REPEAT_MS = 3_600_000;
/** The fractions of the quota at which the warning is repeated at once. */
const WARNING_FRACTIONS = [0.5, 0.8, 0.9];

const ALARM_EXPLANATIONS: Readonly<Record<Alarm["type"], string>> = {
  "no-space": "writes that need space are refused. Delete keys and compact, or raise --quota-backend-bytes",
  corrupt:
    "the data of a member are corrupt. Run `quorate member recover` on its machine, unless it has --auto-heal",
};

/** Logs every change of the alarms, and warns a few times before the store is full. */
export class SpaceLog {
  #lastSeenAlarms: readonly Alarm[] = [];
  /**
   * When the last warning was logged. `level` is how many of the `WARNING_FRACTIONS` the store had passed
   * then.
   */
  #lastWarning = { level: 0, at: -Infinity };

  constructor(
    private readonly quotaBytes: number,
    private readonly logger: Logger,
  ) {}

  /**
   * Logs the alarms that were raised or cleared since the last call.
   *
   * @param alarms The active alarms. On the first call, all of them count as newly raised.
   */
  logAlarmChanges(alarms: readonly Alarm[]): void {
    const previousAlarms = this.#lastSeenAlarms;
    if (alarms.length === 0 && previousAlarms.length === 0) return;
    this.#lastSeenAlarms = alarms;
    for (const { type, memberId } of subtractAlarms(previousAlarms, alarms))
      this.logger.info(`alarm ${ALARM_NAMES[type]} is cleared`, { alarmOf: hexId(memberId) });
    for (const { type, memberId } of subtractAlarms(alarms, previousAlarms))
      this.logger.warn(`alarm ${ALARM_NAMES[type]} is raised: ${ALARM_EXPLANATIONS[type]}`, {
        alarmOf: hexId(memberId),
      });
  }

  warnIfFilling(
    usedBytes: number,
    status: SpaceFacts,
    findGrowingPrefix: () => string | undefined,
    now: number,
  ): void {
    const { quotaBytes } = this;
    const warningLevel = WARNING_FRACTIONS.filter((fraction) => usedBytes > fraction * quotaBytes).length;
    if (warningLevel <= this.#lastWarning.level && now - this.#lastWarning.at < WARNING_REPEAT_MS) return;
    const spaceState = { usedBytes, quotaBytes, ...status };
    if (spaceProblem(spaceState, undefined) === undefined) return;
    const growingPrefix = findGrowingPrefix();
    const { text, remedy } = spaceProblem(spaceState, growingPrefix)!;
    this.#lastWarning = { level: warningLevel, at: now };
    this.logger.warn(`${text}. ${remedy}`, { ...spaceState, prefix: growingPrefix });
  }
}

function subtractAlarms(alarms: readonly Alarm[], others: readonly Alarm[]): Alarm[] {
  return alarms.filter((a) => !others.some((b) => a.type === b.type && a.memberId === b.memberId));
}
