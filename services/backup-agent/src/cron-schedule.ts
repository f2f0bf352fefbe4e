import { Cron } from "croner";

/** The schedule of a recurring backup or verification run. */
export interface RunSchedule {
  /**
   * Returns the first scheduled time after `time`, or `undefined` if there is no further run. Times are
   * milliseconds since 1970.
   */
  after(time: number): number | undefined;
}

/** The pattern for a run that never happens. */
export const SCHEDULE_OFF = "off";

const EVERY_PATTERN = /^@every\s+(?<duration>(?:\d+(?:\.\d+)?[dhms])+)$/i;
const UNIT_MS: Readonly<Record<string, number>> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000 };
const INTERVAL_MS_MIN = 1000;

/**
 * Returns the schedule for a cron pattern with five fields, or with six fields of which the first is the
 * seconds. Steps such as `0/5`, shortcuts such as `@daily`, and intervals such as `@every 1h30m` are
 * supported too.
 *
 * @throws {TypeError} The pattern or the time zone is invalid; see {@link cronFault}.
 */
export function cronSchedule(pattern: string, timeZone: string): RunSchedule {
  if (pattern === SCHEDULE_OFF) return { after: () => undefined };
  if (/^@every\b/i.test(pattern)) return intervalSchedule(pattern);
  const cron = new Cron(pattern, { paused: true, timezone: timeZone, sloppyRanges: true });
  return { after: (time) => cron.nextRun(new Date(time))?.getTime() };
}

/**
 * Returns what is wrong with a cron pattern, or `undefined` if the pattern is valid.
 *
 * @param now Milliseconds since 1970.
 */
export function cronFault(pattern: string, timeZone: string, now = Date.now()): string | undefined {
  try {
    const nextRunAt = cronSchedule(pattern, timeZone).after(now);
    return nextRunAt === undefined && pattern !== SCHEDULE_OFF
      ? `this date never comes. For no such runs, write "${SCHEDULE_OFF}"`
      : undefined;
  } catch (error) {
    return error instanceof Error ? error.message.replace(/^CronPattern: /, "") : String(error);
  }
}

/**
 * Returns the schedule for an `@every` pattern. Runs are aligned to multiples of the interval since 1970, so
 * that a restart or a change of the active agent doesn't shift the runs.
 */
function intervalSchedule(pattern: string): RunSchedule {
  const duration = EVERY_PATTERN.exec(pattern.trim())?.groups?.["duration"]?.toLowerCase() ?? "";
  let intervalMs = 0;
  for (const [, amount, unit] of duration.matchAll(/([\d.]+)([dhms])/g))
    intervalMs += Number(amount) * UNIT_MS[unit!]!;
  if (!(intervalMs >= INTERVAL_MS_MIN))
    throw new TypeError("@every needs a time of at least one second, such as 90s, 1h30m or 2d");
  return { after: (time) => (Math.floor(time / intervalMs) + 1) * intervalMs };
}
