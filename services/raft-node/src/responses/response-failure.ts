import { type ActorRef, messageOf } from "@quorate/base";
import { isRequestFault } from "../disk/corruption";
import type { ResponseFailedReport } from "../messages/applier-messages";

/**
 * Reports an exception that was thrown while a response was made.
 *
 * @returns The reason for the client.
 * @throws The exception itself, if this member must not go on.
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
