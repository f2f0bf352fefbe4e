/** A time that the user typed, either as an age such as `10m` or as a timestamp. */
import { usageError } from "../../terminal/command-error";

export interface ParsedTime {
  /** Milliseconds since 1970. */
  readonly time: number;
  /**
   * Set if the user gave an age such as `10m` instead of a timestamp: that age, in seconds. An age means a
   * different time in each run of the command.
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
const AMOUNT_WITH_UNIT_PATTERN = /(\d+(?:\.\d+)?|an? ) ?([a-z]+) ?/gy;
/**
 * Matches a timestamp as `date`, git and Go print it. A space may replace the `T`, and may precede the zone
 * offset. The zone's name may follow the offset.
 */
const TIMESTAMP_PATTERN =
  /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|UTC|GMT|([+-]\d\d):?(\d\d)?(?: [A-Z]{3,5})?)$/i;

/**
 * The time at which the command started. Ages such as `10m` count back from this time, so a flag gives the
 * same result whenever it is parsed.
 */
export const COMMAND_STARTED_AT = Math.floor(performance.timeOrigin);

/**
 * Returns the command-line arguments with each age, such as `10m`, replaced by a timestamp. The result is for
 * commands that are suggested to the user. The user runs them later, when the same age would mean a later
 * time.
 */
export function withAbsoluteTimes(args: readonly string[], now = COMMAND_STARTED_AT): string[] {
  // With `--plan`, the ages can stay. The plan name that follows this flag already contains the absolute
  // time.
  if (args.some((arg) => /^--plan(?:=|$)/.test(arg))) return [...args];
  return args.map((arg, index) => {
    const [, flagWithEquals = "", inlineValue] = /^(--(?:to-time|as-of)=)(.*)$/s.exec(arg) ?? [];
    const value = inlineValue ?? (["--to-time", "--as-of"].includes(args[index - 1]!) ? arg : "");
    const ageSeconds = parseAgeSeconds(value);
    return ageSeconds === undefined
      ? arg
      : `${flagWithEquals}${new Date(Math.round(now - ageSeconds * 1000)).toISOString()}`;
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
  now = COMMAND_STARTED_AT,
  otherFormsText = "",
): ParsedTime {
  const text = value.trim().replaceAll(/\s+/g, " ");
  const ageSeconds = parseAgeSeconds(value);
  if (ageSeconds !== undefined && ageSeconds * 1000 < now)
    return { time: Math.round(now - ageSeconds * 1000), age: ageSeconds };
  const [, day = "", timeOfDay, offsetHours, offsetMinutes = "00"] = TIMESTAMP_PATTERN.exec(text) ?? [];
  const epochMs = Date.parse(
    `${day}T${timeOfDay}${offsetHours === undefined ? "Z" : `${offsetHours}:${offsetMinutes}`}`,
  );
  if (Number.isNaN(epochMs) || !isValidDate(day))
    throw usageError(
      `${flag} needs ${otherFormsText}an age such as 10m, or a time with its zone, such as 2026-01-31T12:00:00Z, not "${value}"`,
    );
  return { time: epochMs };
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
  const amountMatches = [...text.matchAll(AMOUNT_WITH_UNIT_PATTERN)];
  if (amountMatches.length === 0 || amountMatches.map(([matchedText]) => matchedText).join("") !== text)
    return undefined;
  const seconds = amountMatches.reduce((sum, [, amount = "", unit = ""]) => {
    const [, unitSeconds = NaN] = AGE_UNITS.find(([name]) => name.test(unit)) ?? [];
    return sum + unitSeconds * (amount.startsWith("a") ? 1 : Number(amount));
  }, 0);
  return Number.isNaN(seconds) ? undefined : seconds;
}
