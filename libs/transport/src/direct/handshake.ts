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

/**
 * The header that carries a hello: a sender's request for a direct connection to the message's receiver.
 * Older releases ignore the header.
 */
export const HELLO_HEADER = "Quorate-Direct";

/** A sender's request for a direct connection to the receiver of a subject. */
export interface DirectHello {
  /** The sequence number, which distinguishes the hellos of one sender. */
  readonly number: number;
  /** The sender's inbox, to which the receiver sends its offer. */
  readonly inbox: string;
  /** One of the two secrets from which the connection's key is derived. */
  readonly secret: string;
}

/**
 * A receiver's offer of a direct connection, in response to a sender's request (hello). The offer is sent as
 * JSON, so its field names are part of the protocol.
 */
export interface Offer {
  /** The sequence number of the hello (the request for a direct connection) to which this offer responds. */
  readonly greeting: number;
  /** Identifies the offer when the sender accepts it. */
  readonly id: string;
  /** The receiver's secret. The connection's key is derived from it and from the hello's secret. */
  readonly secret: string;
  /** The inbox of the offering side. */
  readonly inbox: string;
  /** The addresses at which the offering side listens for direct connections. */
  readonly addresses: readonly string[];
}

const SECRET_FORMAT = /^[\w-]{16,64}$/;

export function encodeHello({ number, inbox, secret }: DirectHello): string {
  return `${number} ${secret} ${inbox}`;
}

/**
 * Reads a sender's request for a direct connection (its hello) from a message's headers. Returns `undefined`
 * if the header is missing or has an unknown format.
 */
export function readHello(headers: Headers | undefined): DirectHello | undefined {
  const text = headers?.[HELLO_HEADER];
  if (text === undefined) return undefined;
  const [sequenceText = "", secret = "", inbox = "", ...extraFields] = text.split(" ");
  if (
    !/^\d{1,15}$/.test(sequenceText) ||
    !SECRET_FORMAT.test(secret) ||
    inbox === "" ||
    extraFields.length > 0
  )
    return undefined;
  return { number: Number(sequenceText), secret, inbox };
}

export function encodeOffer(offer: Offer): Uint8Array {
  return utf8(JSON.stringify(offer));
}

/** Decodes a receiver's offer of a direct connection. Returns `undefined` if the format is unknown. */
export function decodeOffer(payload: Uint8Array): Offer | undefined {
  let offer: Partial<Record<keyof Offer, unknown>> | null;
  try {
    offer = JSON.parse(decodeUtf8(payload)) as typeof offer;
  } catch {
    return undefined;
  }
  const { greeting, id, secret, inbox, addresses } = offer ?? {};
  if (typeof greeting !== "number" || typeof inbox !== "string" || inbox === "") return undefined;
  if (typeof id !== "string" || !SECRET_FORMAT.test(id)) return undefined;
  if (typeof secret !== "string" || !SECRET_FORMAT.test(secret)) return undefined;
  if (!Array.isArray(addresses) || addresses.length > ADDRESSES_MAX) return undefined;
  if (!addresses.every((address) => typeof address === "string")) return undefined;
  return { greeting, id, secret, inbox, addresses };
}

/**
 * Derives the shared key of a direct connection from the two secrets of its handshake: the sender's (from the
 * hello) and the receiver's (from the offer).
 */
export function channelKey(helloSecret: string, offerSecret: string): Uint8Array {
  return createHmac("sha256", helloSecret).update(offerSecret).digest();
}

/**
 * Returns an HMAC that proves knowledge of `key` without revealing the key. Each side and each step of a
 * handshake must use a different `text`.
 */
export function createProof(key: Uint8Array, text: string): string {
  return createHmac("sha256", key).update(text).digest("base64url");
}

export function verifyProof(proof: string, key: Uint8Array, text: string): boolean {
  const actual = Buffer.from(proof);
  const expected = Buffer.from(createProof(key, text));
  return actual.length === expected.length && timingSafeEqual(actual, expected);
}
