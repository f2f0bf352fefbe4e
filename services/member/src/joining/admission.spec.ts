import { seededPrng, VirtualTime } from "@quorate/base";
import type { Member } from "@quorate/client";
import { Founders } from "@quorate/raft-node";
import { SILENT_LOGGER } from "@quorate/service";
import { parseClusterName, Subjects } from "@quorate/wire";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { admitFounder, admitJoining, type Admission } from "./admission";
import { foundedClusterId, foundersOf } from "../folder/member-ids";
import { StoredMemberError } from "../folder/member-file";

/** With this token, `a` has the lowest id and decides when no founder has data. */
const TOKEN = "c2";
const FOUNDERS = foundersOf(
  ["a", "b", "c"].map((name) => ({ name, peerUrls: [`http://${name}:1`] })),
  TOKEN,
);
const [A, B, C] = FOUNDERS.map(({ id }) => id) as [bigint, bigint, bigint];
const CLUSTER = foundedClusterId([A, B, C]);

/** The answer of another founder: it has no data, has begun with this directory of `a` or with an earlier one, or has run. */
type FounderState = "empty" | "begun" | "begun with lost data" | "has run";

/** A fake cluster around founder `a`. */
class TestCluster {
  readonly #time = new VirtualTime();
  readonly #network = new MemoryNetwork(
    {},
    { clock: this.#time, scheduler: this.#time, prng: seededPrng(1) },
  );
  readonly #subjects = new Subjects(parseClusterName(TOKEN));
  members: Member[] | undefined;
  /** False: only the voter that a majority needs gets the list. */
  hasMajority = true;

