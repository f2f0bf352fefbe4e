import type { RunningBroker } from "./broker-routes";

/**
 * The route addresses that a broker dials, keyed by the peer URL that each address leads to.
 *
 * If a broker dials an address and reaches itself, it never dials that address again. That happens if two
 * members have swapped their IP addresses, and their DNS names are stale for a moment. A reload doesn't help,
 * because the broker dials only the URLs that are new in its list. So when a route must be dialed again, this
 * class appends a counter to its URL, as a path. The path only makes the URL look new.
 */
export class RouteList {
  readonly #routes = new Map<string, { readonly url: string; redials: number }>();

  get urls(): string[] {
    return [...this.#routes.values()].map(({ url, redials }) =>
      redials === 0 ? url : `${url.replace(/\/$/, "")}/${redials}`,
    );
  }

  get peerUrls(): string[] {
    return [...this.#routes.keys()];
  }

  /** Adds a route. `url` is the address that the broker dials for this peer, which may be a local tunnel. */
  add(peerUrl: string, url = peerUrl): void {
    this.#routes.set(peerUrl, { url, redials: 0 });
  }

  /** Makes the broker close the routes that it has dialled for these peers, and dial them again. */
  redial(peerUrls: readonly string[], broker: RunningBroker | undefined): void {
    const routes = peerUrls.flatMap((peerUrl) => this.#routes.get(peerUrl) ?? []);
    for (const route of routes) route.redials += 1;
    if (routes.length > 0) broker?.connectTo(this.urls);
  }
}
