import { EMPTY_BYTES, seededPrng, utf8, VirtualTime } from "@quorate/base";
import type { ClusterIdentity, Lineage } from "@quorate/lineage";
import { parseClusterName } from "@quorate/protocol";
import { DirectConnections, type Transport } from "@quorate/transport";
import { encodeLeaderNotice, hasOneReceiver, Subjects, type LeaderNotice } from "@quorate/wire";
import { PoisonedBuffer } from "../../../transport/testing/transit-queue";
import { MemoryChannels } from "../../../transport/testing/memory-channels";
import { MemoryNetwork } from "../../../transport/testing/memory-network";
import { ClusterBinding, type ClusterBindingOptions } from "./cluster-binding";
import { identityText, withinCluster, type ClusterScope } from "./cluster-link";

const SUBJECTS = new Subjects(parseClusterName("c"));
const REAL: Lineage = { clusterId: 0xc1n, mark: 1, ancestors: [] };
/** The same flags give the same cluster id. */
const EMPTY: Lineage = { clusterId: 0xc1n, mark: 2, ancestors: [] };
const RECOVERED: Lineage = { clusterId: 0xc3n, ancestors: [REAL] };

class TestProcess {
  readonly time = new VirtualTime();
  readonly #dependencies = { clock: this.time, scheduler: this.time, prng: seededPrng(1) };
  readonly network = new MemoryNetwork({}, this.#dependencies);
  readonly errors: string[] = [];
  readonly replacements: string[] = [];
  readonly #channels = new MemoryChannels({
    ...this.#dependencies,
    faults: this.network.faults,
    poisonedBuffer: new PoisonedBuffer(),
  });
  #secrets = 0;

  connect(name: string, scope: ClusterScope, isNode = false): Transport {
    const direct = new DirectConnections(
      { hasOneReceiver, acceptsReply: () => true },
      {
        clock: this.time,
        channels: this.#channels.of(name),
        randomSecret: () => `secret-of-this-test-${(this.#secrets += 1)}`,
      },
    );
    return this.network.connect(name, withinCluster(scope, isNode, direct));
  }

  /** Starts a member that answers requests for leader notices. */
  member(id: bigint, lineage: Lineage, hasLeader = true, isUnused = false): Disposable {
    const transport = this.connect(`m${id}`, { clusterIdentity: lineage }, true);
    const notice = {
      sender: id,
      term: 1,
      leader: hasLeader ? id : undefined,
      lineage,
      isUnused,
    } as LeaderNotice;
    const subscription = transport.subscribe(SUBJECTS.leader, ({ payload, reply }) => {
      if (payload.length === 0) transport.publish(reply ?? SUBJECTS.leader, encodeLeaderNotice(notice));
    });
    return { [Symbol.dispose]: () => subscription.unsubscribe() };
  }

  bind(options: ClusterBindingOptions = {}): ClusterBinding {
    const binding = new ClusterBinding(options, {
      clock: this.time,
      logger: { info: () => undefined, error: (message) => void this.errors.push(message) },
      replaced: (next, isSuccessor) => void this.replacements.push(`${identityText(next)}: ${isSuccessor}`),
    });
    void binding.watch(this.connect("service", binding), SUBJECTS);
    this.time.advance(1000);
    return binding;
  }

  /** Returns the headers of the messages that arrive from now on. */
  heardBy(transport: Transport, subject: string): unknown[] {
    const heard: unknown[] = [];
    transport.subscribe(subject, ({ headers }) => void heard.push(headers));
    return heard;
  }
}

describe("a connection within a cluster", () => {
  const pairs: [string, ClusterIdentity | undefined, ClusterIdentity | undefined, number][] = [
    ["its own cluster", REAL, REAL, 1],
    ["another mark", EMPTY, REAL, 0],
    ["another cluster id", RECOVERED, REAL, 0],
    ["its cluster id without a mark", { clusterId: REAL.clusterId }, REAL, 1],
    ["a sender without a cluster", undefined, REAL, 1],
  ];

  it.each(pairs)("decides on the messages of %s", (_, sender, receiver, count) => {
    const place = new TestProcess();
    const [from, to] = [
      place.connect("from", { clusterIdentity: sender }),
      place.connect("to", { clusterIdentity: receiver }),
    ];
    const subjects = [
      SUBJECTS.watchOpen,
      SUBJECTS.watchControl(1n),
      SUBJECTS.feed(1n),
      SUBJECTS.tokenUses,
      SUBJECTS.agents,
    ];
    for (const subject of subjects) {
      const heard = place.heardBy(to, subject);
      from.publish(subject, utf8("x"));
      place.time.advance(10);
      expect([subject, ...heard]).toStrictEqual([subject, ...Array<undefined>(count).fill(undefined)]);
    }
  });

  it("reaches only its own one of two members with the same id, also directly", () => {
    const place = new TestProcess();
    const subject = SUBJECTS.node(1n, "propose");
    const foreign = place.heardBy(place.connect("foreign", { clusterIdentity: EMPTY }, true), subject);
    const own = place.heardBy(place.connect("own", { clusterIdentity: REAL }, true), subject);
    const gateway = place.connect("gateway", { clusterIdentity: REAL });
    for (let sent = 0; sent < 2; sent += 1) {
      gateway.publish(subject, utf8("x"));
      place.time.advance(100);
    }
    expect([foreign.length, own.length, gateway.isDirect(subject)]).toEqual([0, 2, true]);
    expect(own[1]).toBeUndefined();
  });

  it.each([
    ["a gateway", false, 0],
    ["a raft-node", true, 1],
  ])("lets %s (is a node: %s) reach another cluster's notices and status %d times", (_, isNode, count) => {
    const place = new TestProcess();
    const [own, foreign] = [
      place.connect("own", { clusterIdentity: REAL }, isNode),
      place.connect("foreign", { clusterIdentity: EMPTY }, true),
    ];
    const notices = place.heardBy(own, SUBJECTS.leader);
    const asked = place.heardBy(foreign, SUBJECTS.node(2n, "status"));
    foreign.publish(
      SUBJECTS.leader,
      encodeLeaderNotice({ sender: 2n, term: 9, lineage: EMPTY } as LeaderNotice),
    );
    own.publish(SUBJECTS.node(2n, "status"), EMPTY_BYTES);
    place.time.advance(10);
    expect([notices.length, asked.length]).toEqual([count, count]);
  });

  it("reaches no member until the cluster is chosen", () => {
    const gateway = new TestProcess().connect("gateway", { clusterIdentity: undefined, isChoosing: true });
    expect(gateway.publish(SUBJECTS.node(1n, "read"), utf8("x"))).toBe(false);
  });
});

