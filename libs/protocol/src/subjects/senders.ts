// Identifies the sender of a request. Gateways and fan-outs must agree on it.

import { ANONYMOUS_USER } from "./public-subjects";

/** The header in which a NATS client gives its name, in UTF-8 or percent-encoded. */
export const SERVICE_HEADER = "Quorate-Service";
export const SERVICE_CHARACTERS_MAX = 64;

/**
 * Matches characters that could corrupt a terminal, the web UI or a metric, or imitate one of our own names,
 * such as `(other)`.
 */
const UNSAFE_CHARACTERS = /[^\p{L}\p{M}\p{N} ._:/@+-]/gu;

/** Returns the name as it is shown, or `undefined` for an empty one. */
function safeName(name: string): string | undefined {
  return name.trim().slice(0, SERVICE_CHARACTERS_MAX).replace(UNSAFE_CHARACTERS, "_").trimEnd() || undefined;
}

/** Returns the header for a name. Any text is allowed. */
export function serviceHeaders(name: string | undefined): Readonly<Record<string, string>> | undefined {
  const safe = safeName(typeof name === "string" ? name : "");
  return safe === undefined ? undefined : { [SERVICE_HEADER]: encodeURIComponent(safe) };
}

/** Caches the last parsed header, because most requests have the same one as the request before. */
let lastParsed: { readonly header: string; readonly name: string | undefined } | undefined;

/** Returns the name in a value of {@link SERVICE_HEADER}. */
export function parseServiceHeader(header: string | undefined): string | undefined {
  if (header === undefined) return undefined;
  if (header !== lastParsed?.header) {
    const name = safeName(percentDecoded(header));
    // Copied, because a part of a string keeps the whole header in memory.
    lastParsed = { header, name: name && Array.from(name).join("") };
  }
  return lastParsed.name;
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** Identifies a flow of a fair queue, on two levels: the client, and within it the service or connection. */
export type FlowKey = readonly [client: string, part: string];

/** What is known about the sender of a request. */
export interface Sender {
  readonly caller?: { readonly user: string } | undefined;
  readonly certifiedName?: string | undefined;
  /** The gateway's own calls have none. */
  readonly address?: string | undefined;
  /** The name that a NATS client gives itself. */
  readonly service?: string | undefined;
}

const USER_PREFIX = "user ";
/**
 * Matches the inbox of a NATS client that has a user at the broker, see {@link callerFromReplySubject}. Other
 * inboxes end with a random name.
 */
const USERS_INBOX = /^quorate\.[^.]+\.inbox\.[^.]+$/;

/**
 * Returns a sender's flow in the fair queues. A client is identified by its user, else by the name in its
 * certificate, else by its host, so that opening more connections gains nothing. Anybody can claim the name
 * of a service, so a name counts only as much as a connection.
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
 * Returns the host of a sender's address. The broker reports no host, so a NATS client is identified by its
 * user at the broker instead, and those without one all count as one host.
 */
export function hostOf(address: string): string {
  const portAt = address.lastIndexOf(":");
  if (portAt >= 0) return address.slice(0, portAt);
  return address.includes(".") && !USERS_INBOX.test(address) ? "nats" : address;
}

/**
 * How many characters of an inbox's random name are shown, which is enough to distinguish connections. The
 * names that NATS clients generate have 22.
 */
const NAME_CHARACTERS = 8;

/**
 * Identifies a NATS caller by the part that all reply subjects of its connection share: the broker's user, or
 * else the end of the inbox's name. Anyone who knows that whole name can read the responses, so logs and
 * reports must not show it.
 */
export function callerFromReplySubject(reply: string): string {
  const [root = "", second = "", group, user, name = ""] = reply.split(".", 5);
  if (root !== "quorate" || group !== "inbox" || name === "")
    return second === "" ? root : `${root}.${second.slice(-NAME_CHARACTERS)}`;
  const inbox = `${root}.${second}.${group}.${user}`;
  return user === ANONYMOUS_USER ? `${inbox}.${name.slice(-NAME_CHARACTERS)}` : inbox;
}
