/**
 * Validates the peer URLs of a new member. As in etcd they are `http://HOST:PORT` or `https://HOST:PORT` without a path, or a
 * Unix socket. The address of a broker is allowed too, since members without peer URLs report it. Nothing connects to these
 * URLs.
 *
 * @returns The URLs sorted as in etcd, or `undefined` if one is invalid.
 */
export function checkedPeerUrls(urls: readonly string[]): string[] | undefined {
  const trimmed = urls.map((url) => url.trim());
  return trimmed.length > 0 && trimmed.every(isPeerUrl) ? trimmed.sort() : undefined;
}

function isPeerUrl(url: string): boolean {
  // `URL` is no help here: it removes default ports and adds a path.
  if (/^unixs?:\/\//.test(url)) return true;
  const host =
    /^(?:https?|nats|tls):\/\/(?:[^\s/?#@]*@)?(\[[0-9a-fA-F:.%]+\]|[^\s/?#:@[\]]*):([^\s/?#:]*)(?:[?#].*)?$/.exec(
      url,
    );
  return host !== null && /^\d*$/.test(host[2]!);
}