  /** Starts another founder. */
  startFounder(id: bigint, state: FounderState): void {
    const directories =
      state === "has run" ? undefined : new Map([[A, state === "begun with lost data" ? "a0" : "a1"]]);
    const agreement = directories && { clusterId: CLUSTER, directories };
    this.#founders(id, () =>
      state === "empty"
        ? { kind: "empty", directoryId: `${id}`, without: [] }
        : { kind: "begun", agreement, copy: undefined },
    );
  }

  serves(
    ...members: readonly {
      readonly id: bigint;
      readonly name?: string;
      readonly hasRun: boolean;
      readonly peerUrl?: string;
    }[]
  ): void {
    this.members = members.map(({ id, name, hasRun, peerUrl }) => ({
      id,
      name: name ?? "",
      isLearner: false,
      peerUrls: FOUNDERS.find((founder) => founder.id === id)?.peerUrls ?? [peerUrl ?? "http://new:1"],
      clientUrls: hasRun ? ["http://client:1"] : [],
    }));
  }

  /** Starts founder `a`, which has no data. */
  found(): Promise<Admission> {
    const otherFounders = this.#founders(A, () => ({ kind: "empty", directoryId: "a1", without: [] }));
    return admitFounder(
      {
        ...{ name: "a", peerUrls: ["http://a:1"], memberId: A, directoryId: "a1" },
        founders: FOUNDERS,
        without: [],
      },
      { ...this.#around(), otherFounders },
    );
  }

  join(peerUrl: string): Promise<Admission> {
    return admitJoining({ name: "new", peerUrls: [peerUrl] }, this.#around());
  }

  /** Waits up to ten seconds of virtual time. @returns `undefined` if there is no result yet. */
  async within(admission: Promise<Admission>): Promise<Admission | undefined> {
    let isOver = false;
    const over = (): void => void (isOver = true);
    admission.then(over, over);
    for (let step = 0; step < 100 && !isOver; step += 1) {
      this.#time.advance(100);
      await new Promise(setImmediate);
    }
    return isOver ? admission : undefined;
  }

  #founders(id: bigint, answer: ConstructorParameters<typeof Founders>[0]["answer"]): Founders {
    const others = FOUNDERS.filter((founder) => founder.id !== id);
    const transport = this.#network.connect(`${id}`);
    return new Founders(
      { self: id, others: () => others, answer },
      { transport, subjects: this.#subjects, clock: this.#time },
    );
  }

  #around() {
    const cluster = {
      members: () => Promise.resolve(this.hasMajority ? this.members : undefined),
      clusterId: () => Promise.resolve(CLUSTER),
      awaiting: (isSelf: (member: Member) => boolean) =>
        Promise.resolve(
          this.members?.some(isSelf) ? { clusterId: CLUSTER, members: this.members } : undefined,
        ),
    };
    return { cluster, clock: this.#time, logger: SILENT_LOGGER };
  }
}

describe("a founder without data", () => {
  it("begins once all other founders are there without data", async () => {
    const cluster = new TestCluster();
    const admission = cluster.found();
    cluster.startFounder(B, "empty");
    expect(await cluster.within(admission)).toBeUndefined();
    cluster.startFounder(C, "empty");
    expect(await cluster.within(admission)).toMatchObject({ memberId: A, origin: "founder" });
  });

  it("joins a founder that has begun with its data directory", async () => {
    const cluster = new TestCluster();
    cluster.startFounder(B, "begun");
    expect(await cluster.within(cluster.found())).toMatchObject({
      memberId: A,
      clusterId: CLUSTER,
      origin: "founder",
    });
  });

  it.each<FounderState>(["has run", "begun with lost data"])(
    "waits while another founder has data and the cluster doesn't serve: %s",
    async (state) => {
      const cluster = new TestCluster();
      cluster.startFounder(B, state);
      cluster.startFounder(C, "empty");
      expect(await cluster.within(cluster.found())).toBeUndefined();
    },
  );

  it("takes part late if the cluster serves and it has never run", async () => {
    const cluster = new TestCluster();
    cluster.startFounder(B, "has run");
    cluster.serves({ id: A, hasRun: false }, { id: B, hasRun: true }, { id: C, hasRun: true });
    expect(await cluster.within(cluster.found())).toMatchObject({
      memberId: A,
      clusterId: CLUSTER,
      origin: "founder",
    });
  });

  it.each<[FounderState, { id: bigint; hasRun: boolean }, string | undefined]>([
    ["has run", { id: A, hasRun: false }, "founder"],
    ["has run", { id: A, hasRun: true }, undefined],
    ["begun with lost data", { id: A, hasRun: false }, undefined],
    ["begun with lost data", { id: 7n, hasRun: false }, "joined"],
  ])("that a majority needs starts only if it has lost nothing: %s, %p", async (state, self, origin) => {
    const cluster = new TestCluster();
    cluster.hasMajority = false;
    cluster.startFounder(B, state);
    cluster.serves({ ...self, peerUrl: "http://a:1" }, { id: B, hasRun: true }, { id: C, hasRun: true });
    expect((await cluster.within(cluster.found()))?.origin).toBe(origin);
  });

  it("is refused if it has run before, even if it had published nothing", async () => {
    const cluster = new TestCluster();
    cluster.serves({ id: A, name: "a", hasRun: true }, { id: B, hasRun: true }, { id: C, hasRun: true });
    await expect(cluster.within(cluster.found())).rejects.toThrow(StoredMemberError);
    const soon = new TestCluster();
    soon.startFounder(B, "begun with lost data");
    soon.serves({ id: A, hasRun: false }, { id: B, hasRun: true }, { id: C, hasRun: true });
    await expect(soon.within(soon.found())).rejects.toThrow(/has voted and acknowledged what is now lost/);
  });

  it("joins if it was removed and added again", async () => {
    const cluster = new TestCluster();
    cluster.serves({ id: B, hasRun: true }, { id: 7n, hasRun: false, peerUrl: "http://a:1" });
    expect(await cluster.within(cluster.found())).toEqual({
      memberId: 7n,
      clusterId: CLUSTER,
      origin: "joined",
    });
    const again = new TestCluster();
    again.serves({ id: B, hasRun: true }, { id: 7n, hasRun: true, peerUrl: "http://a:1" });
    await expect(again.within(again.found())).rejects.toThrow(/has voted and acknowledged what is now lost/);
  });

  it("is refused if it was removed", async () => {
    const cluster = new TestCluster();
    cluster.serves({ id: B, hasRun: true }, { id: C, hasRun: true });
    await expect(cluster.within(cluster.found())).rejects.toThrow("the cluster runs, and does not know it");
  });
});

describe("a member that joins", () => {
  it("gets the id of the member with its peer URLs", async () => {
    const cluster = new TestCluster();
    const admission = cluster.join("http://new:1");
    expect(await cluster.within(admission)).toBeUndefined();
    cluster.serves({ id: A, hasRun: true }, { id: 77n, hasRun: false });
    expect(await cluster.within(admission)).toEqual({ memberId: 77n, clusterId: CLUSTER, origin: "joined" });
  });

  it("is refused if it was not added, or has run before", async () => {
    const cluster = new TestCluster();
    cluster.serves({ id: A, hasRun: true });
    await expect(cluster.within(cluster.join("http://new:1"))).rejects.toThrow(
      "etcdctl member add new --learner",
    );
    cluster.serves({ id: A, hasRun: true }, { id: 77n, hasRun: true });
    await expect(cluster.within(cluster.join("http://new:1"))).rejects.toThrow("Remove it from the cluster");
  });
});