describe("ClusterBinding", () => {
  it("prefers the cluster with a leader, but takes an only one without", () => {
    const place = new TestProcess();
    place.member(1n, REAL, false);
    expect(place.bind().clusterIdentity).toMatchObject(REAL);
    place.member(2n, EMPTY);
    expect(place.bind().clusterIdentity).toMatchObject(EMPTY);
  });

  it("prefers the cluster of its home member", () => {
    const place = new TestProcess();
    place.member(1n, EMPTY);
    place.member(2n, REAL);
    expect(place.bind({ homeName: "2" }).clusterIdentity).toMatchObject(REAL);
    expect(place.bind({ homeMember: 2n, homeName: "1" }).clusterIdentity).toMatchObject(REAL);
  });

  it("chooses neither of two clusters until one is left", () => {
    const place = new TestProcess();
    place.member(1n, EMPTY);
    place.member(2n, REAL);
    const binding = place.bind();
    expect([binding.isChoosing, place.errors]).toEqual([true, [expect.stringMatching(/^TWO CLUSTERS: /)]]);
    place.network.crash("m1");
    place.time.advance(2000);
    expect([binding.clusterIdentity?.mark, binding.fault]).toEqual([REAL.mark, undefined]);
  });

  it("reports another cluster with a leader once, until it is gone", () => {
    const place = new TestProcess();
    place.member(1n, REAL);
    const binding = place.bind();
    place.member(2n, EMPTY, false);
    place.time.advance(20_000);
    expect(binding.fault).toBeUndefined();
    place.member(3n, EMPTY);
    place.time.advance(20_000);
    expect([binding.fault, place.errors.length]).toEqual([expect.stringContaining("3 (cluster c1)"), 1]);
    place.network.crash("m3");
    place.time.advance(10_000);
    expect(binding.fault).toBeUndefined();
  });

  it("changes to a successor, although its own cluster still has a leader", () => {
    const place = new TestProcess();
    place.member(1n, REAL);
    place.bind();
    place.member(2n, RECOVERED);
    place.time.advance(20_000);
    expect(place.replacements).toEqual(["c3: true"]);
  });

  it.each([
    ["stays if its own has had a leader", true, false, []],
    ["changes if its own has never had a leader", false, false, ["c1 2: false"]],
    ["changes if the service checks the data itself", true, true, ["c1 2: false"]],
  ])("beside an unrelated cluster %s and is silent", (_, hasLeader, followsUnrelated, replacements) => {
    const place = new TestProcess();
    place.member(1n, REAL, hasLeader);
    place.bind({ followsUnrelated });
    place.member(2n, EMPTY);
    place.time.advance(60_000);
    expect(place.replacements).toEqual([]);
    place.network.crash("m1");
    place.time.advance(60_000);
    expect(place.replacements).toEqual(replacements);
  });
});

describe("a service after a recovery", () => {
  const successor: Lineage = { clusterId: 0xc3n, ancestors: [{ ...REAL, replacedAt: 5 }] };
  const restored: Lineage = { ...EMPTY, restoredIndex: 9 };

  it.each([
    [true, [`${identityText(REAL)}: true`]],
    [false, []],
  ])("goes back to a predecessor that has served on only if its cluster is unused: %p", (isUnused, moves) => {
    const place = new TestProcess();
    place.member(1n, successor, true, isUnused);
    place.bind();
    place.member(2n, { ...REAL, outlived: [{ clusterId: 0xc3n, orderedAt: 5 }] });
    place.time.advance(20_000);
    expect(place.replacements).toEqual(moves);
  });

  it.each([
    ["follows a restored cluster that starts after its own has stopped", REAL, false, 1],
    ["doesn't follow a restored cluster that has run beside its own", REAL, true, 0],
    [
      "doesn't follow a restored cluster that its own has replaced",
      { ...successor, ancestors: [EMPTY] },
      false,
      0,
    ],
  ])("%s", (_, own, isBeside, moves) => {
    const place = new TestProcess();
    {
      using _member = place.member(1n, own);
      place.bind();
      if (isBeside) place.member(2n, restored);
      place.time.advance(5000);
    }
    if (!isBeside) place.member(2n, restored);
    place.time.advance(20_000);
    expect(place.replacements).toHaveLength(moves);
  });
});
