import { copyBytes, EMPTY_BYTES, seededPrng, VirtualTime } from "@quorate/base";
import { decodeBatchRequest, parseClusterName } from "@quorate/protocol";
import { serviceErrorHeaders, type InboundMessage, type Transport } from "@quorate/transport";
import { Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../transport/testing/memory-network";
import { BrokerChoice, type BrokerConnection } from "../src/policy/broker-choice";
import { QuorateClient } from "../src/quorate-client";
import { MemoryCluster } from "./memory-cluster";

const SUBJECTS = new Subjects(parseClusterName("test"));
const NO_LEADER = serviceErrorHeaders({ code: 14, message: "etcdserver: no leader", name: "no-leader" });

/** A member with a broker of its own. It passes calls on to the store, as far as its state allows. */
export class BenchMember {
  readonly network: MemoryNetwork;
  /**
   * "stalled" means that the member has lost the quorum and doesn't know yet. Without a leader, it queues the
   * calls that it doesn't reject.
   */
  state: "serving" | "stalled" | "leaderless" = "serving";
  /** The time that each call of a batch takes. Batches are served one after the other. */
  callMs = 0;
  /** The calls in batches, and the other requests, that have arrived. */
  calls = 0;
  /** The most calls that were waiting for a response at one time. */
  callsInFlightMax = 0;
  #callsInFlight = 0;
  #busyUntil = 0;
  #queued: (() => void)[] = [];
  readonly #clientSide: Transport;

  constructor(
    private readonly store: Transport,
    private readonly time: VirtualTime,
  ) {
    this.network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    this.#clientSide = this.network.connect("member");
    for (const service of ["kv", "lease"] as const)
      this.#clientSide.subscribe(SUBJECTS.api(service, "*"), (message) => this.#receive(message));
  }

  /** Serves again, starting with the queued calls. */
  recover(): void {
    this.state = "serving";
    for (const serve of this.#queued.splice(0)) serve();
  }

  #receive({ subject, payload: borrowed, reply, headers }: InboundMessage): void {
    const payload = copyBytes(borrowed);
    const isBatch = subject.endsWith(".batch");
    const calls = isBatch ? decodeBatchRequest(payload).length : 1;
    this.calls += calls;
    if (this.state === "leaderless" && headers?.["hasleader"] === "true")
      return void this.#clientSide.publish(reply!, EMPTY_BYTES, { headers: NO_LEADER });
    this.#callsInFlight += calls;
    this.callsInFlightMax = Math.max(this.callsInFlightMax, this.#callsInFlight);
    const forward = (): void =>
      this.store.request(subject, payload, { timeoutMs: 1000 }, (result) => {
        this.#callsInFlight -= calls;
        if (result.kind === "answer")
          this.#clientSide.publish(reply!, result.payload, { headers: result.headers });
      });
    const serve = (): void => {
      const now = this.time.now();
      if (!isBatch || this.callMs === 0) return forward();
      this.#busyUntil = Math.max(now, this.#busyUntil) + calls * this.callMs;
      this.time.setTimer(this.#busyUntil - now, forward);
    };
    if (this.state === "serving") serve();
    else this.#queued.push(serve);
  }
}

/**
 * One store behind several members, and a client with the library's real policy, in virtual time. The client
 * begins at the first member.
 */
export class PolicyBench {
  readonly time = new VirtualTime();
  readonly cluster: MemoryCluster;
  readonly members: readonly [BenchMember, ...BenchMember[]];
  readonly choice: BrokerChoice;
  readonly client: QuorateClient;
  /** All connections that the client has opened. */
  readonly connections: Transport[] = [];
  /** The members whose brokers accept no connection. */
  readonly unreachable = new Set<BenchMember>();
  #ids = 100n;

  constructor(memberCount = 1, options: { readonly pendingCallsMax?: number } = {}) {
    const { time } = this;
    const inner = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    this.cluster = new MemoryCluster({ transport: inner.connect("store"), subjects: SUBJECTS, clock: time });
    const newMember = (): BenchMember => new BenchMember(inner.connect("member"), time);
    this.members = [newMember(), ...Array.from({ length: memberCount - 1 }, newMember)];
    const brokers = {
      addresses: () => this.members.map((_, index) => `${index}`),
      dial: (address: string, isOtherWanted: boolean) =>
        new Promise<BrokerConnection>((resolve) => {
          if (isOtherWanted && address === this.choice.current.transport.broker?.()?.address)
            throw new Error("the same broker");
          resolve(this.#connect(Number(address)));
        }),
    };
    this.choice = new BrokerChoice(this.#connect(0), brokers, time);
    const { transport } = this.choice;
    this.client = new QuorateClient(
      { cluster: "test", ...options },
      { transport, choice: this.choice, clock: time, scheduler: time, randomId: () => (this.#ids += 1n) },
      async () => await transport[Symbol.asyncDispose](),
    );
  }

  get openConnections(): number {
    return this.connections.filter(({ status }) => status !== "closed").length;
  }

  /** @param everyStep Called before each step of 5 ms. */
  async pass(ms: number, everyStep?: () => void): Promise<void> {
    for (let passed = 0; passed < ms; passed += 5) {
      everyStep?.();
      await new Promise((resolve) => setImmediate(resolve));
      this.time.advance(5);
    }
  }

  /** Lets time pass until the promise has settled, for a minute at most. */
  async settled<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => void (isDone = true);
    promise.then(done, done);
    for (let passed = 0; passed < 60_000 && !isDone; passed += 5) await this.pass(5);
    if (!isDone) throw new Error("It has not settled within a minute");
    return promise;
  }

  #connect(index: number): BrokerConnection {
    const member = this.members[index]!;
    if (this.unreachable.has(member)) throw new Error("no answer");
    const broker = () => ({ name: `broker-${index}`, version: "", address: `${index}` });
    const transport = Object.assign(member.network.connect("client"), { broker });
    this.connections.push(transport);
    return { transport, checks: transport, isPrivate: () => true };
  }
}
