import type { Difference } from "../etcd/comparison";
import { subjectOver, type Outcome, type Subject } from "../etcd/outcome";
import type { KvRequest } from "../etcd/request-generator";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { MemberCluster } from "../../harness/member-cluster";
import { slowdownSince, threadUsage, type ThreadUsage } from "../../harness/thread-usage";
import { FollowingReference, isUnknown, UnknownOutcomeError } from "./following-reference";
import { differenceInShort, requestInShort } from "./abbreviate";
import { OrdinaryLoad } from "./ordinary-load";
import type { Step } from "./steps";
import { WatchedPair } from "./watched-pair";

/** A fault of Quorate, and the step that showed it. */
export class LimitsFault extends Error {
  override readonly name = "LimitsFault";
}

/** An ordinary call takes milliseconds. A longer wait means that a large request blocks a member. */
const ORDINARY_WAIT_MS_MAX = 5_000;
/**
 * The processes of a run slow each other down by this factor on two cores. If other programs add to it, the
 * wait may grow as much.
 */
const OWN_SLOWDOWN = 2;
const EVENTS_WITHIN_MS = 30_000;
const CALL_DEADLINE_MS = 60_000;

const EVERYTHING = { key: Buffer.from("\0"), rangeEnd: Buffer.from("\0") };

export interface RunCounts {
  readonly requests: number;
  readonly events: number;
  readonly ordinaryCalls: number;
  readonly slowestOrdinaryMs: number;
  /** Calls that ended without a definite answer, as after a change of leader. */
  readonly unknownOutcomes: number;
}

/**
 * A cluster of three members and an etcd that get the same requests. Other clients send ordinary calls and
 * watch all keys meanwhile. Each member is a process, and none is started again if it ends.
 */
export class LimitsRun implements AsyncDisposable {
  readonly #clients: readonly EtcdClient[];
  readonly #quorate: Subject;
  readonly #reference: FollowingReference;
  readonly #load: OrdinaryLoad;
  readonly #watched: WatchedPair;
  readonly #addresses: { readonly quorate: string; readonly etcd: string };
  #counts = { requests: 0, events: 0, ordinaryCalls: 0, slowestOrdinaryMs: 0, unknownOutcomes: 0 };

