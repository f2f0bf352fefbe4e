import { isEncryptedUrl, parseListenUrl, socketPathOf, type DirectHosts } from "@quorate/service";
import { encryptsPlainUrls } from "@quorate/broker";
import { advertisedPeerUrls } from "../options/founder-check";
import type { MemberOptions } from "../options/member-options";

/** Returns the hosts of the peer URLs, because other members can reach this one there. `undefined` without such a host. */
export function directHosts(options: MemberOptions): DirectHosts | undefined {
  if (options.natsUrl !== undefined) return undefined; // peer URLs are only names
  const [listen] = hostsOf(options.listenPeerUrls);
  const advertised = hostsOf(advertisedPeerUrls(options));
  if (listen === undefined || advertised.length === 0) return undefined;
  const isEncrypted = options.listenPeerUrls.some(isEncryptedUrl) || encryptsPlainUrls(options);
  return { listen, advertised, isEncrypted };
}

function hostsOf(urls: readonly string[]): string[] {
  return urls.filter((url) => socketPathOf(url) === undefined).map((url) => parseListenUrl(url).host);
}
