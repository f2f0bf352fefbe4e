import type { RunningBroker } from "./broker-routes";

/**
 * The addresses that a broker dials, by the peer URLs that they stand for.
 *
 * A broker that finds itself behind an address never dials that address again. That happens if two members
 * have swapped their IP addresses, and their names are stale for a moment. A reload doesn't help, because the
 * broker dials only what is new in its list. So a route that must be dialled again gets a path, which makes
 * it new and means nothing else.
 */
export class RouteList {
  readonly #routes = new Map<string, { readonly url: string; redials: number }>();

  get urls(): string[] {
    return [...this.#routes.values()].map(({ url, redials: renewals }) =>
      renewals === 0 ? url : `${url.replace(/\/$/, "")}/${renewals}`,
    );
  }

  get peerUrls(): string[] {
    return [...this.#routes.keys()];
  }

  /** @param url What the broker dials for this peer. */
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
