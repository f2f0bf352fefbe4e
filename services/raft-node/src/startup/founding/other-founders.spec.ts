import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { seededPrng, VirtualTime } from "@quorate/base";
import type { MemberId, Term } from "@quorate/raft";
import { UNFOUNDED } from "@quorate/state-machine";
import { SILENT_LOGGER, type Logger } from "@quorate/service";
import { MemoryNetwork } from "../../../../../libs/transport/testing/memory-network";
import { encodeLeaderNotice, parseClusterName, Subjects, type NodeStatus } from "@quorate/wire";
import { encodeAnswer } from "./founder-answer";
import { OtherFounders, type FoundData } from "./other-founders";
import { prepareFounding, readFoundingRecord } from "./founding-record";

const CLUSTER = parseClusterName("c");
const FOUNDERS = ["n1", "n2", "n3"].map((name, at) => ({ name, id: BigInt(at + 1) as MemberId }));

/** The data of a member at its start. @param revision 0: it has never voted. */
function dataOf(revision: number): FoundData {
  const tail = revision === 0 ? [] : [{ term: 2, index: revision + 3, chain: 0 }];
  const start = {
    hardState: { term: revision === 0 ? 0 : 2 },
    tail,
    compacted: { term: 0, index: 0 },
    compactedChain: 0,
  };
  return { start, position: { revision, index: revision }, membership: UNFOUNDED } as unknown as FoundData;
}

/** The founders of one cluster, each with a disk of its own. */
class Scene implements Disposable {
  readonly #time = new VirtualTime();
  readonly #network = new MemoryNetwork(
    {},
    { clock: this.#time, scheduler: this.#time, prng: seededPrng(1) },
  );
  readonly #folder = mkdtempSync(join(tmpdir(), "quorate-founders-"));
  readonly #running = new Map<string, OtherFounders>();
  /** The outcome of each start. */
  readonly outcome = new Map<string, "admitted" | Error>();
  readonly log: string[] = [];
  readonly superseded: string[] = [];
  hasLeader = false;

