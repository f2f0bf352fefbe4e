import type { LinkMessage, Headers } from "@quorate/transport";
import { type Msg, headers as newHeaders, type MsgHdrs } from "nats";
import { rawHeaderBlock } from "./client-internals";
import { readHeaderBlock, type HeaderBlock } from "./header-block";

/** The broker's status for a request without subscribers. */
const NO_RESPONDERS_STATUS = 503;

/**
 * A received message as {@link LinkMessage}. Headers are decoded only when they are read, because most
 * responses need only the payload.
 */
export class NatsMessage implements LinkMessage {
  #headerBlock: HeaderBlock | undefined;

  constructor(private readonly message: Msg) {}

  get subject(): string {
    return this.message.subject;
  }

  get payload(): Uint8Array {
    return this.message.data;
  }

  get reply(): string | undefined {
    const reply = this.message.reply;
    return reply === undefined || reply === "" ? undefined : reply;
  }

  get headers(): Headers | undefined {
    return this.#readHeaderBlock()?.headers;
  }

  get noResponders(): boolean {
    return this.#readHeaderBlock()?.status === NO_RESPONDERS_STATUS;
  }

  #readHeaderBlock(): HeaderBlock | undefined {
    if (this.#headerBlock !== undefined) return this.#headerBlock;
    const bytes = rawHeaderBlock(this.message);
    return bytes === undefined ? undefined : (this.#headerBlock = readHeaderBlock(bytes));
  }
}

/**
 * Converts headers to the header object of the `nats` package. That object has its own `encode` method. So it
 * also works with a connection that a newer NATS client package has created.
 */
export function toNatsHeaders(headers: Headers): MsgHdrs {
  const natsHeaders = newHeaders();
  for (const [name, value] of Object.entries(headers)) natsHeaders.set(name, value);
  return natsHeaders;
}
