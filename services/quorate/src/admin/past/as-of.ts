import { CommandError } from "../../terminal/command-error";
import { parsePositiveCount } from "../../terminal/whole-number";
import { COMMAND_STARTED_AT, parseTimeFlag, type ParsedTime } from "../restore/time-flag";

/** A point in the past, given as a revision or as a time. */
export type Moment = { readonly revision: number } | ParsedTime;

/**
 * Parses the value of a flag that takes a time or a revision.
 *
 * @throws {CommandError} The value is invalid, or in the future.
 */
export function parseMoment(text: string, now = COMMAND_STARTED_AT, flagName = "--as-of"): Moment {
  if (/^\d+$/.test(text.trim())) return { revision: parsePositiveCount(flagName, text.trim()) };
  const moment = parseTimeFlag(flagName, text, now, "a revision, ");
  // Reject a future time. A wrong time zone would otherwise silently select the current state, and the
  // command would find nothing to do.
  if (moment.time > now + 60_000)
    throw new CommandError(`${flagName} ${text} is in the future: it is ${new Date(now).toISOString()} now.`);
  return moment;
}
