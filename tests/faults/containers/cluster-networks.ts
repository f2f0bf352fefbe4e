import { docker, runLabels, runName } from "./docker-objects";

/**
 * The networks of one cluster. Members and other parts talk only in the private network. A second network
 * maps ports to this machine, and its containers can't reach each other. So a container that is cut off from
 * the private network can still answer clients.
 */
export class ClusterNetworks {
  private constructor(private readonly cluster: string) {}

  get privateName(): string {
    return this.nameOf("private");
  }

  get clientsName(): string {
    return this.nameOf("clients");
  }

  static async create(cluster: string): Promise<ClusterNetworks> {
    const networks = new ClusterNetworks(cluster);
    const client = await docker();
    const common = { Driver: "bridge", Labels: runLabels() };
    await client.createNetwork({ ...common, Name: networks.privateName, Internal: true });
    await client.createNetwork({
      ...common,
      Name: networks.clientsName,
      Options: { "com.docker.network.bridge.enable_icc": "false" },
    });
    return networks;
  }

  /** The name of a network, container or volume of this cluster in Docker. */
  nameOf(part: string): string {
    return runName(`${this.cluster}-${part}`);
  }

  async connect(containerId: string, alias: string): Promise<void> {
    const network = (await docker()).getNetwork(this.privateName);
    await network.connect({ Container: containerId, EndpointConfig: { Aliases: [alias] } });
  }

  /** Disconnects a container without notice, like a pulled cable. */
  async disconnect(containerId: string): Promise<void> {
    const network = (await docker()).getNetwork(this.privateName);
    await network.disconnect({ Container: containerId });
  }
}
