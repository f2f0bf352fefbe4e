import { eventually } from "../../../harness/eventually";
import {
  ACCEPTED,
  isRunning,
  WAIT,
  type ResponseText,
  type WalkedCluster,
  type WalkedMember,
} from "./walked-cluster";

const CHANGES = ["add voter", "add learner", "remove", "promote", "update"] as const;
type Change = (typeof CHANGES)[number];

/** A learner that misses so many writes of a young cluster is not in sync, for etcd too. */
const LAG_WRITES = 10;

/** Each change from each number of voters, with none and with one member down. */
export function cellsOf({ sizes }: WalkOptions): string[] {
  return sizes.flatMap((size) =>
    CHANGES.flatMap((change) => [0, 1].map((down) => cellName(change, size, down))),
  );
}

export function cellName(change: Change, voters: number, down: number): string {
  return `${change}: ${voters} voters, ${down} down`;
}

export interface WalkOptions {
  /** The numbers of voters, counted up from 1. */
  readonly sizes: readonly number[];
  /** Who is removed while all run. The leader is asked to remove itself. */
  readonly removes: "leader" | "follower";
  /** All members are killed and started again after each change that was made while all ran. */
  readonly restartsAll: boolean;
}

/** Takes one cluster through all cells, because a start of a member costs much more than a change. */
export class Walk {
  /**
   * The responses in each cell. The name of a cell comes from the state of the cluster, not from the plan of
   * the walk.
   */
  readonly #responses = new Map<string, ResponseText[]>();
  #step = "the start";

  constructor(
    private readonly cluster: WalkedCluster,
    private readonly options: WalkOptions,
  ) {}

  /** @throws {Error} The cluster has stopped serving, or has lost a key or a member. */
  async run(): Promise<ReadonlyMap<string, readonly ResponseText[]>> {
    const { cluster } = this;
    try {
      await cluster.found();
      await this.#cell("remove", () => cluster.remove(cluster.voters[0]!));
      for (const size of this.options.sizes) {
        await this.#cell("add learner", () => cluster.add("learner"));
        await this.#withOneDown();
        if (cluster.voters.length < size) await this.#prepare(() => cluster.add("voter"));
        if (cluster.learner === undefined) await this.#prepare(() => cluster.add("learner"));
        await this.#withAllRunning();
      }
      return this.#responses;
    } catch (error) {
      throw new Error(`${cluster.options.program} failed at or after ${this.#step}\n${cluster.logs()}`, {
        cause: error,
      });
    }
  }

  /** Begins with a learner. The leader goes down; beside a single voter, the learner does. */
  async #withOneDown(): Promise<void> {
    const { cluster } = this;
    const size = cluster.voters.length;
    const learner = cluster.learner!;
    await cluster.untilEtcdIsHealthy();
    const down = size === 1 ? learner : await cluster.leader();
    await cluster.kill(down);
    if (cluster.hasMajority) await cluster.check();
    if (size === 1) for (let count = 0; count < LAG_WRITES; count += 1) await cluster.write();

    const undo = async (response: ResponseText): Promise<void> => {
      if (response === ACCEPTED) await this.#prepare(() => cluster.remove(cluster.members.at(-1)!));
    };
    await undo(await this.#cell("promote", () => cluster.promote(learner)));
    await undo(await this.#cell("add learner", () => cluster.add("learner")));
    await undo(await this.#cell("add voter", () => cluster.add("voter")));
    // Before 3.5.31, an update turns a learner of etcd into a voter.
    const moved = down.isLearner ? cluster.voters[0]! : down;
    await this.#cell("update", () => cluster.update(moved));
    if (isRunning(moved)) await this.#restart([moved]);
    const response = await this.#cell("remove", () => cluster.remove(cluster.runningVoters[0]!));
    if (response !== ACCEPTED) await this.#cell("remove", () => cluster.remove(down));
    if (!cluster.members.includes(down)) return;

    this.#step = `the return of a member to ${size} voters`;
    cluster.start(down);
    await cluster.check();
  }

  /** Begins with a learner, and ends with one more voter. */
  async #withAllRunning(): Promise<void> {
    const { cluster } = this;
    await this.#cell("promote", () => cluster.promote(cluster.learner!));

    await cluster.untilEtcdIsHealthy();
    const leader = await cluster.leader();
    const removed =
      this.options.removes === "leader" ? leader : cluster.voters.find((voter) => voter !== leader)!;
    await this.#cell("remove", () => cluster.remove(removed, leader));

    // Two voters move at once, so that neither finds the other at a URL that it has started with.
    const moved = cluster.voters.slice(-2);
    await this.#cell("update", async () => {
      const responses = new Set<ResponseText>();
      for (const voter of moved) responses.add(await cluster.update(voter));
      return [...responses].join();
    });
    if (!this.options.restartsAll) await this.#restart(moved);

    await this.#cell("add voter", async () => {
      const response = await cluster.add("voter", removed.peerUrl);
      if (response === ACCEPTED && cluster.options.program === "quorate" && cluster.voters.length <= 3)
        await cluster.interruptFirstStart(cluster.members.at(-1)!);
      return response;
    });
  }

  /** Makes a change whose response is compared. */
  async #cell(change: Change, make: () => Promise<ResponseText>): Promise<ResponseText> {
    const { cluster } = this;
    const down = cluster.members.filter((member) => !isRunning(member)).length;
    const name = cellName(change, cluster.voters.length, down);
    this.#step = name;
    if (down === 0 && change.startsWith("add")) await cluster.untilEtcdIsHealthy();
    const response = await this.#made(make);
    // Without a majority, the text depends on which wait ends first.
    const shown = cluster.hasMajority || response === ACCEPTED ? response : "refused";
    this.#responses.set(name, [...(this.#responses.get(name) ?? []), shown]);
    if (down === 0 && this.options.restartsAll) await this.#restart(cluster.members);
    return response;
  }

  /** Makes a change that leads to the next cell. Only etcd may need time until it accepts. */
  async #prepare(make: () => Promise<ResponseText>): Promise<void> {
    const isEarly = (response: ResponseText): boolean =>
      this.cluster.options.program === "etcd" && response.includes("unhealthy cluster");
    const response = await this.#made(() =>
      eventually("a change to be accepted", { ...WAIT, everyMs: 1000 }, async () => {
        const response = await make();
        return isEarly(response) ? undefined : response;
      }),
    );
    expect(response).toBe(ACCEPTED);
  }

  /** Makes a change, starts the member that it has added, and checks the cluster. */
  async #made(make: () => Promise<ResponseText>): Promise<ResponseText> {
    const { cluster } = this;
    const before = [...cluster.members];
    const response = await make();
    for (const member of cluster.members) if (!before.includes(member)) cluster.start(member);
    if (cluster.hasMajority) await cluster.check();
    return response;
  }

  async #restart(members: readonly WalkedMember[]): Promise<void> {
    const { cluster } = this;
    await Promise.all(members.map((member) => cluster.kill(member)));
    for (const member of members) cluster.start(member);
    await cluster.check();
  }
}
