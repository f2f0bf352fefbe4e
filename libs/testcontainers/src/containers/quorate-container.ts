import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import {
  GenericContainer,
  getContainerRuntimeClient,
  Network,
  Wait,
  type StartedTestContainer,
} from "testcontainers";
import { PortReservations } from "@quorate/programs";
import { ClusterControls } from "../cluster/cluster-controls";
import { ProcessGroup, type ControlledMember, type ControlledProcess } from "../cluster/controlled-member";
import { TestClusterError } from "../cluster/errors";
import {
  checkClusterName,
  checkMemberCount,
  memberArguments,
  memberNames,
  openBrokerConfig,
  serviceArguments,
  servicesOf,
} from "../cluster/member-settings";
import type { SeparateServicesOptions } from "../cluster/test-cluster";
import { ContainerMember } from "./container-member";
import { ContainerProcess } from "./container-process";
import { StartedQuorateContainer } from "./started-quorate-container";

/** The version of this package and of the image that it starts by default. */
const { version } = JSON.parse(readFileSync(join(__dirname, "../../package.json"), "utf8")) as {
  readonly version: string;
};
const DEFAULT_IMAGE = `quorate:${version}`;
const CLIENT_PORT = 2379;
const PEER_PORT = 2380;
const NATS_PORT = 4222;
const BROKER_CONFIG_PATH = "/tmp/nats-server.conf";
/** Starts the broker in the background, and then the member. The container exits with the member. */
const START_SCRIPT = `nats-server -c ${BROKER_CONFIG_PATH} & exec quorate "$@"`;
const DEFAULT_CLUSTER_NAME = "test";

/** The names, network and ports of one container, which are decided before any container starts. */
interface ContainerPlan {
  readonly kind: ControlledProcess["kind"];
  /** The name of the member that the container belongs to. */
  readonly name: string;
  /** The host name of each member's broker in the Docker network, by member name. */
  readonly hosts: ReadonlyMap<string, string>;
  readonly network: string | undefined;
  /**
   * Ports on the host. `clients` is the member's port for etcd clients, and `nats` its port for NATS. `pages`
   * is the port for this container's health endpoints.
   */
  readonly ports: { readonly clients: number; readonly nats: number; readonly pages: number };
}

/**
 * A cluster in containers: `await using store = await new QuorateContainer().start()`.
 *
 * It takes the settings of every `GenericContainer`, which then count for each member.
 * `withEnvironment({ QUORATE_… })` sets options of `quorate member`, and `withCommand([…])` adds flags.
 */
export class QuorateContainer extends GenericContainer {
  private memberCount = 1;
  private clusterName = DEFAULT_CLUSTER_NAME;
  /** The options for separate services; `undefined` if each member runs in one container. */
  private services: SeparateServicesOptions | undefined;

  /**
   * @param image The Docker image of Quorate. The default is the image with this package's version, under the
   *   name that `docker load` gives it.
   */
  constructor(image: string = DEFAULT_IMAGE) {
    super(image);
    this.withExposedPorts(CLIENT_PORT, NATS_PORT);
    // Disable the image's health check. It would start a program every few seconds, and nothing here uses its
    // result.
    this.createOpts.Healthcheck = { Test: ["NONE"] };
    this.withWaitStrategy(Wait.forHttp("/readyz", CLIENT_PORT, { abortOnContainerExit: true }));
  }

  /**
   * Sets the number of members. Default: 1. Each member runs in a container of its own. A cluster of three
   * survives the loss of one member.
   */
  withMembers(count: number): this {
    checkMemberCount(count);
    this.memberCount = count;
    return this;
  }

  /** Sets the cluster's name, which NATS clients need. Default: "test". */
  withClusterName(name: string): this {
    checkClusterName(name);
    this.clusterName = name;
    return this;
  }

  /**
   * Runs each member as a broker, a raft-node, a kv-gateway and a watch-fanout, each in a container that a
   * test can stop. All containers get the variables of `withEnvironment`. If you set a network alias such as
   * `store`, then `store` resolves to the gateways, and `store-nats` to the brokers.
   */
  withSeparateServices(options: SeparateServicesOptions = {}): this {
    this.services = options;
    return this;
  }

  /** @throws {TestClusterError} Always: the addresses of the members are new at each start. */
  override withReuse(): this {
    throw new TestClusterError("usage", "Quorate's containers can't be reused. Call reset() between tests.");
  }

