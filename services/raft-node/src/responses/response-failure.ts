import { type ActorRef, messageOf } from "@quorate/base";
import { isRequestFault } from "../disk/corruption";
import type { ResponseFailedReport } from "../messages/applier-messages";

/**
 * Reports an exception that was thrown while a response was being built.
 *
 * @returns The error message for the client.
 * @throws The same exception, if the error is fatal for this member.
 */
export function reportResponseFailure(
  reports: ActorRef<ResponseFailedReport>,
  requestDescription: string,
  error: unknown,
): string {
  if (!isRequestFault(error)) throw error;
  const why = messageOf(error);
  reports.tell({ kind: "answer-failed", what: requestDescription, why });
  return `the answer could not be made: ${why}`;
}
