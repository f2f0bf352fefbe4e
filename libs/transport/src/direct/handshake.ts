import { createHmac, timingSafeEqual } from "node:crypto";
import { decodeUtf8, utf8 } from "@quorate/base";
import type { Headers } from "../transport";
import { ADDRESSES_MAX } from "./peer-channels";

/**
 * The handshake in which two processes agree on a direct connection. The broker delivers both messages, so
 * its permissions apply:
 *
 * 1. The sender adds a *hello* with a secret to a message. Only the process that may subscribe to its subject
 *    gets it.
 * 2. The receiver sends an *offer* with a second secret to the sender's inbox, where only the sender may
 *    subscribe.
 *
 * The key is derived from both secrets. It proves that one side may publish on the subject, and that the
 * other side receives there.
 */

/** The name of the header that carries a hello. Releases that don't know it ignore it. */
export const HELLO_HEADER = "Quorate-Direct";

export interface DirectHello {
  /** The sequence number, which distinguishes the hellos of one sender. */
  readonly number: number;
  readonly inbox: string;
  readonly secret: string;
}

/** The response to a hello. It is sent as JSON, so the names of its fields are part of the protocol. */
export interface Offer {
  /** The number of the hello to which this offer responds. */
  readonly greeting: number;
  readonly id: string;
  readonly secret: string;
  /** The inbox of the offering side. */
  readonly inbox: string;
  readonly addresses: readonly string[];
}

const SECRET = /^[\w-]{16,64}$/;

export function encodeHello({ number, inbox, secret }: DirectHello): string {
  return `${number} ${secret} ${inbox}`;
}

/**
 * Reads the hello from a message's headers. Returns `undefined` if there is none, or it has an unknown
 * format.
 */
export function readHello(headers: Headers | undefined): DirectHello | undefined {
  const text = headers?.[HELLO_HEADER];
  if (text === undefined) return undefined;
  const [number = "", secret = "", inbox = "", ...extraFields] = text.split(" ");
  if (!/^\d{1,15}$/.test(number) || !SECRET.test(secret) || inbox === "" || extraFields.length > 0)
    return undefined;
  return { number: Number(number), secret, inbox };
}

export function encodeOffer(offer: Offer): Uint8Array {
  return utf8(JSON.stringify(offer));
}

/** Decodes an offer. Returns `undefined` if it has an unknown format. */
export function decodeOffer(payload: Uint8Array): Offer | undefined {
  let offer: Partial<Record<keyof Offer, unknown>> | null;
  try {
    offer = JSON.parse(decodeUtf8(payload)) as typeof offer;
  } catch {
    return undefined;
  }
  const { greeting, id, secret, inbox, addresses } = offer ?? {};
  if (typeof greeting !== "number" || typeof inbox !== "string" || inbox === "") return undefined;
  if (typeof id !== "string" || !SECRET.test(id)) return undefined;
  if (typeof secret !== "string" || !SECRET.test(secret)) return undefined;
  if (!Array.isArray(addresses) || addresses.length > ADDRESSES_MAX) return undefined;
  if (!addresses.every((address) => typeof address === "string")) return undefined;
  return { greeting, id, secret, inbox, addresses };
}

/** Derives the key of a channel from the secrets of the hello and of the offer. */
export function channelKey(helloSecret: string, offerSecret: string): Uint8Array {
  return createHmac("sha256", helloSecret).update(offerSecret).digest();
}

/**
 * Returns an HMAC that proves knowledge of `key` without revealing it. Each side and step must have a `text`
 * of its own.
 */
export function createProof(key: Uint8Array, text: string): string {
  return createHmac("sha256", key).update(text).digest("base64url");
}

export function verifyProof(proof: string, key: Uint8Array, text: string): boolean {
  const actual = Buffer.from(proof);
  const expected = Buffer.from(createProof(key, text));
  return actual.length === expected.length && timingSafeEqual(actual, expected);
}
