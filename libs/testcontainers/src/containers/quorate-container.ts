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
import { TestClusterError } from "../cluster/errors";
import {
  checkClusterName,
  checkMemberCount,
  memberArguments,
  memberNames,
  openBrokerConfig,
} from "../cluster/member-settings";
import { ContainerMember } from "./container-member";
import { StartedQuorateContainer } from "./started-quorate-container";

/** The version of this package and of the image that it starts by default. */
const { version } = JSON.parse(readFileSync(join(__dirname, "../../package.json"), "utf8")) as {
  readonly version: string;
};
const IMAGE = `quorate:${version}`;
const CLIENT_PORT = 2379;
const PEER_PORT = 2380;
const NATS_PORT = 4222;
const BROKER_CONFIG = "/tmp/nats-server.conf";
/** The container ends with the member. */
const SCRIPT = `nats-server -c ${BROKER_CONFIG} & exec quorate "$@"`;
const CLUSTER = "test";

/** What a member needs to know of the others before it starts. */
interface MemberPlan {
  readonly name: string;
  /** Host names of all members in their network, by their names. */
  readonly hosts: ReadonlyMap<string, string>;
  readonly network: string | undefined;
  /** Free ports of this machine. */
  readonly ports: { readonly clients: number; readonly nats: number };
}

/**
 * A cluster in containers: `await using store = await new QuorateContainer().start()`.
 *
 * It takes the settings of every `GenericContainer`, which then count for each member. `withEnvironment({ QUORATE_… })` sets options of
 * `quorate member`, and `withCommand([…])` adds flags.
 */
export class QuorateContainer extends GenericContainer {
  private memberCount = 1;
  private clusterName = CLUSTER;

  /** @param image The image of Quorate. By default the one of this package's version, as `docker load` names it. */
  constructor(image: string = IMAGE) {
    super(image);
    this.withExposedPorts(CLIENT_PORT, NATS_PORT);
    // It would start a program every few seconds, which nobody here asks for.
    this.createOpts.Healthcheck = { Test: ["NONE"] };
    this.withWaitStrategy(Wait.forHttp("/readyz", CLIENT_PORT, { abortOnContainerExit: true }));
  }

  /** Sets the number of members (1). Each runs in a container of its own. Three survive the loss of one. */
  withMembers(count: number): this {
    checkMemberCount(count);
    this.memberCount = count;
    return this;
  }

  /** Sets the cluster's name, which NATS clients need (test). */
  withClusterName(name: string): this {
    checkClusterName(name);
    this.clusterName = name;
    return this;
  }

  /** @throws {TestClusterError} Always: the addresses of the members are new at each start. */
  override withReuse(): this {
    throw new TestClusterError("usage", "Quorate's containers can't be reused. Call reset() between tests.");
  }

  /** @throws {TestClusterError} The image isn't here, or several members would get the same port. */
  override async start(): Promise<StartedQuorateContainer> {
    if (this.memberCount > 1 && (this.givenPort(CLIENT_PORT) ?? this.givenPort(NATS_PORT)) !== undefined)
      throw new TestClusterError(
        "usage",
        "Several members can't share a port of this machine: leave it open.",
      );
    await this.checkImage();
    const names = memberNames(this.memberCount);
    const ownNetwork =
      names.length > 1 && this.networkMode === undefined ? await new Network().start() : undefined;
    // Several clusters may share a network.
    const id = randomBytes(4).toString("hex");
    const hosts = new Map(names.map((name) => [name, `quorate-${id}-${name}`]));
    const network = ownNetwork?.getName() ?? this.networkMode;
    const reserved = new PortReservations();
    const ports = await reserved.reserve(names.length * 2);
    const starts = await Promise.allSettled(
      names.map((name, at) => {
        const [clients, nats] = ports.slice(at * 2) as [number, number];
        return this.startContainerOf({ name, hosts, network, ports: { clients, nats } });
      }),
    );
    const started = starts.flatMap((start) => (start.status === "fulfilled" ? [start.value] : []));
    try {
      const failure = starts.find((start) => start.status === "rejected");
      if (failure !== undefined) throw failure.reason;
      const members = started.map((container, at) => memberIn(container, names[at]!));
      const controls = await ClusterControls.connect({
        members,
        cluster: this.clusterName,
        end: async () => reserved[Symbol.dispose](), // StartedQuorateContainer stops the containers
      });
      const [first, ...others] = started;
      return new StartedQuorateContainer([first!, ...others], controls, ownNetwork);
    } catch (error) {
      await Promise.all(started.map((container) => container.stop()));
      await ownNetwork?.stop();
      reserved[Symbol.dispose]();
      throw error;
    }
  }

  /** Starts a copy of this container as one member. */
  private async startContainerOf({ name, hosts, network, ports }: MemberPlan): Promise<StartedTestContainer> {
    const copy = Object.assign(Object.create(GenericContainer.prototype) as GenericContainer, this, {
      createOpts: { ...this.createOpts },
      hostConfig: { ...this.hostConfig },
    });
    // A port that Docker chooses would be another one after a restart, and the member must know it.
    const clientPort = this.givenPort(CLIENT_PORT) ?? ports.clients;
    copy.withExposedPorts(
      { container: CLIENT_PORT, host: clientPort },
      { container: NATS_PORT, host: this.givenPort(NATS_PORT) ?? ports.nats },
    );
    if (network !== undefined) copy.withNetworkMode(network).withNetworkAliases(hosts.get(name)!);
    if (this.createOpts.name !== undefined && hosts.size > 1)
      copy.withName(`${this.createOpts.name}-${name}`);
    const { host } = (await getContainerRuntimeClient()).info.containerRuntime;
    const peerUrls = new Map([...hosts].map(([member, alias]) => [member, `http://${alias}:${PEER_PORT}`]));
    const shared = { name, cluster: this.clusterName, peerUrls };
    const flags = memberArguments({
      ...shared,
      dataDir: "/data",
      listenClientUrl: `http://0.0.0.0:${CLIENT_PORT}`,
      natsUrl: `nats://127.0.0.1:${NATS_PORT}`,
      advertisedClientUrl: `http://${host}:${clientPort}`,
    });
    const config = openBrokerConfig(shared, `nats://0.0.0.0:${NATS_PORT}`, `http://0.0.0.0:${PEER_PORT}`);
    return copy
      .withCopyContentToContainer([{ content: config, target: BROKER_CONFIG, mode: 0o644 }])
      .withCommand(["/bin/sh", "-c", SCRIPT, "quorate", ...flags, ...(this.createOpts.Cmd ?? [])])
      .start();
  }

  /** Returns the port of this machine that `withExposedPorts` has set. */
  private givenPort(port: number): number | undefined {
    const given = this.exposedPorts.findLast((each) => typeof each === "object" && each.container === port);
    return typeof given === "object" ? given.host : undefined;
  }

  /** The default image is in no registry, so the error of a pull would not help. */
  private async checkImage(): Promise<void> {
    if (this.imageName.string !== IMAGE) return;
    const { image } = await getContainerRuntimeClient();
    if (await image.exists(this.imageName)) return;
    throw new TestClusterError(
      "start",
      `Docker has no image ${IMAGE}. Load it with \`docker load -i quorate-${version}-image.tar.gz\`, or name another: new QuorateContainer("IMAGE").`,
    );
  }
}

function memberIn(container: StartedTestContainer, name: string): ContainerMember {
  const host = container.getHost();
  const clients = `http://${host}:${container.getMappedPort(CLIENT_PORT)}`;
  const nats = `nats://${host}:${container.getMappedPort(NATS_PORT)}`;
  return new ContainerMember(name, clients, nats, container);
}