  /**
   * @throws {TestClusterError} Docker doesn't have the image, or several members would get the same host
   *   port.
   */
  override async start(): Promise<StartedQuorateContainer> {
    if (this.memberCount > 1 && (this.givenPort(CLIENT_PORT) ?? this.givenPort(NATS_PORT)) !== undefined)
      throw new TestClusterError(
        "usage",
        "Several members can't share a port of this machine: leave it open.",
      );
    if (this.services !== undefined && this.createOpts.Cmd !== undefined)
      throw new TestClusterError(
        "usage",
        "Separate services have different flags: use withEnvironment in place of withCommand.",
      );
    await this.checkImage();
    const memberNameList = memberNames(this.memberCount);
    const createdNetwork =
      (memberNameList.length > 1 || this.services !== undefined) && this.networkMode === undefined
        ? await new Network().start()
        : undefined;
    // The host names contain a random id, because several clusters may share a network.
    const randomClusterId = randomBytes(4).toString("hex");
    const hosts = new Map(memberNameList.map((name) => [name, `quorate-${randomClusterId}-${name}`]));
    const network = createdNetwork?.getName() ?? this.networkMode;
    const reservedPorts = new PortReservations();
    const plans = await this.planContainers(hosts, network, reservedPorts);
    const startResults = await Promise.allSettled(plans.map((plan) => this.startContainerOf(plan)));
    const startedContainers = startResults.flatMap((start) =>
      start.status === "fulfilled" ? [start.value] : [],
    );
    try {
      const failure = startResults.find((start) => start.status === "rejected");
      if (failure !== undefined) throw failure.reason;
      const plannedContainers = plans.map(({ kind, name }, index) => ({
        kind,
        name,
        container: startedContainers[index]!,
      }));
      const members = memberNameList.map((name) =>
        toControlledMember(plannedContainers.filter((planned) => planned.name === name)),
      );
      const controls = await ClusterControls.connect({
        members,
        cluster: this.clusterName,
        end: async () => reservedPorts[Symbol.dispose](), // StartedQuorateContainer stops the containers
      });
      const [firstContainer, ...otherContainers] = startedContainers;
      return new StartedQuorateContainer(
        [firstContainer!, ...otherContainers],
        controls,
        createdNetwork,
        plans,
      );
    } catch (error) {
      await Promise.all(startedContainers.map((container) => container.stop()));
      await createdNetwork?.stop();
      reservedPorts[Symbol.dispose]();
      throw error;
    }
  }

  /**
   * Plans the containers and reserves their host ports. The first container of each member is the one that
   * serves etcd clients.
   */
  private async planContainers(
    hosts: ContainerPlan["hosts"],
    network: string | undefined,
    reservedPorts: PortReservations,
  ): Promise<ContainerPlan[]> {
    // Host ports are chosen here rather than by Docker. Docker would assign a different port after a restart,
    // and the member must know its port in order to advertise it.
    const reserveFreePort = async (): Promise<number> => (await reservedPorts.reserve(1))[0]!;
    const plans: ContainerPlan[] = [];
    for (const name of hosts.keys()) {
      const clientPort = this.givenPort(CLIENT_PORT) ?? (await reserveFreePort());
      const natsPort = this.givenPort(NATS_PORT) ?? (await reserveFreePort());
      const kinds: ContainerPlan["kind"][] =
        this.services === undefined ? ["member"] : [...servicesOf(name, this.services), "broker"];
      for (const kind of kinds) {
        const healthPort = kind === kinds[0] ? clientPort : await reserveFreePort();
        plans.push({
          kind,
          name,
          hosts,
          network,
          ports: { clients: clientPort, nats: natsPort, pages: healthPort },
        });
      }
    }
    return plans;
  }

  /** Returns a copy of this container with the names and ports of one member or service. */
  private copyFor({ kind, name, hosts, network, ports }: ContainerPlan): GenericContainer {
    const copy = Object.assign(Object.create(GenericContainer.prototype) as GenericContainer, this, {
      createOpts: { ...this.createOpts },
      hostConfig: { ...this.hostConfig },
    });
    if (kind !== "member") {
      // Clear the copied ports and aliases: a fixed host port or a network alias must lead only to the
      // service that listens there.
      copy.exposedPorts = [];
      copy.createOpts.ExposedPorts = {};
      copy.hostConfig.PortBindings = {};
      if (kind !== "kv-gateway")
        copy.networkAliases = kind === "broker" ? this.networkAliases.map((alias) => `${alias}-nats`) : [];
    }
    if (network !== undefined) copy.withNetworkMode(network);
    if (kind !== "broker") copy.withExposedPorts({ container: CLIENT_PORT, host: ports.pages });
    if (kind === "broker" || kind === "member") {
      copy.withExposedPorts({ container: NATS_PORT, host: ports.nats });
      if (network !== undefined) copy.withNetworkAliases(hosts.get(name)!);
    }
    const containerNameSuffix = (hosts.size > 1 ? `-${name}` : "") + (kind === "member" ? "" : `-${kind}`);
    if (this.createOpts.name !== undefined) copy.withName(this.createOpts.name + containerNameSuffix);
    return copy;
  }

