import type { BrokerLink, DirectLinkProvider } from "../broker-link";
import { DirectLink, type DirectLinkDependencies, type DirectLinkOptions } from "./direct-link";

/**
 * Provides direct connections between processes, which bypass the broker. Each connection to the broker gets
 * its own direct connections, so traffic that uses separate broker connections stays separate.
 */
export class DirectConnections implements DirectLinkProvider {
  readonly #links = new Set<DirectLink>();

  constructor(
    private readonly options: DirectLinkOptions,
    private readonly dependencies: DirectLinkDependencies,
  ) {}

  wrap(link: BrokerLink): BrokerLink {
    const directLink: DirectLink = new DirectLink(link, this.options, {
      ...this.dependencies,
      closed: () => this.#links.delete(directLink),
    });
    this.#links.add(directLink);
    return directLink;
  }

  /**
   * Closes all direct connections. A new direct connection is then established only with a process that can
   * still reach this process through the brokers.
   */
  renew(): void {
    for (const link of this.#links) link.renew();
  }
}
