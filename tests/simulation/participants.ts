import type { Prng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemoryNetwork } from "../../libs/transport/testing/memory-network";
import { Subjects } from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";
import { asForeignCluster } from "./faults/foreign-cluster";
import type { Crashable } from "./faults/world";
import { LeaseHolder } from "./lease-holder";
import { LeaseRegranter } from "./lease-regranter";
import type { ReachedStates } from "./rare-states";
import type { QuorumChecker } from "./quorum-checker";
import { QuotaSetter } from "./quota-setter";
import type { SeedOptions } from "./seed-options";
import { SimulatedClient } from "./simulated-client";
import { SimulatedDisarmer } from "./simulated-disarmer";
import { SimulatedFanout } from "./simulated-fanout";
import { SimulatedGateway } from "./simulated-gateway";
import { SimulatedMember, type SimulatedMemberDependencies } from "./simulated-member";
import type { SimulatedMemberOptions } from "./simulated-member-options";
import { SimulatedOperator } from "./simulated-operator";
import { SimulatedWatchClient } from "./simulated-watch-client";
import { SimulatedWatchGateway } from "./simulated-watch-gateway";
import { STORES, type SimulatedWitness } from "./simulated-witness";
import { randomStream } from "./streams";

export interface ParticipantsDependencies {
  readonly time: VirtualTime;
  readonly network: MemoryNetwork;
  readonly rareStates: ReachedStates;
  readonly stores: SimulatedWitness;
  readonly applied: SimulatedMemberDependencies["applied"];
  readonly voted: NonNullable<SimulatedMemberDependencies["voted"]>;
  readonly committed: NonNullable<SimulatedMemberDependencies["committed"]>;
  readonly spaceAlarm: SimulatedMemberDependencies["spaceAlarm"];
  readonly quorums: QuorumChecker;
}

const KEYS = ["a", "b", "c", "d"];
export const LISTS = ["list/1", "list/2", "list/3"];
const THINK_MS_MAX = 150;
const LIST_THINK_MS_MAX = 300;
const CALL_TIMEOUT_MS = 3000;
/** The maximum rate of a member's clock: 20% too fast. */
const CLOCK_RATE_MAX = 1.2;
const CLUSTER_ID = 0xc1n;
export const SUBJECTS = new Subjects(parseClusterName("sim"));
/** The id of the first foreign cluster. The next ones follow. */
const FOREIGN_CLUSTER_ID = 0xbadn;

/** All participants of one seed, each with its own stream of random numbers. None is started yet. */
export class Participants {
  readonly keys: readonly string[] = KEYS;
  readonly members: readonly SimulatedMember[];
  /** The initial members. */
  readonly initialMembers: readonly SimulatedMember[];
  readonly gateways: readonly [SimulatedGateway, SimulatedGateway];
  readonly clients: readonly SimulatedClient[];
  /** Clients that append to lists, in some seeds. */
  readonly listClients: readonly SimulatedClient[];
  readonly leaseHolders: readonly (LeaseHolder | LeaseRegranter)[];
  readonly watchServices: readonly (SimulatedFanout | SimulatedWatchGateway)[];
  readonly watchClients: readonly SimulatedWatchClient[];
  readonly operator: SimulatedOperator | undefined;
  readonly disarmer: SimulatedDisarmer;
  readonly quotaSetter: QuotaSetter;
  readonly #subjects = SUBJECTS;
  #foreignClusters = 0;

