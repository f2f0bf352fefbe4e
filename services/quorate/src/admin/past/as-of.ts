import { CommandError } from "../../terminal/command-error";
import { countOf } from "../../terminal/whole-number";
import { STARTED_AT, timeOf, type GivenTime } from "../restore/time-flag";

export type Moment = { readonly revision: number } | GivenTime;

/** Reads the value of a flag that takes a time or a revision. @throws {CommandError} */
export function momentOf(given: string, now = STARTED_AT, flag = "--as-of"): Moment {
  if (/^\d+$/.test(given.trim())) return { revision: countOf(flag, given.trim()) };
  const moment = timeOf(flag, given, now, "a revision, ");
  // A wrong time zone would otherwise look like a plan with nothing to do.
  if (moment.time > now + 60_000)
    throw new CommandError(`${flag} ${given} is in the future: it is ${new Date(now).toISOString()} now.`);
  return moment;
}
