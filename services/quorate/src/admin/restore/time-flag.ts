/** A time that the user typed, either as an age such as `10m` or as a timestamp. */
import { usageError } from "../../terminal/command-error";

export interface ParsedTime {
  /** Milliseconds since 1970. */
  readonly time: number;
  /**
   * The age in seconds, if the user gave an age such as `10m`. Such a value means a different time in each
   * run.
   */
  readonly age?: number;
}

const AGE_UNITS: readonly (readonly [name: RegExp, seconds: number])[] = [
  [/^(?:s|secs?|seconds?)$/, 1],
  [/^(?:m|mins?|minutes?)$/, 60],
  [/^(?:h|hrs?|hours?)$/, 3600],
  [/^(?:d|days?)$/, 86_400],
  [/^(?:w|weeks?)$/, 604_800],
];
const AMOUNT_WITH_UNIT = /(\d+(?:\.\d+)?|an? ) ?([a-z]+) ?/gy;
/**
 * Matches a timestamp as `date`, git and Go print it. A space may replace the `T`, and may precede the zone
 * offset. The zone's name may follow the offset.
 */
const TIMESTAMP =
  /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|UTC|GMT|([+-]\d\d):?(\d\d)?(?: [A-Z]{3,5})?)$/i;

/**
 * The time at which the command started. Ages such as `10m` count back from this time, so a flag gives the
 * same result whenever it is parsed.
 */
export const STARTED_AT = Math.floor(performance.timeOrigin);

/**
 * Returns the command-line arguments with each age, such as `10m`, replaced by a timestamp. An age would mean
 * a later time if the user ran the suggested command afterwards.
 */
export function withAbsoluteTimes(args: readonly string[], now = STARTED_AT): string[] {
  // With `--plan`, nothing needs replacing: the plan's name already contains its timestamp.
  if (args.some((arg) => /^--plan(?:=|$)/.test(arg))) return [...args];
  return args.map((arg, index) => {
    const [, flag = "", inlineValue] = /^(--(?:to-time|as-of)=)(.*)$/s.exec(arg) ?? [];
    const value = inlineValue ?? (["--to-time", "--as-of"].includes(args[index - 1]!) ? arg : "");
    const seconds = parseAgeSeconds(value);
    return seconds === undefined ? arg : `${flag}${new Date(Math.round(now - seconds * 1000)).toISOString()}`;
  });
}

/**
 * Parses a flag that takes an age or a timestamp.
 *
 * @param otherFormsText What else the flag takes, for the error message.
 * @throws {CommandError} The value is neither.
 */
export function parseTimeFlag(
  flag: string,
  value: string,
  now = STARTED_AT,
  otherFormsText = "",
): ParsedTime {
  const text = value.trim().replaceAll(/\s+/g, " ");
  const seconds = parseAgeSeconds(value);
  if (seconds !== undefined && seconds * 1000 < now)
    return { time: Math.round(now - seconds * 1000), age: seconds };
  const [, day = "", timeOfDay, offsetHours, offsetMinutes = "00"] = TIMESTAMP.exec(text) ?? [];
  const time = Date.parse(
    `${day}T${timeOfDay}${offsetHours === undefined ? "Z" : `${offsetHours}:${offsetMinutes}`}`,
  );
  if (Number.isNaN(time) || !isValidDate(day))
    throw usageError(
      `${flag} needs ${otherFormsText}an age such as 10m, or a time with its zone, such as 2026-01-31T12:00:00Z, not "${value}"`,
    );
  return { time };
}

/** Returns whether the day exists. `Date` would read the 31st of February as the 3rd of March. */
function isValidDate(day: string): boolean {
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
  if (parts.length === 0 || parts.map(([matchedText]) => matchedText).join("") !== text) return undefined;
  const seconds = parts.reduce((sum, [, amount = "", unit = ""]) => {
    const [, unitSeconds = NaN] = AGE_UNITS.find(([name]) => name.test(unit)) ?? [];
    return sum + unitSeconds * (amount.startsWith("a") ? 1 : Number(amount));
  }, 0);
  return Number.isNaN(seconds) ? undefined : seconds;
}
