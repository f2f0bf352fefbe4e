import { pause, randomInteger, randomPick, seededPrng, decodeUtf8, type Prng } from "@quorate/base";
import { readEvents, type Revision } from "@quorate/mvcc";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import type { Change } from "../../consistency/checkers/history";
import { HistoryViolation } from "../../consistency/checkers/violation";
import { SmallCluster } from "../small-cluster";
import { Machine, SERVICES, type Service } from "./machine";

/** Promises continue only between two steps, so each `await` of a client may cost this much. */
const STEP_MS = 5;
const DIAL_TIMEOUT_MS = 2000;

/** An endpoint of the simulated network: a service or a client. */
interface Endpoint {
  /** The endpoint's name in the network. */
  readonly name: string;
  readonly service?: Service;
  home: Machine;
}

interface Connection extends Endpoint {
  readonly transport: Transport;
}

/**
 * The machines of one seed, and their brokers. A client can dial every broker, but reaches only what its
 * broker reaches.
 */
export class World {
  readonly prng: Prng;
  readonly cluster: SmallCluster;
  readonly machines: readonly Machine[];
  /**
   * True if each service is a process of its own. A broker then gives a request to any member of a queue
   * group.
   */
  readonly hasSeparateServices: boolean;
  /** The trace of all that has happened, for the report of a failure. */
  readonly traceLines: string[] = [];
  readonly #connections: Connection[] = [];
  #sideOf: (machine: Machine) => unknown = () => 0;
  /** Until the brokers notice a partition, they send messages into it. */
  #isNoticed = false;
  /** The machine whose gateway reaches the clients, but no raft-node. */
  #isolatedGatewayMachine: Machine | undefined;

  constructor(seed: number) {
    this.prng = seededPrng(seed * 0x1_0000 + 1);
    this.hasSeparateServices = seed % 2 === 1;
    const incoming = [11n, 12n, 13n, 14n, 15n].slice(0, randomPick(this.prng, [3, 5])) as MemberId[];
    const configuration = { incoming, outgoing: [], learners: [] };
    const sizes = { cacheBytesMax: 1_000_000, snapshotChunkBytes: 100_000, state: {} };
    this.cluster = new SmallCluster(seed, { configuration, ...sizes });
    this.cluster.network.faults.setEverywhere({ delayMs: { min: 0, max: 3 }, outliveChance: 0.5 });
    this.machines = this.cluster.members.map((member) => new Machine(member, this.cluster, this.prng));
  }

  get now(): number {
    return this.cluster.time.now();
  }

  trace(text: string): void {
    this.traceLines.push(`${(this.now / 1000).toFixed(2)} ${text}`);
  }

  /** Returns all changes of the store. */
  log(): Change[] {
    const { leader, fenced } = this.cluster;
    if (fenced.size > 0) throw new HistoryViolation("the members differ");
    return [...readEvents(leader.state!.store, 1 as Revision)].map(({ kv }) => {
      return { revision: kv.modRevision, key: decodeUtf8(kv.key), value: decodeUtf8(kv.value) };
    });
  }

  /**
   * Advances time until a condition holds.
   *
   * @returns Whether it held in time.
   */
  async until(isReached: () => boolean, withinMs: number): Promise<boolean> {
    for (let passed = 0; passed < withinMs && !isReached(); passed += STEP_MS) {
      this.cluster.time.advance(STEP_MS);
      await new Promise<void>((resolve) => setImmediate(resolve));
    }
    return isReached();
  }

  async advance(ms: number): Promise<void> {
    await this.until(() => false, ms);
  }

  /**
   * Machines reach each other only if they are on the same side.
   *
   * @returns The function that ends the partition.
   */
  partition(sideOf: (machine: Machine) => unknown, noticedAfterMs: number): () => void {
    const set = (sides: typeof sideOf, isNoticed: boolean): void => {
      this.#sideOf = sides;
      this.#isNoticed = isNoticed;
      this.#updateRoutes();
    };
    set(sideOf, false);
    const notice = this.cluster.time.setTimer(noticedAfterMs, () => set(sideOf, true));
    return () => {
      notice.cancel();
      set(() => 0, false);
    };
  }

  pause(machines: readonly Machine[], ms: number): void {
    for (const machine of machines) machine.pause(ms);
    this.#updateRoutes();
  }

