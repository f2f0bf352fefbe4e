/** Reads the value of `--as-of` as people type it. */
import { usageError } from "../../terminal/command-error";
import { countOf, timeOf } from "../restore/restore-flags";

export type Moment =
  | { readonly revision: number }
  /** With an `age` in seconds, the same text means another time at each call. */
  | { readonly time: number; readonly age?: number };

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

/** @throws {CommandError} */
export function momentOf(given: string, now = Date.now()): Moment {
  const text = given.trim().replaceAll(/\s+/g, " ");
  if (/^\d+$/.test(text)) return { revision: countOf("--as-of", text) };
  const seconds = durationOf(text.toLowerCase().replace(/^-| ago$/, ""));
  if (seconds !== undefined && seconds * 1000 < now)
    return { time: Math.round(now - seconds * 1000), age: seconds };
  const [, day, clock, hours, minutes = "00"] = INSTANT.exec(text) ?? [];
  const standard =
    day === undefined ? given : `${day}T${clock}${hours === undefined ? "Z" : `${hours}:${minutes}`}`;
  const time = timeOf("--as-of", standard, "a revision, an age such as 10m, or ");
  // A wrong time zone would otherwise look like a plan with nothing to do.
  if (time > now + 60_000)
    throw usageError(`--as-of ${given} is in the future: it is ${new Date(now).toISOString()} now.`);
  return { time };
}

/** Returns the seconds of `1h30m` or `10 minutes`. */
function durationOf(text: string): number | undefined {
  const parts = [...text.matchAll(AMOUNT)];
  if (parts.length === 0 || parts.map(([all]) => all).join("") !== text) return undefined;
  const seconds = parts.reduce((sum, [, amount = "", unit = ""]) => {
    const [, size = NaN] = UNITS.find(([name]) => name.test(unit)) ?? [];
    return sum + size * (amount.startsWith("a") ? 1 : Number(amount));
  }, 0);
  return Number.isNaN(seconds) ? undefined : seconds;
}
