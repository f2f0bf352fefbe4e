/** Parses times as people type them: as an age such as `10m`, or as a timestamp. */
import { usageError } from "../../terminal/command-error";

export interface ParsedTime {
  /** Milliseconds since 1970. */
  readonly time: number;
  /**
   * The age in seconds, if the time was given as one. The same text then means a different time in each run.
   */
  readonly age?: number;
}

const UNITS: readonly (readonly [name: RegExp, seconds: number])[] = [
  [/^(?:s|secs?|seconds?)$/, 1],
  [/^(?:m|mins?|minutes?)$/, 60],
  [/^(?:h|hrs?|hours?)$/, 3600],
  [/^(?:d|days?)$/, 86_400],
  [/^(?:w|weeks?)$/, 604_800],
];
const AMOUNT_WITH_UNIT = /(\d+(?:\.\d+)?|an? ) ?([a-z]+) ?/gy;
/**
 * Matches a timestamp as `date`, git and Go print it. A space may replace the `T` and precede the zone, whose
 * name may follow its offset.
 */
const TIMESTAMP =
  /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|UTC|GMT|([+-]\d\d):?(\d\d)?(?: [A-Z]{3,5})?)$/i;

/**
 * The time at which the command started. Ages count from it, so a flag gives the same time whenever it is
 * parsed.
 */
export const STARTED_AT = Math.floor(performance.timeOrigin);

/**
 * Returns the arguments with each age replaced by a timestamp. An age would mean a later time when the
 * command is run again.
 */
export function withAbsoluteTimes(args: readonly string[], now = STARTED_AT): string[] {
  // The name of a plan already contains its timestamp.
  if (args.some((arg) => /^--plan(?:=|$)/.test(arg))) return [...args];
  return args.map((arg, index) => {
    const [, flag = "", text] = /^(--(?:to-time|as-of)=)(.*)$/s.exec(arg) ?? [];
    const value = text ?? (["--to-time", "--as-of"].includes(args[index - 1]!) ? arg : "");
    const seconds = parseAgeSeconds(value);
    return seconds === undefined ? arg : `${flag}${new Date(Math.round(now - seconds * 1000)).toISOString()}`;
  });
}

/**
 * Parses a flag that takes an age or a timestamp.
 *
 * @param orElse What else the flag takes, for the error message.
 * @throws {CommandError} The value is neither.
 */
export function parseTimeFlag(flag: string, value: string, now = STARTED_AT, orElse = ""): ParsedTime {
  const text = value.trim().replaceAll(/\s+/g, " ");
  const seconds = parseAgeSeconds(value);
  if (seconds !== undefined && seconds * 1000 < now)
    return { time: Math.round(now - seconds * 1000), age: seconds };
  const [, day = "", clock, hours, minutes = "00"] = TIMESTAMP.exec(text) ?? [];
  const time = Date.parse(`${day}T${clock}${hours === undefined ? "Z" : `${hours}:${minutes}`}`);
  if (Number.isNaN(time) || !isDay(day))
    throw usageError(
      `${flag} needs ${orElse}an age such as 10m, or a time with its zone, such as 2026-01-31T12:00:00Z, not "${value}"`,
    );
  return { time };
}

/** Returns whether the day exists. `Date` would read the 31st of February as the 3rd of March. */
function isDay(day: string): boolean {
  const date = new Date(`${day}T00:00:00Z`);
  return !Number.isNaN(date.getTime()) && date.toISOString().startsWith(day);
}

/** Parses an age such as `1h30m` or `10 minutes ago`, and returns it in seconds. */
function parseAgeSeconds(value: string): number | undefined {
  const text = value
    .trim()
    .replaceAll(/\s+/g, " ")
    .toLowerCase()
    .replace(/^-| ago$/, "");
  const parts = [...text.matchAll(AMOUNT_WITH_UNIT)];
  if (parts.length === 0 || parts.map(([all]) => all).join("") !== text) return undefined;
  const seconds = parts.reduce((sum, [, amount = "", unit = ""]) => {
    const [, size = NaN] = UNITS.find(([name]) => name.test(unit)) ?? [];
    return sum + size * (amount.startsWith("a") ? 1 : Number(amount));
  }, 0);
  return Number.isNaN(seconds) ? undefined : seconds;
}
