import { type InboundMessage, takesParts } from "@quorate/transport";

/** The sender of a request, as far as its answer needs it. */
export interface NatsCaller {
  readonly reply: string;
  /** False: a plain NATS client, which takes an answer in one message only. */
  readonly takesParts: boolean;
  /** Counts the request as failed, for service discovery. */
  readonly countError: (why: string) => void;
}

/** @returns `undefined` for a message without a reply subject. */
export function callerOf(message: InboundMessage, countError: (why: string) => void): NatsCaller | undefined {
  const { reply } = message;
  return reply === undefined ? undefined : { reply, takesParts: takesParts(message), countError };
}
