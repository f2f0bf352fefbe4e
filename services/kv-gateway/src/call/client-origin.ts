import { unmapIpv4 } from "@quorate/tls";

/** Where a request comes from. */
export interface ClientOrigin {
  readonly protocol: "grpc" | "http" | "nats";
  /**
   * IP address and port; `unix` for a unix socket. Over NATS it is the caller's inbox, because the broker
   * doesn't reveal addresses.
   */
  readonly address: string;
  /** The service name that a NATS client reports for itself. It is not authenticated. */
  readonly service?: string | undefined;
}

/** The remote address and port of a connection, with the property names of `net.Socket`. */
export interface RemoteEnd {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

export function formatAddress({ remoteAddress, remotePort }: RemoteEnd): string {
  if (remoteAddress === undefined) return "unix";
  const host = unmapIpv4(remoteAddress);
  return host.includes(":") ? `[${host}]:${remotePort}` : `${host}:${remotePort}`;
}