  private async startContainerOf(plan: ContainerPlan): Promise<StartedTestContainer> {
    const { kind, name, hosts, ports } = plan;
    const copy = this.copyFor(plan);
    const { host } = (await getContainerRuntimeClient()).info.containerRuntime;
    const peerUrls = new Map([...hosts].map(([member, alias]) => [member, `http://${alias}:${PEER_PORT}`]));
    const brokerSettings = { name, cluster: this.clusterName, peerUrls };
    const settings = {
      ...brokerSettings,
      dataDir: "/data",
      listenClientUrl: `http://0.0.0.0:${CLIENT_PORT}`,
      natsUrl: `nats://${kind === "member" ? "127.0.0.1" : hosts.get(name)!}:${NATS_PORT}`,
      advertisedClientUrl: `http://${host}:${ports.clients}`,
    };
    if (kind === "backup-agent" && this.environment["QUORATE_TARGET"] === undefined)
      copy.withEnvironment({ QUORATE_TARGET: "/data/backups" });
    if (kind !== "member" && kind !== "broker")
      return copy.withCommand(["quorate", ...serviceArguments(kind, settings)]).start();
    const config = openBrokerConfig(
      brokerSettings,
      `nats://0.0.0.0:${NATS_PORT}`,
      `http://0.0.0.0:${PEER_PORT}`,
    );
    copy.withCopyContentToContainer([{ content: config, target: BROKER_CONFIG_PATH, mode: 0o644 }]);
    if (kind === "broker")
      return copy
        .withCommand(["nats-server", "-c", BROKER_CONFIG_PATH])
        .withWaitStrategy(Wait.forLogMessage("Server is ready"))
        .start();
    const flags = [...memberArguments(settings), ...(this.createOpts.Cmd ?? [])];
    return copy.withCommand(["/bin/sh", "-c", START_SCRIPT, "quorate", ...flags]).start();
  }

  /** Returns the host port that `withExposedPorts` has mapped to this container port, if any. */
  private givenPort(port: number): number | undefined {
    const mapping = this.exposedPorts.findLast(
      (exposedPort) => typeof exposedPort === "object" && exposedPort.container === port,
    );
    return typeof mapping === "object" ? mapping.host : undefined;
  }

  /**
   * Checks that Docker has the default image locally. The image is in no registry, so Docker's error from a
   * failed pull would be misleading.
   */
  private async checkImage(): Promise<void> {
    if (this.imageName.string !== DEFAULT_IMAGE) return;
    const { image } = await getContainerRuntimeClient();
    if (await image.exists(this.imageName)) return;
    throw new TestClusterError(
      "start",
      `Docker has no image ${DEFAULT_IMAGE}. Load it with \`docker load -i quorate-${version}-image.tar.gz\`, or name another: new QuorateContainer("IMAGE").`,
    );
  }
}

/**
 * Builds a controllable member from its containers.
 *
 * @param containers The containers of one member.
 */
function toControlledMember(
  containers: readonly (Pick<ContainerPlan, "kind" | "name"> & {
    readonly container: StartedTestContainer;
  })[],
): ControlledMember {
  const firstContainer = containers[0]!;
  if (firstContainer.kind === "member")
    return new ContainerMember(
      firstContainer.name,
      httpUrlOf(firstContainer.container),
      natsUrlOf(firstContainer.container),
      firstContainer.container,
    );
  const processes = containers.map(
    ({ kind, container }) =>
      new ContainerProcess(kind, (kind === "broker" ? natsUrlOf : httpUrlOf)(container), container),
  );
  return new ProcessGroup(firstContainer.name, processes);
}

function httpUrlOf(container: StartedTestContainer): string {
  return `http://${container.getHost()}:${container.getMappedPort(CLIENT_PORT)}`;
}

function natsUrlOf(container: StartedTestContainer): string {
  return `nats://${container.getHost()}:${container.getMappedPort(NATS_PORT)}`;
}
