// Who a client is. Gateways and fan-outs must agree on it.

import { ANONYMOUS_USER } from "./public-subjects";

/** The header in which a NATS client gives its name, in UTF-8 or percent-encoded. */
export const SERVICE_HEADER = "Quorate-Service";
export const SERVICE_CHARACTERS_MAX = 64;

/** What could disturb a terminal, a page or a metric, or pass for one of our own names, such as `(other)`. */
const UNSAFE = /[^\p{L}\p{M}\p{N} ._:/@+-]/gu;

/** Returns the name as it is shown, or `undefined` for an empty one. */
function safeName(name: string): string | undefined {
  return name.trim().slice(0, SERVICE_CHARACTERS_MAX).replace(UNSAFE, "_").trimEnd() || undefined;
}

/** Returns the header for a name. Any text is allowed. */
export function serviceHeaders(name: string | undefined): Readonly<Record<string, string>> | undefined {
  const safe = safeName(typeof name === "string" ? name : "");
  return safe === undefined ? undefined : { [SERVICE_HEADER]: encodeURIComponent(safe) };
}

/** Most requests have the same header as the one before. */
let last: { readonly header: string; readonly name: string | undefined } | undefined;

/** Returns the name in a value of {@link SERVICE_HEADER}. */
export function serviceOf(header: string | undefined): string | undefined {
  if (header === undefined) return undefined;
  if (header !== last?.header) {
    const name = safeName(percentDecoded(header));
    // Copied, because a part of a string keeps the whole header in memory.
    last = { header, name: name && Array.from(name).join("") };
  }
  return last.name;
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** Who takes turns with others: the client, and inside it each service or connection. */
export type Share = readonly [client: string, part: string];

/** What is known about the sender of a request. */
export interface Sender {
  readonly caller?: { readonly user: string } | undefined;
  readonly certifiedName?: string | undefined;
  /** The gateway's own calls have none. */
  readonly address?: string | undefined;
  /** The name that a NATS client gives itself. */
  readonly service?: string | undefined;
}

const USER = "user ";
/** The inbox of a NATS client that has a user at the broker, see {@link inboxOf}. Other inboxes end with a random name. */
const USERS_INBOX = /^quorate\.[^.]+\.inbox\.[^.]+$/;

/**
 * A client is its user, else the name in its certificate, else its host, so that opening connections gains nothing. Anybody can claim
 * the name of a service, so a name counts only as much as a connection.
 */
export function shareOfSender({ caller, certifiedName, address = "", service }: Sender): Share {
  const user = caller?.user || certifiedName;
  if (user !== undefined) return [USER + user, address];
  return [hostOf(address), service === undefined ? address : `service ${service}`];
}

/** True if the client of this share has proved who it is. */
export function isUser(client: string): boolean {
  return client.startsWith(USER);
}

/** The broker tells no host. So a NATS client has its user at the broker instead, and all others count as one. */
export function hostOf(address: string): string {
  const portAt = address.lastIndexOf(":");
  if (portAt >= 0) return address.slice(0, portAt);
  return address.includes(".") && !USERS_INBOX.test(address) ? "nats" : address;
}

/** Enough to tell connections apart. The names that NATS clients make have 22 characters. */
const NAME_CHARACTERS = 8;

/**
 * Names the caller by what the reply subjects of its connection share: the broker's user, or without one the end of the inbox's name.
 * Whoever knows that whole name can hear the responses, so logs and reports must not show it.
 */
export function inboxOf(reply: string): string {
  const [root = "", second = "", group, user, name = ""] = reply.split(".", 5);
  if (root !== "quorate" || group !== "inbox" || name === "")
    return second === "" ? root : `${root}.${second.slice(-NAME_CHARACTERS)}`;
  const inbox = `${root}.${second}.${group}.${user}`;
  return user === ANONYMOUS_USER ? `${inbox}.${name.slice(-NAME_CHARACTERS)}` : inbox;
}