  directory(name: string): string {
    return join(this.#folder, name);
  }

  wipe(name: string): void {
    rmSync(this.directory(name), { recursive: true });
  }

  start(name: string, revision = 0, initialClusterState: "new" | "join" = "new"): void {
    const { id: memberId } = FOUNDERS.find((founder) => founder.name === name)!;
    const dataDir = this.directory(name);
    if (revision === 0) prepareFounding(dataDir);
    const told = (text: string, facts: unknown): void =>
      void this.log.push(`${name}: ${text} ${JSON.stringify(facts)}`);
    const logger: Logger = { ...SILENT_LOGGER, warn: told, error: told };
    const status = (): NodeStatus | undefined =>
      this.outcome.get(name) !== "admitted"
        ? undefined
        : ({
            leader: this.hasLeader ? 1n : undefined,
            revision,
            lastIndex: revision + 3,
            appliedIndex: revision,
            members: FOUNDERS.map((founder) => ({ ...founder, learner: false })),
          } as unknown as NodeStatus);
    const options = { name, memberId, cluster: CLUSTER, clusterId: 0xcn, dataDir };
    const founders = new OtherFounders(
      { ...options, initialCluster: FOUNDERS, initialClusterState },
      dataOf(revision),
      {
        transport: this.#network.connect(`${name}-${this.#running.size}-${this.#time.now()}`),
        subjects: new Subjects(CLUSTER),
        clock: this.#time,
        logger,
        status,
        superseded: (why) => void this.superseded.push(why),
      },
    );
    this.#running.set(name, founders);
    this.outcome.delete(name);
    founders.admit().then(
      () => this.#running.get(name) === founders && this.outcome.set(name, "admitted"),
      (error: Error) => this.outcome.set(name, error),
    );
  }

  /** Ends the member like `kill -9`. Its disk stays. */
  kill(name: string): void {
    this.#running.get(name)![Symbol.dispose]();
    this.#running.delete(name);
    this.outcome.delete(name);
  }

  /** Starts a founder whose answer "empty" arrives so late that it may have begun since. */
  startSlow(name: string): void {
    const transport = this.#network.connect(name);
    const { id } = FOUNDERS.find((founder) => founder.name === name)!;
    const answer = encodeAnswer({ kind: "empty", directoryId: "slow", without: [] });
    transport.subscribe(new Subjects(CLUSTER).founding(id), ({ reply }) => {
      this.#time.setTimer(600, () => void transport.publish(reply!, answer));
    });
  }

  /** Starts a member that was added to the cluster later, and is no founder. */
  startLater(name: string): void {
    const transport = this.#network.connect(name);
    const member = { id: 9n as MemberId, name, peerUrls: [], clientUrls: [], learner: false };
    const notice = encodeLeaderNotice({ sender: member.id, term: 7 as Term, leader: undefined, member });
    transport.subscribe(new Subjects(CLUSTER).leader, ({ reply }) => void transport.publish(reply!, notice));
  }

  async pass(seconds: number): Promise<void> {
    for (let step = 0; step < seconds * 20; step += 1) {
      this.#time.advance(50);
      await new Promise(setImmediate);
    }
  }

  get admitted(): string[] {
    return [...this.outcome].flatMap(([name, how]) => (how === "admitted" ? [name] : [])).sort();
  }

  [Symbol.dispose](): void {
    for (const name of this.#running.keys()) this.kill(name);
    rmSync(this.#folder, { recursive: true });
  }
}

describe("the founders of a cluster", () => {
  it("begin together within half a second, and remember each other's directories", async () => {
    using scene = new Scene();
    for (const { name } of FOUNDERS) scene.start(name);
    await scene.pass(0.5);
    expect(scene.admitted).toEqual(["n1", "n2", "n3"]);
    const records = FOUNDERS.map(({ name }) => readFoundingRecord(scene.directory(name))!);
    expect(records.map(({ hasBegun }) => hasBegun)).toEqual([true, true, true]);
    const directories = new Map(FOUNDERS.map(({ id }, at) => [id, records[at]!.directoryId]));
    for (const { agreement } of records) expect(agreement).toEqual({ clusterId: 0xcn, directories });
    expect(scene.log).toEqual([]);
  });

  it("wait for the last one, and name it after ten seconds", async () => {
    using scene = new Scene();
    scene.start("n2");
    scene.start("n3");
    await scene.pass(9);
    expect(scene.log).toEqual([]);
    await scene.pass(2);
    expect(scene.admitted).toEqual([]);
    expect(scene.log.sort()).toEqual([
      expect.stringMatching(/^n2: waiting for n1: a new cluster begins only when every founder/),
      expect.stringMatching(/^n3: waiting for n1: /),
    ]);
    scene.start("n1");
    await scene.pass(0.5);
    expect(scene.admitted).toEqual(["n1", "n2", "n3"]);
  });

  it("are not locked out by a process that ends while they wait, or a disk that is replaced before they begin", async () => {
    using scene = new Scene();
    scene.start("n1");
    scene.start("n2");
    await scene.pass(1);
    scene.kill("n1");
    scene.kill("n2");
    scene.wipe("n2");
    scene.start("n2");
    scene.start("n3");
    await scene.pass(1);
    expect(scene.admitted).toEqual([]);
    scene.start("n1");
    await scene.pass(0.5);
    expect(scene.admitted).toEqual(["n1", "n2", "n3"]);
  });

  it.each([1, 2, 3, 4, 5, 6, 7, 8, 10, 12, 14])(
    "begin in the same way when one is killed %i steps of 50 ms after the start, and another one ends later",
    async (steps) => {
      using scene = new Scene();
      for (const { name } of FOUNDERS) scene.start(name);
      await scene.pass(steps / 20);
      scene.kill("n2");
      await scene.pass(1);
      const others = scene.admitted;
      if (others.length > 0) scene.kill("n3"); // from now on only founders that have begun may be away
      scene.start("n2");
      await scene.pass(1);
      expect(scene.admitted).toContain("n2");
      expect(scene.admitted).toContain("n1");
    },
  );

  it("don't count an answer that comes late", async () => {
    using scene = new Scene();
    scene.start("n1");
    scene.start("n2");
    scene.startSlow("n3");
    await scene.pass(12);
    expect(scene.admitted).toEqual([]);
    expect(scene.log).toContainEqual(expect.stringMatching(/^n1: waiting for n3/));
  });

  it("with new disks never begin, whether the member with the data is there or not", async () => {
    using scene = new Scene();
    for (const { name } of FOUNDERS) scene.start(name);
    await scene.pass(1);
    for (const name of ["n1", "n2", "n3"]) scene.kill(name);
    scene.wipe("n2");
    scene.wipe("n3");
    scene.start("n2");
    scene.start("n3");
    await scene.pass(60);
    expect(scene.admitted).toEqual([]);

    scene.start("n1", 6);
    await scene.pass(60);
    expect(scene.admitted).toEqual(["n1"]);
    expect(scene.log.at(-1)).toMatch(/--force-new-cluster; newer writes may be missing/);
    expect(scene.log.filter((line) => line.startsWith("n2")).at(-1)).toMatch(
      /this member has lost its data. They are on n1 \(revision 6, raft index 9\)/,
    );
    expect(scene.log.filter((line) => line.startsWith("n1")).at(-1)).toMatch(/"emptyDisks":"n2, n3"/);
  });

  it("wait if all of them have new disks, and members that were added later have the data", async () => {
    using scene = new Scene();
    scene.startLater("n4");
    for (const { name } of FOUNDERS) scene.start(name);
    await scene.pass(12);
    expect(scene.admitted).toEqual([]);
    expect(scene.log).toContainEqual(
      expect.stringMatching(/it has run, and this member has none of its data. They are on n4/),
    );
  });

  it("are refused on a new disk once the cluster serves", async () => {
    using scene = new Scene();
    for (const { name } of FOUNDERS) scene.start(name);
    await scene.pass(1);
    scene.hasLeader = true;
    scene.kill("n3");
    scene.wipe("n3");
    scene.start("n3");
    await scene.pass(1);
    expect(scene.outcome.get("n3")).toMatchObject({
      code: "storage-identity",
      message: expect.stringMatching(/has run before.*quorate member remove 3/) as string,
    });
  });
});

describe("a member that joins", () => {
  it("waits for no founder", async () => {
    using scene = new Scene();
    scene.startLater("n4");
    scene.start("n1", 0, "join");
    await scene.pass(0.1);
    expect(scene.admitted).toEqual(["n1"]);
  });
});

describe("a member with data", () => {
  it("starts at once while the others are down", async () => {
    using scene = new Scene();
    scene.start("n1", 6);
    await scene.pass(0.05);
    expect(scene.admitted).toEqual(["n1"]);
  });

  it("does not take part in a younger cluster of its founders, and says that its data may be the only copy", async () => {
    using scene = new Scene();
    const began = async (): Promise<void> => {
      for (const { name } of FOUNDERS) scene.start(name);
      await scene.pass(1);
      expect(scene.admitted).toEqual(["n1", "n2", "n3"]);
    };
    await began();
    const old = scene.directory("old disk of n1");
    cpSync(scene.directory("n1"), old, { recursive: true });
    for (const { name } of FOUNDERS) {
      scene.kill(name);
      scene.wipe(name);
    }
    await began();
    scene.kill("n1");
    scene.wipe("n1");
    cpSync(old, scene.directory("n1"), { recursive: true });
    scene.start("n1", 6);
    await scene.pass(1);
    expect(scene.outcome.get("n1")).toMatchObject({
      code: "storage-identity",
      message: expect.stringMatching(
        /n2 .*, n3 .* began another cluster named c, without the data of n1 \(revision 6.*may be the only copy.*--force-new-cluster/,
      ) as string,
    });
    expect(scene.superseded).toEqual([]);

    // At its start it can't see members that come later.
    for (const name of ["n2", "n3"]) scene.kill(name);
    scene.start("n1", 6);
    await scene.pass(1);
    for (const name of ["n2", "n3"]) scene.start(name, 1);
    await scene.pass(20);
    expect(scene.superseded).toEqual([
      expect.stringMatching(/began another cluster named c, without the data of n1/),
    ]);
  });
});
