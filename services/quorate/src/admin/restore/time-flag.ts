/** Reads a time as people type it. */
import { usageError } from "../../terminal/command-error";

export interface GivenTime {
  /** Milliseconds since 1970. */
  readonly time: number;
  /** With an age in seconds, the same text means another time at each call. */
  readonly age?: number;
}

const UNITS: readonly (readonly [name: RegExp, seconds: number])[] = [
  [/^(?:s|secs?|seconds?)$/, 1],
  [/^(?:m|mins?|minutes?)$/, 60],
  [/^(?:h|hrs?|hours?)$/, 3600],
  [/^(?:d|days?)$/, 86_400],
  [/^(?:w|weeks?)$/, 604_800],
];
const AMOUNT = /(\d+(?:\.\d+)?|an? ) ?([a-z]+) ?/gy;
/** As `date`, git and Go print it: a space may stand for the `T` and before the zone, whose name may follow its offset. */
const INSTANT =
  /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|UTC|GMT|([+-]\d\d):?(\d\d)?(?: [A-Z]{3,5})?)$/i;

/** Ages count from the start of the command, so each reading of a flag gives the same time. */
export const STARTED_AT = Math.floor(performance.timeOrigin);

/** Returns the arguments with an instant in place of each age, which would mean a later time when they are run again. */
export function withInstants(words: readonly string[], now = STARTED_AT): string[] {
  // The name of a plan has its instant.
  if (words.some((word) => /^--plan(?:=|$)/.test(word))) return [...words];
  return words.map((word, at) => {
    const [, flag = "", text] = /^(--(?:to-time|as-of)=)(.*)$/s.exec(word) ?? [];
    const given = text ?? (["--to-time", "--as-of"].includes(words[at - 1]!) ? word : "");
    const seconds = ageOf(given);
    return seconds === undefined
      ? word
      : `${flag}${new Date(Math.round(now - seconds * 1000)).toISOString()}`;
  });
}

/** @param orElse What else the flag takes, for the message. @throws {CommandError} */
export function timeOf(flag: string, given: string, now = STARTED_AT, orElse = ""): GivenTime {
  const text = given.trim().replaceAll(/\s+/g, " ");
  const seconds = ageOf(given);
  if (seconds !== undefined && seconds * 1000 < now)
    return { time: Math.round(now - seconds * 1000), age: seconds };
  const [, day = "", clock, hours, minutes = "00"] = INSTANT.exec(text) ?? [];
  const time = Date.parse(`${day}T${clock}${hours === undefined ? "Z" : `${hours}:${minutes}`}`);
  if (Number.isNaN(time) || !isDay(day))
    throw usageError(
      `${flag} needs ${orElse}an age such as 10m, or a time with its zone, such as 2026-01-31T12:00:00Z, not "${given}"`,
    );
  return { time };
}

/** Returns whether the day exists. `Date` would read the 31st of February as the 3rd of March. */
function isDay(day: string): boolean {
  const date = new Date(`${day}T00:00:00Z`);
  return !Number.isNaN(date.getTime()) && date.toISOString().startsWith(day);
}

/** Returns the seconds of `1h30m` or `10 minutes ago`. */
function ageOf(given: string): number | undefined {
  const text = given
    .trim()
    .replaceAll(/\s+/g, " ")
    .toLowerCase()
    .replace(/^-| ago$/, "");
  const parts = [...text.matchAll(AMOUNT)];
  if (parts.length === 0 || parts.map(([all]) => all).join("") !== text) return undefined;
  const seconds = parts.reduce((sum, [, amount = "", unit = ""]) => {
    const [, size = NaN] = UNITS.find(([name]) => name.test(unit)) ?? [];
    return sum + size * (amount.startsWith("a") ? 1 : Number(amount));
  }, 0);
  return Number.isNaN(seconds) ? undefined : seconds;
}