  /** Makes one service hang. No broker ever notices that. */
  hangService(machine: Machine, service: Service, ms: number): void {
    machine.hangService(service, ms);
    this.#updateRoutes();
  }

  /** Holds back what clients send to a gateway, which goes on working. */
  delayRequestsTo(machine: Machine, ms: number): void {
    for (const { name } of this.#connections)
      this.cluster.network.faults.clogOneWay(name, machine.nameOf("gateway"), this.now + ms);
  }

  /** Cuts a gateway off from all raft-nodes, unnoticed. `undefined` ends that. */
  cutGatewayOff(machine: Machine | undefined): void {
    this.#isolatedGatewayMachine = machine;
    this.#updateRoutes();
  }

  /** Crashes a machine. Its clients reconnect to any other broker, as a NATS connection does by itself. */
  crash(machine: Machine): void {
    const { network, time } = this.cluster;
    machine.crash();
    for (const connection of this.#connections.filter(({ home }) => home === machine)) {
      network.disconnect(connection.name);
      connection.home = randomPick(
        this.prng,
        this.machines.filter(({ member }) => member.running),
      );
      time.setTimer(randomInteger(this.prng, 50, 100), () => network.reconnect(connection.name));
    }
  }

  async dial(address: string): Promise<Transport> {
    const machine = this.machines.find(({ name }) => name === address)!;
    await pause(Math.min(DIAL_TIMEOUT_MS, Math.max(10, machine.pausedUntil - this.now)), this.cluster.time);
    if (!machine.member.running || machine.member.isPaused) throw new Error(`${address} doesn't answer`);
    return this.connect(machine);
  }

  connect(home: Machine): Transport {
    const name = `connection ${this.#connections.length}`;
    const transport = this.cluster.network.connect(name);
    const connection = { name, transport, home };
    this.#connections.push(connection);
    this.#updateRoutes();
    const request = transport.request.bind(transport);
    const flush = transport.flush.bind(transport);
    transport.request = (subject, ...rest) => request(this.#route(connection.home, subject), ...rest);
    transport.flush = () => pause(connection.home.pausedUntil - this.now, this.cluster.time).then(flush);
    const broker = () => ({ name: connection.home.name, address: connection.home.name, version: "" });
    return Object.assign(transport, { broker });
  }

  /**
   * A gateway takes the calls of its own broker's clients if it can. Otherwise any member of the queue group
   * gets them.
   */
  #route(home: Machine, subject: string): string {
    const isServedLocally =
      !this.hasSeparateServices && home.endpointOf(subject)?.takesOwnClients?.() === true;
    if (isServedLocally) return `${home.name}.${subject}`;
    const group = this.machines.filter(
      (machine) => machine.endpointOf(subject) && !this.#isHidden(home, machine),
    );
    return group.length === 0 ? subject : `${randomPick(this.prng, group).name}.${subject}`;
  }

  #isHidden(machine: Machine, other: Machine): boolean {
    return this.#isNoticed && this.#sideOf(machine) !== this.#sideOf(other);
  }

  #updateRoutes(): void {
    const { faults } = this.cluster.network;
    const endpoints: Endpoint[] = [
      ...this.machines.flatMap((home) =>
        SERVICES.map((service) => ({ name: home.nameOf(service), home, service })),
      ),
      ...this.#connections.filter(({ transport }) => transport.status !== "closed"),
    ];
    const isIsolatedFrom = (endpoint: Endpoint, other: Endpoint): boolean =>
      endpoint.home === this.#isolatedGatewayMachine &&
      endpoint.service === "gateway" &&
      other.service === "raft-node";
    const hangsUntil = ({ home, service }: Endpoint): number =>
      service === undefined ? home.pausedUntil : home.hangsUntil[service];
    for (const from of endpoints)
      for (const to of endpoints) {
        const isCut =
          this.#sideOf(from.home) !== this.#sideOf(to.home) ||
          isIsolatedFrom(from, to) ||
          isIsolatedFrom(to, from);
        faults[isCut ? "cutOneWay" : "mendOneWay"](from.name, to.name);
        faults[this.#isHidden(from.home, to.home) ? "hideOneWay" : "showOneWay"](from.name, to.name);
        const pausedUntil = Math.max(hangsUntil(from), hangsUntil(to));
        if (pausedUntil > this.now) faults.clogOneWay(from.name, to.name, pausedUntil);
      }
  }
}
