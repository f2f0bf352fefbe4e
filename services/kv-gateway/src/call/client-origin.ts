import { unmapIpv4 } from "@quorate/tls";

/** Where a request comes from. */
export interface ClientOrigin {
  readonly protocol: "grpc" | "http" | "nats";
  /**
   * IP address and port; `unix` for a unix socket. Over NATS it is the caller's inbox, because the broker
   * doesn't reveal addresses.
   */
  readonly address: string;
  /** The name that a NATS client gives itself. Nobody has checked it. */
  readonly service?: string | undefined;
}

/** The end of a connection, as `net.Socket` names it. */
export interface RemoteEnd {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

export function formatAddress({ remoteAddress, remotePort }: RemoteEnd): string {
  if (remoteAddress === undefined) return "unix";
  const host = unmapIpv4(remoteAddress);
  return host.includes(":") ? `[${host}]:${remotePort}` : `${host}:${remotePort}`;
}
