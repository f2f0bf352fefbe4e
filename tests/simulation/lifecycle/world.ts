import { randomChance, randomInteger, randomPick, hexId } from "@quorate/base";
import type { Flags } from "@quorate/lifecycle";
import { deriveLineageMark } from "@quorate/lineage";
import { SeedContext } from "./seed-context";
import { CLUSTER, nodeFlags, onSharedBrokers } from "./flags";
import { Gateways } from "./gateways";
import { Machine } from "./machine";
import { Network } from "./network";
import type { Node, NodeMachine } from "./node";
import { RivalReportCheck, LeaderReachabilityCheck, YieldCheck } from "./rules";

const TICK_MS = 1000;

/** The machines of one seed, in steps of one second. */
export class World extends SeedContext {
  /** The machines that still exist. One that is lost for good is removed. */
  machines: Machine[] = [];
  readonly lostNames: string[] = [];
  readonly network: Network<Machine> = new Network(() => this.machines);
  readonly initialMembers: Flags["initialMembers"];
  readonly autoHeal: boolean;
  readonly hasInitialBackup: boolean;
  readonly gateways: Gateways;
  readonly #rivalReportCheck = new RivalReportCheck();
  readonly #reachabilityCheck = new LeaderReachabilityCheck();
  readonly #yieldCheck = new YieldCheck();
  #machineCount = 0;

  constructor(...args: ConstructorParameters<typeof SeedContext>) {
    super(...args);
    this.autoHeal = randomChance(this.prng, 0.7);
    this.hasInitialBackup = !this.hasIdsInFlags && args[0] % 5 === 0;
    const count = randomPick(this.prng, this.hasWitness ? [1, 2, 2, 2, 2, 3, 4, 4] : [1, 1, 3, 3, 3, 5]);
    this.initialMembers = Array.from({ length: count }, (_, index) => ({
      id: BigInt(index + 1),
      name: `m${index + 1}`,
    }));
    const givenPeers = this.initialMembers.map(({ name }) => this.urlOf(name));
    for (const { id } of this.initialMembers)
      this.addMachine(this.hasIdsInFlags ? nodeFlags(id) : { seedPeerUrls: givenPeers }).start();
    this.gateways = new Gateways(this);
  }

  get nodes(): Node[] {
    return this.machines.flatMap(({ node }) => node ?? []);
  }

  get leaders(): Node[] {
    return this.nodes.filter(({ isLeader: leads }) => leads);
  }

  /** Adds a machine with a new name. Its name is also its peer URL, unless it takes over an address. */
  addMachine(flags: Partial<Flags>, address?: string): Machine {
    const name = `m${(this.#machineCount += 1)}`;
    const url = address ?? this.urlOf(name);
    const { initialMembers, autoHeal, hasInitialBackup } = this;
    const machine = new Machine(this, url, {
      ...{
        name,
        cluster: CLUSTER,
        explicitCluster: undefined,
        explicitIds: undefined,
        initialMembers,
        without: [],
      },
      ...{ whenEmpty: "found", mustJoin: false, requestedRole: "return", autoHeal, forceNewCluster: false },
      ...{
        hasInitialBackup,
        hasOwnBroker: true,
        incomingWaitMs: initialMembers.length === 1 ? 3500 : 1500,
        joinWaitMs: 10_000,
      },
      deriveClusterId: (directories) => 2n * BigInt(deriveLineageMark(directories)),
      brokerClusterName: (cluster, clusterId) =>
        clusterId % 2n === 1n ? `${cluster}~${hexId(clusterId)}` : cluster,
      isSeparateNode: this.isSeparateNode,
      ...(this.isSeparateNode && onSharedBrokers(CLUSTER)),
      ...flags,
      peerUrls: this.isSeparateNode ? [] : [url],
      seedPeerUrls: (flags.seedPeerUrls ?? []).filter((peer) => peer !== url),
    });
    this.machines.push(machine);
    return machine;
  }

  lose(machine: NodeMachine): void {
    machine.end();
    this.lostNames.push(machine.name);
    this.machines = this.machines.filter((other) => other !== machine);
  }

  async tick(): Promise<void> {
    this.now += TICK_MS;
    const first = randomInteger(this.prng, 0, 100);
    const machines = this.machines.map((_, index, all) => all[(first + index) % all.length]!);
    for (const machine of machines) if (machine.host && !machine.node) await machine.advance();
    this.network.probe(this.now);
    this.witnessStore.tick();
    for (const { node } of machines) node?.witness?.tick();
    for (const machine of machines) machine.node?.handshake();
    for (const { node } of machines) if (node && !node.isLeader) node.leader = undefined;
    for (const machine of machines) if (machine.node?.isLeader) machine.node.lead();
    for (const machine of machines) if (machine.node && !machine.node.leader) machine.node.campaign();
    for (const machine of machines) if (machine.node) machine.reviewPeers();
    const { nodes } = this;
    this.#rivalReportCheck.check(nodes, this);
    this.#reachabilityCheck.check(nodes, this);
    this.#yieldCheck.check(nodes, this);
    this.gateways.tick();
  }
}
