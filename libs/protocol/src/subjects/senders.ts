// This file identifies the sender of a request. Gateways and fan-outs share it, so that both identify a
// sender in the same way.

import { ANONYMOUS_USER } from "./public-subjects";

/** The header in which a NATS client gives its name, in UTF-8 or percent-encoded. */
export const SERVICE_HEADER = "Quorate-Service";
/** The maximum length of the service name that a client gives itself. Longer names are truncated. */
export const SERVICE_CHARACTERS_MAX = 64;

/**
 * Matches characters that a client's service name must not contain. They could corrupt a terminal, the web UI
 * or a metric, or imitate one of Quorate's own labels, such as `(other)`.
 */
const UNSAFE_CHARACTERS = /[^\p{L}\p{M}\p{N} ._:/@+-]/gu;

/**
 * Truncates a client's service name and replaces its unsafe characters, for display. Returns `undefined` for
 * an empty name.
 */
function sanitizeServiceName(name: string): string | undefined {
  return name.trim().slice(0, SERVICE_CHARACTERS_MAX).replace(UNSAFE_CHARACTERS, "_").trimEnd() || undefined;
}

/**
 * Returns the NATS headers that carry a client's service name. The name may be any text, and is sanitized.
 */
export function serviceHeaders(name: string | undefined): Readonly<Record<string, string>> | undefined {
  const sanitizedName = sanitizeServiceName(typeof name === "string" ? name : "");
  return sanitizedName === undefined ? undefined : { [SERVICE_HEADER]: encodeURIComponent(sanitizedName) };
}

/**
 * The last parsed service header. It is cached because most requests have the same header as the previous
 * request.
 */
let lastParsedHeader: { readonly header: string; readonly name: string | undefined } | undefined;

/** Returns the name in a value of {@link SERVICE_HEADER}. */
export function parseServiceHeader(header: string | undefined): string | undefined {
  if (header === undefined) return undefined;
  if (header !== lastParsedHeader?.header) {
    const name = sanitizeServiceName(percentDecoded(header));
    // The name is copied, because in V8 a substring keeps the whole header string in memory.
    lastParsedHeader = { header, name: name && Array.from(name).join("") };
  }
  return lastParsedHeader.name;
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/**
 * Identifies a flow, a group of requests that gets one share of a fair queue. The key has two levels: the
 * client, and the service or connection within that client.
 */
export type FlowKey = readonly [client: string, part: string];

/** What is known about the sender of a request. */
export interface Sender {
  /** The authenticated user. Set while authentication is on. */
  readonly caller?: { readonly user: string } | undefined;
  /** The name in the sender's TLS client certificate. */
  readonly certifiedName?: string | undefined;
  /** The sender's network address or NATS inbox. Absent for calls that the gateway makes itself. */
  readonly address?: string | undefined;
  /** The name that a NATS client gives itself. */
  readonly service?: string | undefined;
}

/** Begins the client part of a flow key if the client is an authenticated user. */
const USER_PREFIX = "user ";
/**
 * Matches the inbox prefix of a NATS client that has logged in to the broker as a user: see
 * {@link callerFromReplySubject}. The inboxes of other clients end with a random name.
 */
const USER_INBOX_PATTERN = /^quorate\.[^.]+\.inbox\.[^.]+$/;

/**
 * Returns the key by which the fair queues group a sender's requests. A client is identified by its user,
 * else by the name in its certificate, else by its host, so that opening more connections gains nothing. A
 * service name is unauthenticated, so it only separates requests within a client, like a connection.
 */
export function flowOfSender({ caller, certifiedName, address = "", service }: Sender): FlowKey {
  const user = caller?.user || certifiedName;
  if (user !== undefined) return [USER_PREFIX + user, address];
  return [hostOf(address), service === undefined ? address : `service ${service}`];
}

/** Returns whether the client part of a flow key is an authenticated user. */
export function isUser(client: string): boolean {
  return client.startsWith(USER_PREFIX);
}

/**
 * Returns the host part of a sender's address. The broker doesn't report a NATS client's host, so such a
 * client is identified by its broker user instead. All NATS clients without a user count as one host, "nats".
 */
export function hostOf(address: string): string {
  const portSeparatorIndex = address.lastIndexOf(":");
  if (portSeparatorIndex >= 0) return address.slice(0, portSeparatorIndex);
  return address.includes(".") && !USER_INBOX_PATTERN.test(address) ? "nats" : address;
}

/**
 * How many characters of an inbox's random name appear in logs and reports. NATS clients generate names of 22
 * characters, but 8 are enough to tell connections apart.
 */
const SHOWN_INBOX_CHARACTERS = 8;

/**
 * Derives an identifier for a NATS caller from its reply subject. The identifier is the same for all requests
 * of a connection: it has the caller's broker user, or else the last characters of the random inbox name.
 * Logs and reports must not show the whole random name, because anyone who knows it can read the caller's
 * responses.
 */
export function callerFromReplySubject(reply: string): string {
  const [firstToken = "", secondToken = "", group, user, randomName = ""] = reply.split(".", 5);
  if (firstToken !== "quorate" || group !== "inbox" || randomName === "")
    return secondToken === "" ? firstToken : `${firstToken}.${secondToken.slice(-SHOWN_INBOX_CHARACTERS)}`;
  const inbox = `${firstToken}.${secondToken}.${group}.${user}`;
  return user === ANONYMOUS_USER ? `${inbox}.${randomName.slice(-SHOWN_INBOX_CHARACTERS)}` : inbox;
}
