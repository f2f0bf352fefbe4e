import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { prefix } from "../../../libs/client/src/values/key-range";
import { checkRun } from "../../consistency/checkers/check-run";
import type { Change } from "../../consistency/checkers/history";
import { HistoryRecorder } from "../../consistency/checkers/history-recorder";
import { SEARCH_LIMITS } from "../../consistency/checkers/linearizability/check-linearizable";
import { EMPTY_RUN } from "../../consistency/checkers/recorded-run";
import { HistoryViolation } from "../../consistency/checkers/violation";
import { Application, COUNTERS, KEYS } from "./application";
import { GATEWAY_TIMEOUT_MS, type Machine, type Service } from "./machine";
import { World } from "./world";

/** The shortest and the longest time of each fault. A partition may outlast a lease. */
const FAULT_MS = {
  partition: [10_000, 14_000],
  "short partition": [500, 4000],
  crash: [6000, 10_000],
  pause: [1000, 10_000],
  "pause of all": [2000, 6000],
  "quorum loss": [2000, 9000],
  "message loss": [3000, 8000],
} satisfies Record<string, [number, number]>;
type Fault = keyof typeof FAULT_MS;
const FAULTS = Object.keys(FAULT_MS) as Fault[];
/** The faults of one process among separate services. They outlast a lease. */
const SERVICE_FAULTS = ["gateway", "fan-out", "raft-node", "lone gateway"] satisfies (
  Service | "lone gateway"
)[];
const SERVICE_FAULT_MS = 14_000;
/** From this time after the fault of one process on, no call may fail or wait. */
const SERVICE_FAILOVER_MS = 4000;
/** A call or an event that takes longer counts as waiting. */
const LATENCY_MS_MAX = 1000;
const FAULTS_PER_SEED = 3;
const STALLED_CALLS = 200;
const WRITES_RESUME_MS = 3000;
/**
 * The extra requests that a client may send in each second of a stall: health checks, the heartbeats and
 * opens of two watches, lease renewals, and the trial requests of its concurrency limiters.
 */
const EXTRA_REQUESTS_MAX = 15;
/** The probes that a client may send in each second of a stall, for all subjects and brokers together. */
const PROBES_MAX = 40;

/**
 * Runs one seed of the client simulation.
 *
 * @throws {Error} A check failed. The message has the whole trace.
 */
export async function runClients(seed: number): Promise<void> {
  const world = new World(seed);
  try {
    await new ClientRun(world).run();
  } catch (cause) {
    throw new Error(`${world.traceLines.join("\n")}\nSeed ${seed}: ${String(cause)}`, { cause });
  }
}

function check(condition: boolean, message: string): void {
  if (!condition) throw new HistoryViolation(message);
}

function stopsAll(fault: Fault): boolean {
  return fault === "pause of all" || fault === "quorum loss";
}

class ClientRun {
  readonly #history = new HistoryRecorder(() => this.world.now);
  #applications: readonly Application[] = [];

  constructor(private readonly world: World) {}

  async run(): Promise<void> {
    const { world } = this;
    const { machines, prng } = world;
    await world.until(() => machines.some(({ isLeader: leads }) => leads), 10_000);
    await world.advance(500);
    const applications = machines.map(
      (first, index) => new Application(`c${index + 1}`, first, world, this.#history),
    );
    this.#applications = applications;
    const informers = applications.map(({ client }) =>
      client.informer(prefix(COUNTERS), { decode: ({ text }) => text }),
    );
    let isOver = false;
    for (const application of applications) application.work(() => isOver);
    for (let count = 0; count < FAULTS_PER_SEED; count += 1) {
      await this.#withLeases(() => this.#injectFault(randomPick(prng, FAULTS)));
      if (world.hasSeparateServices)
        await this.#withLeases(() => this.#injectServiceFault(randomPick(prng, SERVICE_FAULTS)));
    }
    isOver = true;
    const haveEnded = await world.until(
      () => applications.every(({ waitingCalls }) => waitingCalls.size === 0),
      30_000,
    );
    check(haveEnded, "a call never ends");
    await world.advance(5000);

    const log = world.log();
    this.#checkHistory(log);
    for (const { writes } of applications) writes.check(log);
    const counters = new Map(
      log.filter(({ key }) => key.startsWith(COUNTERS)).map(({ key, value }) => [key, value]),
    );
    for (const [index, { name, events, errors, openConnections }] of applications.entries()) {
      expect({ name, errors, openConnections }).toEqual({ name, errors: [], openConnections: 1 });
      expect(events).toEqual(log.filter(({ key }) => key.startsWith(KEYS)));
      expect(new Map([...informers[index]!.entries()].map(({ keyText, value }) => [keyText, value]))).toEqual(
        counters,
      );
    }
    await this.#settled(Promise.all(applications.map(({ client }) => client.close())));
    check(
      applications.every(({ openConnections }) => openConnections === 0),
      "a closed client has a connection",
    );
  }

  /** Injects a fault while each client holds a lease, at a random moment between two renewals. */
  async #withLeases(injectFault: () => Promise<{ readonly mayCostLeases: boolean }>): Promise<void> {
    const { world } = this;
    const leases = await this.#settled(Promise.all(this.#applications.map(({ client }) => client.lease(10))));
    await world.advance(randomInteger(world.prng, 0, 3400));
    const { mayCostLeases } = await injectFault();
    world.trace("the fault is over");
    await this.#expectWrites(() => false);
    await world.advance(3000);
    for (const [index, { lost }] of leases.entries())
      check(mayCostLeases || !lost.aborted, `c${index + 1}: ${String(lost.reason)}`);
    await this.#settled(Promise.all(leases.map((lease) => lease.revoke())));
  }

