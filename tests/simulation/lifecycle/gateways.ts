import { EMPTY_BYTES, type Clock } from "@quorate/base";
import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";
import { parseClusterName } from "@quorate/protocol";
import type { BrokerLink, LinkMessage, LinkReceiver, Transport } from "@quorate/transport";
import { decodeLeaderNotice, encodeLeaderNotice, Subjects, type LeaderNotice } from "@quorate/wire";
import { ClusterBinding } from "../../../libs/service/src/one-cluster/cluster-binding";
import { withinCluster, type ClusterScope } from "../../../libs/service/src/one-cluster/cluster-link";
import { LeaderView } from "../../../services/kv-gateway/src/routing/leader-view";
import type { Origin } from "./data";
import { CLUSTER } from "./flags";
import { GatewayMemory } from "./gateway-memory";
import { hasGivenUp } from "./loss-check";
import type { Node, Place } from "./node";
import { check } from "./violation";

const SUBJECTS = new Subjects(parseClusterName(CLUSTER));
const NO_LOG = { info: (): void => undefined, error: (): void => undefined };

/** The gateways of all members, or one that runs apart. None may send puts to two clusters. */
export class Gateways {
  #apart: GatewayApart | undefined;

  constructor(private readonly world: Place["world"]) {
    if (world.isSeparateNode) this.restart(CLUSTER);
  }

  /** Starts the gateway that runs apart again. */
  restart(cluster = this.#apart!.cluster): void {
    this.#apart = new GatewayApart(this.world, cluster);
  }

  /** Whether a gateway that runs apart has served a put in the last second. */
  get areServing(): boolean {
    return this.#apart?.isServing ?? true;
  }

  /** Whether a gateway that runs apart misses a leader which a new gateway would find. */
  get isMisled(): boolean {
    return this.#apart !== undefined && this.#apart.isServing && !this.#apart.memory.findsLeader;
  }

  tick(): void {
    if (this.#apart !== undefined) return this.#apart.tick();
    for (const { node, name } of this.world.machines) {
      const origin = node?.data.origin;
      const others = origin === undefined ? [] : node!.machine.linkedNodes();
      if (others.every(({ data }) => (data.origin ?? origin) === origin)) continue;
      for (const taker of takersOfPut({ clusterIdentity: node!.lineage }, [node!, ...others]))
        check(taker === origin, () => `the gateway of ${name} in ${origin!.name} writes to ${taker.name}`);
    }
  }
}

/** A gateway at the broker of the first machine. It chooses its cluster with the real `ClusterBinding`. */
class GatewayApart {
  isServing = false;
  memory!: GatewayMemory;
  #binding!: ClusterBinding;
  #served: Origin | undefined;
  /** The served cluster was gone when the gateway last asked. It goes by those responses, although they are up to 2 s old. */
  #wasGoneAtQuestion = false;
  #timer: { readonly at: number; readonly run: () => void } | undefined;
  #next: ClusterIdentity | undefined;

  constructor(
    private readonly world: Place["world"],
    readonly cluster: string,
  ) {
    this.#bind(undefined);
  }