  private constructor(
    private readonly cluster: MemberCluster,
    private readonly etcd: EtcdServer,
    [first, second, third]: readonly [string, string, string],
  ) {
    const client = (address: string): EtcdClient => new EtcdClient({ address, deadlineMs: CALL_DEADLINE_MS });
    process.on("exit", this.#killAll);
    this.#clients = [client(first), client(etcd.address)];
    const [quorate, reference] = this.#clients.map(subjectOver) as [Subject, Subject];
    this.#quorate = quorate;
    const settled = (): Promise<void> => this.#load.settled();
    this.#reference = new FollowingReference({ etcd: reference, quorate, settled });
    this.#addresses = { quorate: third, etcd: etcd.address };
    this.#watched = new WatchedPair(this.#addresses, [
      { ...EVERYTHING, watchId: 1, startRevision: 1, prevKv: true },
      { ...EVERYTHING, watchId: 2, startRevision: 1, fragment: true },
    ]);
    this.#load = new OrdinaryLoad(second, (request, outcome) => this.#reference.note(request, outcome));
  }

  static async start(): Promise<LimitsRun> {
    const [cluster, etcd] = await Promise.all([MemberCluster.plan({ members: 3 }), EtcdServer.start(1)]);
    try {
      cluster.startInitialMembers();
      // The leader gets the requests, the followers serve the load and the watches.
      const leader = await cluster.leader();
      const names = [leader, ...cluster.initialMembers.filter((name) => name !== leader)];
      const addresses = names.map((name) => cluster.planOf(name).address);
      return new LimitsRun(cluster, etcd, addresses as [string, string, string]);
    } catch (error) {
      await Promise.all([cluster[Symbol.asyncDispose](), etcd[Symbol.asyncDispose]()]);
      throw error;
    }
  }

  get counts(): RunCounts {
    return { ...this.#counts, events: this.#counts.events + this.#watched.compared };
  }

  /**
   * Sends the requests of `step` to both servers, compares the responses and waits for the events.
   *
   * @param learn Called with each compared request and etcd's response.
   * @throws {LimitsFault}
   * @throws {UnknownOutcomeError} The run can't go on.
   */
  async play(
    step: Step,
    learn: (request: KvRequest, response: Outcome) => void = () => undefined,
  ): Promise<void> {
    try {
      await this.#ask(step, learn);
    } catch (error) {
      // A member that has ended explains every other fault.
      this.#checkMembers(step);
      if (error instanceof LimitsFault || error instanceof UnknownOutcomeError) throw error;
      throw new LimitsFault(`${stepInShort(step)}: ${String(error)}`, { cause: error });
    }
    this.#checkMembers(step);
  }

  async #ask(step: Step, learn: (request: KvRequest, response: Outcome) => void): Promise<void> {
    const before = this.#threads();
    if (step.kind === "watchers") await this.#askWatched(step, learn);
    else if (step.kind === "at once") await this.#askAtOnce(step.requests, learn);
    else for (const request of step.requests) await this.#askOne(request, learn);
    await this.#checkLoad(step, before);
    await checkEvents(step, this.#watched, this.#reference.revision);
  }

  async #askWatched(
    step: Extract<Step, { readonly kind: "watchers" }>,
    learn: (request: KvRequest, response: Outcome) => void,
  ): Promise<void> {
    const watched = new WatchedPair(this.#addresses, step.creations);
    try {
      await watched.untilCreated(EVENTS_WITHIN_MS);
      let revision = 0;
      for (const request of step.requests) revision = await this.#askOne(request, learn);
      await checkEvents(step, watched, revision);
    } finally {
      watched.close();
      this.#counts.events += watched.compared;
    }
  }

  /** @returns The revision in Quorate's response. */
  async #askOne(request: KvRequest, learn: (request: KvRequest, response: Outcome) => void): Promise<number> {
    const outcome = await this.#quorate(request);
    this.#count([outcome]);
    await this.#load.settled();
    report(await this.#reference.compare(request, outcome, learn));
    return outcome.kind === "answer" ? outcome.revision : 0;
  }

  async #askAtOnce(
    requests: readonly KvRequest[],
    learn: (request: KvRequest, response: Outcome) => void,
  ): Promise<void> {
    const outcomes = await Promise.all(requests.map(this.#quorate));
    this.#count(outcomes);
    await this.#load.settled();
    const asked = requests.map((request, at) => ({ request, outcome: outcomes[at]! }));
    const isWrite = ({ request, outcome }: (typeof asked)[number]): boolean =>
      request.method === "put" && (outcome.kind === "answer" || isUnknown(outcome));
    for (const { request, outcome } of asked.filter(isWrite)) this.#reference.note(request, outcome);
    // The other requests change no key. They are compared at the revision of their response.
    const others = Map.groupBy(
      asked.filter((one) => !isWrite(one)),
      ({ outcome }) => (outcome.kind === "answer" ? outcome.revision : Infinity),
    );
    for (const [, [first, ...rest]] of [...others].sort(([a], [b]) => a - b)) {
      const compare = ({ request, outcome }: (typeof asked)[number]): Promise<readonly Difference[]> =>
        this.#reference.compare(request, outcome, learn);
      report(await compare(first!)); // brings etcd to that revision
      report((await Promise.all(rest.map(compare))).flat());
    }
    report(await this.#reference.followAll());
  }

  #threads(): ReadonlyMap<string, ThreadUsage> {
    return threadUsage(this.cluster.initialMembers.flatMap((name) => this.cluster.pidOf(name) ?? []));
  }

  async #checkLoad(step: Step, before: ReadonlyMap<string, ThreadUsage>): Promise<void> {
    const { calls, unknownOutcomes, slowestMs, failure } = await this.#load.report();
    this.#counts.ordinaryCalls += calls;
    this.#counts.unknownOutcomes += unknownOutcomes;
    this.#counts.slowestOrdinaryMs = Math.max(this.#counts.slowestOrdinaryMs, slowestMs);
    if (failure !== undefined)
      throw new LimitsFault(`${stepInShort(step)}: an ordinary call failed: ${failure}`);
    const slowdown = (): number => slowdownSince(before, this.#threads()) / OWN_SLOWDOWN;
    if (slowestMs > ORDINARY_WAIT_MS_MAX && slowestMs > ORDINARY_WAIT_MS_MAX * slowdown())
      throw new LimitsFault(
        `${stepInShort(step)}: an ordinary call took ${slowestMs.toFixed(0)} ms beside it`,
      );
    report(await this.#reference.followAll());
  }

  #count(outcomes: readonly Outcome[]): void {
    const unknown = outcomes.filter(isUnknown).length;
    this.#counts.unknownOutcomes += unknown;
    this.#counts.requests += outcomes.length - unknown;
  }

  #checkMembers(step: Step): void {
    const ended = this.cluster.initialMembers.filter((name) => this.cluster.hasEnded(name));
    if (ended.length === 0) return;
    const lines = this.cluster.logOf(ended[0]!).trimEnd().split("\n").slice(-3);
    throw new LimitsFault(
      `${stepInShort(step)}: ${ended.join(", ")} ended\n${lines.join("\n").slice(-2000)}`,
    );
  }

  /** Ends the processes if the test ends without disposing of this run. */
  readonly #killAll = (): void => {
    for (const name of this.cluster.initialMembers) this.cluster.signal(name, "SIGKILL");
    for (const pid of this.etcd.pids) process.kill(pid, "SIGKILL");
  };

  async [Symbol.asyncDispose](): Promise<void> {
    process.off("exit", this.#killAll);
    this.#watched.close();
    // The members end first: their connections close, so that no call waits for its deadline.
    await this.cluster[Symbol.asyncDispose]();
    await this.#load.stop();
    for (const client of this.#clients) client.close();
    await this.etcd[Symbol.asyncDispose]();
  }
}

async function checkEvents(step: Step, watched: WatchedPair, revision: number): Promise<void> {
  const fault = await watched.fault(revision, EVENTS_WITHIN_MS);
  if (fault !== undefined) throw new LimitsFault(`${stepInShort(step)}: ${fault}`);
}

function report([difference]: readonly Difference[]): void {
  if (difference !== undefined) throw new LimitsFault(differenceInShort(difference));
}

function stepInShort(step: Step): string {
  const last = step.requests.at(-1);
  const before = step.requests.length > 1 ? `${step.requests.length} requests ${step.kind}, the last ` : "";
  return `${before}${last === undefined ? "nothing" : requestInShort(last)}`;
}