  /**
   * Injects a fault into one service. Each client must soon work as if nothing had happened, although the
   * fault goes on.
   */
  async #injectServiceFault(fault: (typeof SERVICE_FAULTS)[number]): Promise<{ mayCostLeases: false }> {
    const { world } = this;
    const machine = randomPick(world.prng, world.machines);
    const since = world.now;
    world.trace(`${fault} of ${machine.name}${machine.isLeader ? " (leader)" : ""} fails`);
    if (fault === "lone gateway") world.cutGatewayOff(machine);
    else world.hangService(machine, fault, SERVICE_FAULT_MS);
    const isElecting = fault === "raft-node" && machine.isLeader;
    // An election may take several rounds, and nothing in the client can shorten that.
    if (isElecting) await this.#expectWrites((candidate) => candidate === machine);
    const worksAt = isElecting
      ? world.now + SERVICE_FAILOVER_MS - LATENCY_MS_MAX
      : since + SERVICE_FAILOVER_MS;
    await world.advance(worksAt - LATENCY_MS_MAX - world.now);
    while (world.now + LATENCY_MS_MAX < since + SERVICE_FAULT_MS) {
      const written = this.#applications.map(({ lastPut }) => lastPut.revision);
      await world.advance(LATENCY_MS_MAX);
      for (const [index, { name, failedAt, waitingCalls, events }] of this.#applications.entries()) {
        check(failedAt <= worksAt, `a call of ${name} fails`);
        for (const { since: begunAt, isContended } of waitingCalls)
          check(
            world.now - begunAt <= (isContended ? SERVICE_FAILOVER_MS : LATENCY_MS_MAX),
            `a call of ${name} waits`,
          );
        check(events.at(-1)!.revision >= written[index]!, `the watch of ${name} waits`);
      }
    }
    await world.advance(since + SERVICE_FAULT_MS - world.now);
    world.cutGatewayOff(undefined);
    return { mayCostLeases: false };
  }

  async #injectFault(fault: Fault): Promise<{ mayCostLeases: boolean }> {
    const { world } = this;
    const { machines, prng, cluster } = world;
    const ms = randomInteger(prng, ...FAULT_MS[fault]);
    const minority = this.#pickMinority();
    const noticedAfterMs = randomPick(prng, [200, 6000]); // a reset of the route, or its unanswered pings
    const isTotal = stopsAll(fault);
    const names = minority.map(({ name, isLeader: leads }) => (leads ? `${name} (leader)` : name)).join();
    const where = isTotal || fault === "message loss" ? "" : ` of ${names}`;
    world.trace(`${fault}${where} for ${ms} ms; brokers notice a partition after ${noticedAfterMs} ms`);
    if (!isTotal && randomChance(prng, 0.4)) {
      world.trace("burst");
      randomPick(prng, this.#applications).burst(randomPick(prng, [300, 300, 2500]), 30);
      await world.advance(randomInteger(prng, 0, 30));
    }
    const endsAt = world.now + ms;
    let end = (): void => undefined;
    if (fault === "partition" || fault === "short partition")
      end = world.partition((candidate) => minority.includes(candidate), noticedAfterMs);
    else if (fault === "quorum loss") end = world.partition((candidate) => candidate, noticedAfterMs);
    else if (fault === "pause" || fault === "pause of all") world.pause(isTotal ? machines : minority, ms);
    else if (fault === "crash") {
      for (const machine of minority) world.crash(machine);
      end = () => minority.forEach((machine) => machine.restart());
    } else {
      cluster.network.faults.setEverywhere({ lossChance: 0.03 });
      end = () => cluster.network.faults.setEverywhere({ lossChance: 0 });
    }
    cluster.time.setTimer(ms, end);
    const isCutOff = (candidate: Machine): boolean =>
      fault !== "message loss" && minority.includes(candidate) && world.now < endsAt;
    if (isTotal) await this.#expectFewRequests(ms);
    else await this.#expectWrites(isCutOff);
    const written = this.#applications.map(({ lastPut }) => lastPut.revision);
    await world.advance(endsAt - world.now);
    if (fault === "partition" || fault === "crash")
      for (const [index, { name, events }] of this.#applications.entries())
        check(events.at(-1)!.revision >= written[index]!, `the watch of ${name} has not moved along`);
    // A renewal may wait a third of the TTL, so two lost messages in a row can cost the lease.
    return { mayCostLeases: fault === "message loss" || (isTotal && ms > 3000) };
  }

  #pickMinority(): Machine[] {
    const { machines, prng } = this.world;
    const leader = machines.findIndex(({ isLeader: leads }) => leads);
    const size = randomInteger(prng, 1, (machines.length - 1) / 2);
    const first = leader + (randomChance(prng, 0.6) ? 0 : 1);
    return Array.from({ length: size }, (_, offset) => machines.at((first + offset) % machines.length)!);
  }

  /** Each client must get a response to a new put soon after the majority has a leader. */
  async #expectWrites(isCutOff: (machine: Machine) => boolean): Promise<void> {
    const { world } = this;
    const since = world.now;
    const serves = (machine: Machine): boolean => machine.isLeader && !isCutOff(machine);
    check(await world.until(() => world.machines.some(serves), 10_000), "no leader is elected");
    world.trace("the majority has a leader");
    const late = (): Application[] => this.#applications.filter(({ lastPut }) => lastPut.calledAt <= since);
    await world.until(() => late().length === 0, WRITES_RESUME_MS);
    check(
      late().length === 0,
      `${late()
        .map(({ name, broker }) => `${name} at ${broker}`)
        .join()} can't write`,
    );
    world.trace("all clients write");
  }

  /** One client has many calls waiting, so that a repetition of each would exceed the limit. */
  async #expectFewRequests(ms: number): Promise<void> {
    const { world } = this;
    for (const application of this.#applications) application.resetExtraRequests();
    const busy = randomPick(world.prng, this.#applications);
    busy.burst(STALLED_CALLS, STALLED_CALLS);
    await world.advance(ms - 1000);
    busy.burst(STALLED_CALLS, 0); // by now, its gateway may know that it has no leader
    await world.advance(1000);
    world.trace(
      `further requests and probes: ${this.#applications.map((application) => `${application.extraRequests}+${application.probes}`).join()}`,
    );
    // A gateway gives up on a read after its own timeout, and the client then repeats it.
    const allowed = (EXTRA_REQUESTS_MAX * ms) / 1000 + Math.floor(ms / GATEWAY_TIMEOUT_MS) * STALLED_CALLS;
    for (const { name, extraRequests: furtherRequests, probes } of this.#applications) {
      check(furtherRequests <= allowed, `${name} sends too many requests`);
      check(probes <= (PROBES_MAX * ms) / 1000, `${name} sends too many probes`);
    }
  }

  #checkHistory(log: readonly Change[]): void {
    const { operations } = this.#history;
    const own = log.filter(({ key }) => key.startsWith(KEYS));
    const verdicts = checkRun(
      { ...EMPTY_RUN, operations, logs: [log], prefixes: [KEYS] },
      { ...SEARCH_LIMITS, clientsMax: Infinity, stepsMax: 5_000_000 },
    );
    expect(verdicts.filter(({ kind }) => kind !== "kept")).toEqual([]);
    check(new Set(own.map(({ value }) => value)).size === own.length, "a put takes effect twice");
    const counts = new Map<string, number>();
    const applied = new Set<string>();
    for (const { key, value } of log.filter((change) => change.key.startsWith(COUNTERS))) {
      const [count, name] = value!.split(" ") as [string, string];
      check(Number(count) === (counts.get(key) ?? 0) + 1, `the transaction ${name} loses an update`);
      check(!applied.has(name), `the transaction ${name} takes effect twice`);
      counts.set(key, Number(count));
      applied.add(name);
    }
    for (const [name, outcome] of this.#applications.flatMap(({ increments }) => [...increments]))
      check(
        outcome === "unknown" || applied.has(name) === (outcome === "ok"),
        `${name} is wrongly reported as ${outcome}`,
      );
  }

  async #settled<T>(promise: Promise<T>): Promise<T> {
    let isDone = false;
    const done = (): void => void (isDone = true);
    promise.then(done, done);
    check(await this.world.until(() => isDone, 30_000), "a call never ends");
    return promise;
  }
}
