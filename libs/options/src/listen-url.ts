import { matching } from "./schemas";

/**
 * Matches the zone id (the network interface) of a link-local IPv6 address. RFC 6874 requires `%25` before
 * the zone in a URL, but people often write `%`.
 */
const IPV6_ZONE_PATTERN = /%(?:25)?([\w.-]+)(?=\])/;
const HOST_AND_PORT = /(?:[^\s/:,[\]]+|\[[0-9a-fA-F:]+(?:%[\w.-]+)?\]):\d{1,5}/.source;

/** The schema of a URL that a service listens on: TCP or a Unix socket, with or without TLS. */
export const listenUrl = matching(
  new RegExp(`https?://${HOST_AND_PORT}|unixs?://[^\\s,?#]+`),
  "http://HOST:PORT, https://HOST:PORT, unix://PATH or unixs://PATH",
);

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly isEncrypted: boolean;
}

/**
 * Parses a TCP listen URL.
 *
 * @param url A URL that {@link listenUrl} allows, but not of a Unix socket: see {@link socketPathOf}.
 */
export function parseListenUrl(url: string): ListenAddress {
  const { hostname, protocol } = new URL(withoutZone(url));
  const zone = IPV6_ZONE_PATTERN.exec(url)?.[1];
  return {
    host: hostname.replace(/^\[|\]$/g, "") + (zone === undefined ? "" : `%${zone}`),
    port: Number(url.slice(url.lastIndexOf(":") + 1)), // `URL` hides a port that is the scheme's default
    isEncrypted: protocol === "https:",
  };
}

/**
 * Returns the URL without the zone id (such as `%eth0`) of a link-local IPv6 address. The `URL` class refuses
 * a zone id, and certificates don't contain one.
 */
export function withoutZone(url: string): string {
  return url.replace(IPV6_ZONE_PATTERN, "");
}

/**
 * Returns the URL with `separator` before the zone id (the network interface) of a link-local IPv6 address. A
 * plain address uses `%` there, and a strict URL uses `%25`.
 */
export function withZoneSeparator(url: string, separator: "%" | "%25"): string {
  return url.replace(IPV6_ZONE_PATTERN, `${separator}$1`);
}

/**
 * Returns the path of a unix socket, or `undefined` for another URL. As in etcd, `unix://localhost:12345` is
 * the file `localhost:12345` in the working directory, and `unix:///run/etcd.sock` has an absolute path.
 */
export function socketPathOf(url: string): string | undefined {
  return /^unixs?:\/\/(.+)$/s.exec(url)?.[1];
}

/** True if clients of `url` must use TLS. */
export function isEncryptedUrl(url: string): boolean {
  return /^(?:https|unixs|tls):/.test(url);
}

/** True if only programs on this machine can connect to `url`. */
export function isLocalUrl(url: string): boolean {
  return socketPathOf(url) !== undefined || /^(?:localhost|127\..*|::1)$/.test(parseListenUrl(url).host);
}

/**
 * Returns `url` with another port, such as the one that the system chose for port 0. The URL of a Unix socket
 * is returned unchanged.
 */
export function withPort(url: string, port: number): string {
  return socketPathOf(url) === undefined ? `${url.slice(0, url.lastIndexOf(":"))}:${port}` : url;
}
