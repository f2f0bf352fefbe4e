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
  #block: HeaderBlock | undefined;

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
    return this.#readBlock()?.headers;
  }

  get noResponders(): boolean {
    return this.#readBlock()?.status === NO_RESPONDERS_STATUS;
  }

  #readBlock(): HeaderBlock | undefined {
    if (this.#block !== undefined) return this.#block;
    const bytes = rawHeaderBlock(this.message);
    return bytes === undefined ? undefined : (this.#block = readHeaderBlock(bytes));
  }
}

/**
 * Converts headers to those of the `nats` package. They encode themselves, so connections of that package's
 * successor accept them too.
 */
export function toNatsHeaders(headers: Headers): MsgHdrs {
  const result = newHeaders();
  for (const [name, value] of Object.entries(headers)) result.set(name, value);
  return result;
}
