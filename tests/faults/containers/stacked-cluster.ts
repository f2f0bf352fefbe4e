import { brokerAccess } from "@quorate/transport-nats";
import { brokerUserOptions } from "@quorate/wire";
import Long from "long";
import { parseClusterName } from "@quorate/protocol";

import { readComposeFile, type ComposeService } from "../../packaging/deployment/compose-file";
import { etcdMethods } from "../../harness/etcd-client";
import { NatsCaller } from "../../harness/nats-caller";
import { freePorts } from "../../harness/ports";
import { ClusterContainer } from "./cluster-container";
import { ClusterNetworks } from "./cluster-networks";
import { ContainerCluster, hexOf, type Part } from "./container-cluster";
import { orKeepEvidence } from "./evidence";
import { QUORATE_IMAGE } from "./images";

const NAME = "stacked";
const SERVICES = readComposeFile("stacked.yaml", { QUORATE_CLUSTER: NAME }).services;
const CLIENTS = 2379;
const NATS = 4222;

/**
 * The members of `stacked.yaml`, with its commands and variables. Each has its own broker in its container.
 */
export class StackedCluster extends ContainerCluster {
  /** @throws {NotInTimeError} The cluster takes no writes. */
  static async start(): Promise<StackedCluster> {
    const names = Object.keys(SERVICES);
    const cluster = new StackedCluster(NAME, await ClusterNetworks.create(NAME), {
      gateways: names.map((name) => `${name}:${CLIENTS}`),
      brokerUrls: names.map((name) => `nats://${name}:${NATS}`),
    });
    const parts: Part[] = [];
    for (const name of names) parts.push(await cluster.#part(name));
    await cluster.add(...parts);
    await orKeepEvidence(cluster, async () => {
      await cluster.untilAllVote();
      await cluster.untilWhole();
    });
    return cluster;
  }

  /** The broker's credential for the administrator is in the member's volume and changes at each start. */
  async askAt(member: string): Promise<NatsCaller> {
    const brokerCredentials = await this.container(member).pathOf("/data/broker/admin.nkey");
    const { url = "" } = this.process(member);
    const { authenticator, login } = brokerAccess({ natsUrl: [url], brokerCredentials });
    const { inboxPrefix } = brokerUserOptions(parseClusterName(NAME), { roles: ["admin"], user: login });
    return await NatsCaller.logIn(url, { authenticator: authenticator!, inboxPrefix });
  }

  /** Starts further members at once, which know only the address of the first. Returns once they vote. */
  async join(...names: readonly string[]): Promise<void> {
    const parts: Part[] = [];
    for (const name of names) parts.push(await this.#part(name));
    await this.add(...parts);
    await this.untilAllVote();
  }

  /** Removes a member from the cluster, and its container with the data. */
  async leave(name: string): Promise<void> {
    const ID = Long.fromString(this.process(name).memberId!, true, 16);
    await this.administer(`${name} to be removed`, async (client) => {
      const { members } = await client.memberList();
      if (members.some((listed) => hexOf(listed.ID) === hexOf(ID)))
        await client.call(etcdMethods.memberRemove, { ID });
    });
    await this.drop(name);
  }

  async #part(name: string): Promise<Part> {
    const [clients, nats] = (await freePorts(2)) as [number, number];
    const clientUrl = `http://127.0.0.1:${clients}`;
    const { command, environment } = SERVICES[name] ?? joiner(name);
    const container = new ClusterContainer(
      {
        name,
        image: QUORATE_IMAGE,
        command: [...command, `--advertise-client-urls=${clientUrl}`, "--ballast-bytes=0"],
        environment: environment ?? {},
        ports: [
          [CLIENTS, clients],
          [NATS, nats],
        ],
        keepsData: true,
        isDeployed: true,
      },
      this.networks,
    );
    const url = `nats://127.0.0.1:${nats}`;
    return {
      container,
      processes: [
        { service: "raft-node", name, clientUrl, url },
        { service: "kv-gateway", name, clientUrl },
      ],
    };
  }
}

/** The first member's settings, with `--join` in place of the initial members and the cluster's name. */
function joiner(name: string): Pick<ComposeService, "command" | "environment"> {
  const { command, environment = {} } = SERVICES["m1"]!;
  const kept = Object.entries(environment).filter(([key]) => !key.startsWith("QUORATE_INITIAL_CLUSTER"));
  return {
    command: [...command.map((word) => word.replace("m1", name)), "--join=http://m1:2380"],
    environment: Object.fromEntries(kept),
  };
}
