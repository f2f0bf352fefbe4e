import type { BrokerLink, DirectLinkProvider } from "../broker-link";
import { DirectLink, type DirectLinkDependencies, type DirectLinkOptions } from "./direct-link";

/**
 * Connects processes directly. Each connection to the broker gets direct connections of its own, so what is
 * separate at the broker stays separate.
 */
export class DirectConnections implements DirectLinkProvider {
  readonly #links = new Set<DirectLink>();

  constructor(
    private readonly options: DirectLinkOptions,
    private readonly dependencies: DirectLinkDependencies,
  ) {}

  wrap(link: BrokerLink): BrokerLink {
    const direct: DirectLink = new DirectLink(link, this.options, {
      ...this.dependencies,
      closed: () => this.#links.delete(direct),
    });
    this.#links.add(direct);
    return direct;
  }

  /**
   * Ends all direct connections. Only a process that still reaches this one through the brokers gets a new
   * one.
   */
  renew(): void {
    for (const link of this.#links) link.renew();
  }
}
