import type { Prng } from "@quorate/base";
import { subjectMatches, type ServiceEndpoint, type Transport } from "@quorate/transport";
import { PausableProcess } from "../pausable-process";
import { ProcessClock } from "../process-clock";
import { SimulatedFanout } from "../simulated-fanout";
import { SimulatedGateway } from "../simulated-gateway";
import type { SimulatedMember } from "../simulated-member";
import type { SmallCluster } from "../small-cluster";

export const GATEWAY_TIMEOUT_MS = 7000;
const NO_ENDS = { receiving: () => undefined, sending: () => undefined, isEnd: () => false };

/** A `quorate member`: a raft-node, a gateway, a fan-out and a broker, which crash and pause together. */
export class Machine {
  /** Until then, its broker neither forwards messages nor answers pings. */
  pausedUntil = 0;
  #process!: PausableProcess;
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

  get leads(): boolean {
    return this.member.node?.status().leader === this.member.id;
  }

  endpointOf(subject: string): ServiceEndpoint | undefined {
    return this.#endpoints.find((endpoint) => subjectMatches(endpoint.subject, subject));
  }

  crash(): void {
    this.#process.kill();
    this.#endpoints = [];
    this.member.crash(true);
  }

  restart(): void {
    this.member.start();
    this.#startServices();
  }

  pause(ms: number): void {
    const { time } = this.cluster;
    this.pausedUntil = time.now() + ms;
    this.member.pause();
    this.#process.pause();
    time.setTimer(ms, () => {
      this.member.resume();
      this.#process.resume();
    });
  }

  #startServices(): void {
    const { member: home, name, prng } = this;
    const { subjects } = this.cluster;
    const time = (this.#process = new PausableProcess(new ProcessClock(this.cluster.time), NO_ENDS));
    const network = { connect: () => this.#connect(), crash: () => undefined };
    const fanout = { name, windowBytesMax: 100_000, historyChunkBytes: 10_000 };
    new SimulatedFanout(fanout, { time, prng, network, subjects, home }).start();
    const routing = { homeMember: home.id, readPreference: "auto" } as const;
    const gateway = { id: BigInt(prng.next()) + 2n, timeoutMs: GATEWAY_TIMEOUT_MS, routing };
    void new SimulatedGateway(gateway, { time, subjects, transport: this.#connect() }).serveNats();
  }

  /** Its services also listen below the machine's name, so that a client's broker can choose the member of a queue group. */
  #connect(): Transport {
    const transport = this.#process.over(this.cluster.network.connect(this.name));
    const serve = transport.serve.bind(transport);
    transport.serve = (service) => {
      this.#endpoints.push(...service.endpoints);
      const own = service.endpoints.map((one) => ({ ...one, subject: `${this.name}.${one.subject}` }));
      return serve({ ...service, endpoints: [...service.endpoints, ...own] });
    };
    return transport;
  }
}
