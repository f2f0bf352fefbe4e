import type { Prng } from "@quorate/base";
import { subjectMatches, type ServiceEndpoint, type Transport } from "@quorate/transport";
import { PausableProcess } from "../pausable-process";
import { ProcessClock } from "../process-clock";
import { SimulatedFanout } from "../simulated-fanout";
import { SimulatedGateway } from "../simulated-gateway";
import type { SimulatedMember } from "../simulated-member";
import type { SmallCluster } from "../small-cluster";

export const GATEWAY_TIMEOUT_MS = 7000;
const NO_CRASH_POINTS = { receiving: () => undefined, sending: () => undefined, isEnd: () => false };

export const SERVICES = ["gateway", "fan-out", "raft-node"] as const;
export type Service = (typeof SERVICES)[number];

/** A raft-node, a gateway, a fan-out and a broker. They crash together, and pause together or alone. */
export class Machine {
  /** The machine's broker neither forwards messages nor answers pings until this time. */
  pausedUntil = 0;
  /** For each service, the time until which it hangs: it neither receives nor sends messages. */
  readonly hangsUntil: Record<Service, number> = { gateway: 0, "fan-out": 0, "raft-node": 0 };
  #gateway!: SimulatedGateway;
  #processes!: Record<Exclude<Service, "raft-node">, PausableProcess>;
  #endpoints: ServiceEndpoint[] = [];

  constructor(
    readonly member: SimulatedMember,
    private readonly cluster: SmallCluster,
    private readonly prng: Prng,
  ) {
    this.#startServices();
  }

  get name(): string {
    return this.member.name;
  }

  get isLeader(): boolean {
    return this.member.node?.status().leader === this.member.id;
  }

  /** The writes that its gateway has proposed. */
  get proposedWrites(): number {
    return this.#gateway.proposedWrites;
  }

  /** The name of a service in the network. */
  nameOf(service: Service): string {
    return service === "raft-node" ? this.name : `${this.name} ${service}`;
  }

  endpointOf(subject: string): ServiceEndpoint | undefined {
    return this.#endpoints.find((endpoint) => subjectMatches(endpoint.subject, subject));
  }

  crash(): void {
    for (const process of Object.values(this.#processes)) process.kill();
    for (const service of ["gateway", "fan-out"] as const) this.cluster.network.crash(this.nameOf(service));
    this.#endpoints = [];
    this.member.crash(true);
  }

  restart(): void {
    this.member.start();
    this.#startServices();
  }

  pause(ms: number): void {
    this.pausedUntil = this.cluster.time.now() + ms;
    for (const service of SERVICES) this.hangService(service, ms);
  }

  hangService(service: Service, ms: number): void {
    const { time } = this.cluster;
    const process = service === "raft-node" ? this.member : this.#processes[service];
    this.hangsUntil[service] = time.now() + ms;
    process.pause();
    time.setTimer(ms, () => process.resume());
  }

  #startServices(): void {
    const { member: home, name, prng } = this;
    const { subjects } = this.cluster;
    const newProcess = (): PausableProcess =>
      new PausableProcess(new ProcessClock(this.cluster.time), NO_CRASH_POINTS);
    const processes = { gateway: newProcess(), "fan-out": newProcess() };
    this.#processes = processes;
    const network = { connect: () => this.#connect("fan-out"), crash: () => undefined };
    const fanout = { name, windowBytesMax: 100_000, historyChunkBytes: 10_000 };
    new SimulatedFanout(fanout, { time: processes["fan-out"], prng, network, subjects, home }).start();
    const routing = { homeMember: home.id, readPreference: "auto" } as const;
    const gateway = { id: BigInt(prng.next()) + 2n, timeoutMs: GATEWAY_TIMEOUT_MS, routing };
    const transport = this.#connect("gateway");
    this.#gateway = new SimulatedGateway(gateway, { time: processes.gateway, subjects, transport });
    void this.#gateway.serveNats();
  }

  /**
   * Its services also listen below the machine's name, so that a client's broker can choose the member of a
   * queue group.
   */
  #connect(service: Exclude<Service, "raft-node">): Transport {
    const transport = this.#processes[service].wrapTransport(
      this.cluster.network.connect(this.nameOf(service)),
    );
    const serve = transport.serve.bind(transport);
    const withMachinePrefix = (subject: string): string => `${this.name}.${subject}`;
    transport.serve = (definition) => {
      this.#endpoints.push(...definition.endpoints);
      const machineEndpoints = definition.endpoints.map(({ subject, instance, ...rest }) => ({
        ...rest,
        subject: withMachinePrefix(subject),
        instance: instance && { ...instance, subjects: instance.subjects.map(withMachinePrefix) },
      }));
      return serve({ ...definition, endpoints: [...definition.endpoints, ...machineEndpoints] });
    };
    return transport;
  }
}