  tick(): void {
    const wasGone = this.#wasGoneAtQuestion;
    if (this.#timer !== undefined && this.world.now >= this.#timer.at) this.#timer.run();
    if (this.#next !== undefined) {
      // The choice is judged when it is made. The chosen cluster may take its first put much later, or be left again without one.
      const [chosen] = this.world.originsOf(this.#next);
      if (this.#served && chosen && this.#mayLeaveFor(chosen, this.#served, wasGone)) this.#served = chosen;
      this.#bind(this.#next);
    }
    const takers = takersOfPut(this.#binding, this.#nodes());
    this.isServing = takers.length > 0;
    const { clusterIdentity } = this.#binding;
    this.memory.tick(
      this.#nodes().filter(({ lineage }) => clusterIdentity && isSameCluster(lineage, clusterIdentity)),
    );
    for (const taker of takers)
      if (this.#served !== undefined && this.#mayLeaveFor(taker, this.#served)) this.#served = taker;
    for (const taker of takers)
      check(
        (this.#served ??= taker) === taker,
        () => `a gateway goes from ${this.#served!.name} to ${taker.name}`,
      );
  }

  /**
   * It follows a recovery or a cluster forced from one, goes back from a cancelled recovery, and follows what an operator has made in place
   * of a cluster that is gone.
   */
  #mayLeaveFor(taker: Origin, served: Origin, wasGone = false): boolean {
    const isRival =
      served.inPlace !== undefined &&
      served.replaces.some((one) => one === taker || taker.replaces.includes(one));
    const isMeant = !taker.name.startsWith("founded") && (wasGone || this.#isGone(served));
    return hasGivenUp(taker, served) || isRival || isMeant;
  }

  #isGone(origin: Origin | undefined): boolean {
    return this.#nodes().every(({ data }) => data.origin !== origin);
  }

  #nodes(): Node[] {
    const { machines, network } = this.world;
    return machines
      .filter((other) => other.flags.cluster === this.cluster)
      .filter((other) => network.reach(machines[0]!, other.url) ?? network.reach(other, machines[0]!.url))
      .flatMap(({ node }) => node ?? []);
  }

  #bind(clusterIdentity: ClusterIdentity | undefined): void {
    const setTimer = (ms: number, run: () => void): object =>
      (this.#timer = { at: this.world.now + ms, run });
    const replaced = (next: ClusterIdentity): void => void (this.#next = next);
    let inbox: (message: Pick<LinkMessage, "payload">) => void;
    const transport = {
      openInbox: (receive: typeof inbox) => ({ subject: "inbox", receive: (inbox = receive) }),
      publish: (): boolean => {
        this.#wasGoneAtQuestion = this.#isGone(this.#served);
        for (const node of this.#nodes()) inbox({ payload: noticeOf(node) });
        return true;
      },
    };
    this.#next = undefined;
    this.memory = new GatewayMemory(this.world, SUBJECTS);
    this.#binding = new ClusterBinding(
      { clusterIdentity },
      { clock: { setTimer, now: () => this.world.now } as Clock, logger: NO_LOG, replaced },
    );
    void this.#binding.watch(transport as unknown as Transport, SUBJECTS);
  }
}

/** Finds the leader as a gateway does, and sends it a put. @returns The clusters whose leaders take it. */
function takersOfPut(scope: ClusterScope, nodes: readonly Node[]): Origin[] {
  const view = new LeaderView();
  const takers: Origin[] = [];
  const broker = new Broker();
  const gateway = broker.link(scope, false);
  gateway.subscribe(SUBJECTS.leader, undefined, ({ payload }) => view.learn(decodeLeaderNotice(payload)));
  for (const node of nodes) broker.send(SUBJECTS.leader, noticeOf(node), undefined, undefined);
  for (const { lineage, data, id } of nodes.filter(({ leads }) => leads))
    broker
      .link({ clusterIdentity: lineage }, true)
      .subscribe(SUBJECTS.node(id, "propose"), undefined, () => takers.push(data.origin!));
  if (view.leader !== undefined)
    gateway.send(SUBJECTS.node(view.leader.member, "propose"), EMPTY_BYTES, undefined, undefined);
  return takers;
}

/** Delivers each message at once. */
class Broker implements Pick<BrokerLink, "send" | "subscribe"> {
  readonly #receivers: (readonly [string, LinkReceiver])[] = [];

  link(scope: ClusterScope, isNode: boolean): BrokerLink {
    return withinCluster(scope, isNode).join(this as unknown as BrokerLink);
  }

  subscribe: BrokerLink["subscribe"] = (subject, _queue, receive) => {
    this.#receivers.push([subject, receive]);
    return { unsubscribe: () => undefined };
  };

  send: BrokerLink["send"] = (subject, payload, reply, headers) => {
    for (const [wanted, receive] of this.#receivers)
      if (wanted === subject) receive({ subject, payload, reply, headers, noResponders: false });
    return true;
  };
}

function noticeOf({ notice }: Node): Uint8Array {
  return encodeLeaderNotice({ ...notice, member: undefined } as unknown as LeaderNotice);
}
