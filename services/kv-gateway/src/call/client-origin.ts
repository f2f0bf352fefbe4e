import { ANONYMOUS_USER } from "@quorate/wire";

/** Where a request comes from. */
export interface ClientOrigin {
  readonly protocol: "grpc" | "http" | "nats";
  /** IP address and port; `unix` for a unix socket. Over NATS the inbox of the caller, because the broker tells no address. */
  readonly address: string;
}

/** The end of a connection, as `net.Socket` names it. */
export interface RemoteEnd {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

/** The prefix of an IPv4 address on a socket that takes IPv6, too. */
const MAPPED = "::ffff:";

export function addressOf({ remoteAddress, remotePort }: RemoteEnd): string {
  if (remoteAddress === undefined) return "unix";
  const host = remoteAddress.startsWith(MAPPED) ? remoteAddress.slice(MAPPED.length) : remoteAddress;
  return host.includes(":") ? `[${host}]:${remotePort}` : `${host}:${remotePort}`;
}

/** Enough to tell connections apart. The names that NATS clients make have 22 characters. */
const NAME_CHARACTERS = 8;

/**
 * Names the caller by what the reply subjects of its connection share: the broker's user, or without one the end of the inbox's name.
 * Whoever knows that whole name can hear the answers, so logs and reports must not show it.
 */
export function inboxOf(reply: string): string {
  const [root = "", second = "", group, user, name = ""] = reply.split(".", 5);
  if (root !== "quorate" || group !== "inbox" || name === "")
    return second === "" ? root : `${root}.${second.slice(-NAME_CHARACTERS)}`;
  const inbox = `${root}.${second}.${group}.${user}`;
  return user === ANONYMOUS_USER ? `${inbox}.${name.slice(-NAME_CHARACTERS)}` : inbox;
}
