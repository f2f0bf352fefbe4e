import { headerOf } from "../header-of";
import type { Headers, InboundMessage } from "../transport";

const HEADER = "Quorate-Takes-Parts";

/** The header of a request whose sender joins answers in parts. */
export const TAKES_PARTS: Headers = { [HEADER]: "true" };

/**
 * The reply subject of a request by {@link TransportCore}: an inbox with an id of 22 characters, `r`, and the number of
 * the request. Other NATS clients have such an id, or one for each request, in the last two places.
 */
const REPLY_OF_TRANSPORT = /\.[0-9A-Z]{22}\.r\.[0-9a-z]{1,11}$/;

/**
 * True if the sender of `request` joins an answer in parts. To any other client, each part would look like a whole
 * answer. Clients of earlier versions don't send the header, so their reply subject counts too.
 */
export function takesParts({ reply, headers }: Pick<InboundMessage, "reply" | "headers">): boolean {
  return (
    (reply !== undefined && REPLY_OF_TRANSPORT.test(reply)) ||
    headerOf(headers, HEADER.toLowerCase()) === "true"
  );
}
