import type { Caller } from "@quorate/auth";
import type { CallContext } from "./api-method";

/** Who takes turns with others: the client, and inside it each connection. */
export type Share = readonly [client: string, connection: string];

/** What is known about the sender of a request. */
export interface Sender {
  readonly caller?: Caller | undefined;
  readonly certifiedName?: string | undefined;
  /** The gateway's own calls have none. */
  readonly address?: string | undefined;
}

/** The inbox of a NATS client that has a user at the broker, see `inboxOf`. Other inboxes end with a random name. */
const USERS_INBOX = /^quorate\.[^.]+\.inbox\.[^.]+$/;

/**
 * A client is its user, else the name in its certificate. Without both it is its host, so that opening connections gains nothing. The
 * broker tells no host, so all nameless NATS clients count as one.
 */
export function shareOfSender({ caller, certifiedName, address = "" }: Sender): Share {
  const name = caller?.user || certifiedName;
  if (name !== undefined) return [`user ${name}`, address];
  const portAt = address.lastIndexOf(":");
  if (portAt >= 0) return [address.slice(0, portAt), address];
  return [address.includes(".") && !USERS_INBOX.test(address) ? "nats" : address, address];
}

export function shareOf({ caller, certifiedName, client }: CallContext): Share {
  return shareOfSender({ caller, certifiedName, address: client?.address });
}