  constructor(
    private readonly seed: number,
    private readonly options: SeedOptions,
    private readonly dependencies: ParticipantsDependencies,
  ) {
    const { time, network } = dependencies;
    const subjects = this.#subjects;
    this.members = this.#makeMembers();
    this.initialMembers = this.members.slice(0, options.initialMembers.incoming.length);
    this.gateways = [this.#gateway(1), this.#gateway(2)];
    this.clients = options.mixes.map(
      (mix, number) =>
        new SimulatedClient(
          { number, keys: KEYS, thinkMsMax: THINK_MS_MAX, mix, readsSerializably: options.readsSerializably },
          { time, prng: this.#stream(`client ${number}`), gateway: this.#gatewayOf(number) },
        ),
    );
    this.listClients = (options.hasListClients ? [200, 201, 202] : []).map(
      (number, index) =>
        new SimulatedClient(
          {
            number,
            keys: LISTS,
            thinkMsMax: LIST_THINK_MS_MAX,
            mix: "list-append",
            usesMargin: options.listsUseMargin,
          },
          { time, prng: this.#stream(`client ${number}`), gateway: this.#gatewayOf(index) },
        ),
    );
    this.leaseHolders = [100, 101, 102, 103].map((number, index) => {
      const Holder = number === 103 ? LeaseRegranter : LeaseHolder;
      return new Holder(
        { number, clockRateMax: CLOCK_RATE_MAX },
        { time, prng: this.#stream(`holder ${number}`), gateway: this.#gatewayOf(index) },
      );
    });
    const fanouts = this.#makeFanouts();
    const watchGateways = this.#makeWatchGateways();
    this.watchServices = [...fanouts, ...watchGateways];
    this.watchClients = options.watchClients.map(
      ({ slowChance }, number) =>
        new SimulatedWatchClient(
          { number, keys: KEYS, slowChance },
          { time, prng: this.#stream(`watch client ${number}`), gateways: watchGateways },
        ),
    );
    this.operator =
      options.hasOperator || options.hasWitness
        ? new SimulatedOperator({
            prng: this.#stream("operator"),
            transport: network.connect("operator"),
            subjects,
            members: this.members,
          })
        : undefined;
    this.quotaSetter = new QuotaSetter({
      time,
      prng: this.#stream("quota setter"),
      gateway: this.gateways[0],
      members: this.members,
    });
    this.disarmer = new SimulatedDisarmer({
      time,
      prng: this.#stream("disarmer"),
      gateway: this.gateways[1],
    });
  }

  /** All clients that record their calls. */
  get writers(): readonly (SimulatedClient | LeaseHolder | LeaseRegranter)[] {
    return [...this.clients, ...this.listClients, ...this.leaseHolders];
  }

  /** All clients and watch clients, by name. */
  get callers(): ReadonlyMap<string, { start(): void }> {
    return new Map<string, { start(): void }>([
      ...[...this.clients, ...this.listClients].map((client) => [`client ${client.number}`, client] as const),
      ...this.leaseHolders.map((holder) => [`holder ${holder.number}`, holder] as const),
      ...this.watchClients.map((client) => [`watch client ${client.number}`, client] as const),
    ]);
  }

  /** The names of all participants with a connection to a broker. */
  get names(): string[] {
    return [...this.members, ...this.watchServices].map(({ name }) => name).concat("g1", "g2", "operator");
  }

  /**
   * Creates a majority of a foreign cluster with the same member ids, and with so many starts that they could
   * look like newer incarnations. Each call creates another cluster: two processes with new disks that claim
   * to be the same member of the same cluster would be clones, which no protocol can distinguish.
   */
  foreignCluster(pick: number): Crashable {
    const { initialMembers } = this.options;
    const clusterId = FOREIGN_CLUSTER_ID + BigInt(this.#foreignClusters);
    this.#foreignClusters += 1;
    const ids = initialMembers.incoming.slice(0, (initialMembers.incoming.length >> 1) + 1);
    const ignored = () => undefined;
    const noListeners = { applied: ignored, voted: () => false, committed: ignored, spaceAlarm: ignored };
    return asForeignCluster(
      ids.map((memberId, index) =>
        this.#member(
          {
            name: `stranger${pick}-${index}`,
            memberId,
            clusterId,
            configuration: initialMembers,
            raftOnly: true,
          },
          noListeners,
        ),
      ),
    );
  }

  #stream(name: string): Prng {
    return randomStream(this.seed, name);
  }

  #makeMembers(): SimulatedMember[] {
    const { memberIds, initialMembers, hasWitness } = this.options;
    const nobody = { incoming: [], outgoing: [], learners: [] };
    return memberIds.map((memberId, index) =>
      this.#member(
        {
          name: `n${index + 1}`,
          memberId,
          clusterId: CLUSTER_ID,
          configuration: initialMembers.incoming.includes(memberId) ? initialMembers : nobody,
          ...(hasWitness && {
            witness: { address: STORES[0], access: this.dependencies.stores.accessOf(`n${index + 1}`) },
          }),
        },
        this.dependencies,
      ),
    );
  }

  #member(
    options: Pick<
      SimulatedMemberOptions,
      "name" | "memberId" | "clusterId" | "configuration" | "raftOnly" | "witness"
    >,
    {
      applied,
      voted,
      committed,
      spaceAlarm,
      quorums,
    }: Omit<ParticipantsDependencies, "time" | "network" | "rareStates" | "stores" | "quorums"> & {
      readonly quorums?: QuorumChecker | undefined;
    },
  ): SimulatedMember {
    const { time, network, rareStates } = this.dependencies;
    return new SimulatedMember(
      { ...this.options.memberOptions(), ...options },
      {
        time,
        prng: this.#stream(`member ${options.name}`),
        network,
        subjects: this.#subjects,
        rareStates,
        applied,
        voted,
        committed,
        spaceAlarm,
        quorums,
        corrupt: (member, why) => {
          throw new HistoryViolation(`${member.name} was reported as damaged: ${why}`);
        },
      },
    );
  }

  #gateway(number: number): SimulatedGateway {
    const { time, network } = this.dependencies;
    return new SimulatedGateway(
      {
        id: BigInt(this.seed) * 16n + BigInt(number),
        timeoutMs: CALL_TIMEOUT_MS,
        limits: this.options.limits.gateway,
      },
      { time, subjects: this.#subjects, transport: network.connect(`g${number}`) },
    );
  }

  #gatewayOf(index: number): SimulatedGateway {
    return this.gateways[index % 2 === 0 ? 0 : 1];
  }

  #makeFanouts(): SimulatedFanout[] {
    const { time, network, rareStates } = this.dependencies;
    return this.options.fanouts.map((options, index) => {
      const name = `f${index + 1}`;
      const prng = this.#stream(name);
      // Half of the seeds have only separate fan-outs.
      const home = this.seed % 2 === 0 ? this.initialMembers[index] : undefined;
      return new SimulatedFanout(
        { name, ...options },
        { time, network, rareStates, subjects: this.#subjects, prng, home },
      );
    });
  }

  #makeWatchGateways(): SimulatedWatchGateway[] {
    const { time, network } = this.dependencies;
    return this.options.watchGateways.map((options, index) => {
      const name = `w${index + 1}`;
      return new SimulatedWatchGateway(
        { name, ...options },
        { time, network, subjects: this.#subjects, prng: this.#stream(name) },
      );
    });
  }
}
