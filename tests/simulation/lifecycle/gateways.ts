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
import { hasReplaced } from "./loss-check";
import type { Node, NodeMachine } from "./node";
import { check } from "./violation";

const SUBJECTS = new Subjects(parseClusterName(CLUSTER));
const NO_LOG = { info: (): void => undefined, error: (): void => undefined };

/** The gateways of all members, or one separate gateway. None may send puts to two clusters. */
export class Gateways {
  #separate: SeparateGateway | undefined;

  constructor(private readonly world: NodeMachine["world"]) {
    if (world.isSeparateNode) this.restart(CLUSTER);
  }

  /** Restarts the separate gateway. */
  restart(cluster = this.#separate!.cluster): void {
    this.#separate = new SeparateGateway(this.world, cluster);
  }

  /** Whether the separate gateway has served a put in the last second. */
  get areServing(): boolean {
    return this.#separate?.isServing ?? true;
  }

  /** Whether the separate gateway misses a leader which a new gateway would find. */
  get missesLeader(): boolean {
    return this.#separate !== undefined && this.#separate.isServing && !this.#separate.memory.findsLeader;
  }

  tick(): void {
    if (this.#separate !== undefined) return this.#separate.tick();
    for (const { node, name } of this.world.machines) {
      const origin = node?.data.origin;
      const others = origin === undefined ? [] : node!.machine.linkedNodes();
      if (others.every(({ data }) => (data.origin ?? origin) === origin)) continue;
      for (const acceptor of clustersAcceptingPut({ clusterIdentity: node!.lineage }, [node!, ...others]))
        check(
          acceptor === origin,
          () => `the gateway of ${name} in ${origin!.name} writes to ${acceptor.name}`,
        );
    }
  }
}

/** A gateway at the broker of the first machine. It chooses its cluster with the real `ClusterBinding`. */
class SeparateGateway {
  isServing = false;
  memory!: GatewayMemory;
  #binding!: ClusterBinding;
  #served: Origin | undefined;
  /**
   * True if the served cluster was gone at the gateway's last query. The gateway goes by those responses,
   * although they are up to 2 s old.
   */
  #wasGoneAtLastQuery = false;
  #timer: { readonly at: number; readonly run: () => void } | undefined;
  #next: ClusterIdentity | undefined;

  constructor(
    private readonly world: NodeMachine["world"],
    readonly cluster: string,
  ) {
    this.#bind(undefined);
  }

  tick(): void {
    const wasGone = this.#wasGoneAtLastQuery;
    if (this.#timer !== undefined && this.world.now >= this.#timer.at) this.#timer.run();
    if (this.#next !== undefined) {
      // The choice is judged when it is made. The chosen cluster may take its first put much later, or be
      // left again without one.
      const [chosen] = this.world.originsOf(this.#next);
      if (this.#served && chosen && this.#maySwitchTo(chosen, this.#served, wasGone)) this.#served = chosen;
      this.#bind(this.#next);
    }
    const acceptors = clustersAcceptingPut(this.#binding, this.#nodes());
    this.isServing = acceptors.length > 0;
    const { clusterIdentity } = this.#binding;
    this.memory.tick(
      this.#nodes().filter(({ lineage }) => clusterIdentity && isSameCluster(lineage, clusterIdentity)),
    );
    for (const acceptor of acceptors)
      if (this.#served !== undefined && this.#maySwitchTo(acceptor, this.#served)) this.#served = acceptor;
    for (const acceptor of acceptors) {
      this.#served ??= acceptor;
      check(this.#served === acceptor, () => `a gateway goes from ${this.#served!.name} to ${acceptor.name}`);
    }
  }

  /**
   * Whether the gateway may switch from `served` to `target`. It may follow a recovery or a cluster forced
   * from one, go back from a cancelled recovery, and follow what an operator has created in place of a
   * cluster that is gone.
   */
  #maySwitchTo(target: Origin, served: Origin, wasGone = false): boolean {
    const isRival =
      served.inPlace !== undefined &&
      served.replaces.some((replaced) => replaced === target || target.replaces.includes(replaced));
    const isIntendedReplacement = !target.name.startsWith("founded") && (wasGone || this.#isGone(served));
    return hasReplaced(target, served) || isRival || isIntendedReplacement;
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
        this.#wasGoneAtLastQuery = this.#isGone(this.#served);
        for (const node of this.#nodes()) inbox({ payload: encodeNotice(node) });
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

/**
 * Finds the leader as a gateway does, and sends it a put.
 *
 * @returns The clusters whose leaders take it.
 */
function clustersAcceptingPut(scope: ClusterScope, nodes: readonly Node[]): Origin[] {
  const view = new LeaderView();
  const acceptors: Origin[] = [];
  const broker = new Broker();
  const gateway = broker.link(scope, false);
  gateway.subscribe(SUBJECTS.leader, undefined, ({ payload }) => view.learn(decodeLeaderNotice(payload)));
  for (const node of nodes) broker.send(SUBJECTS.leader, encodeNotice(node), undefined, undefined);
  for (const { lineage, data, id } of nodes.filter(({ isLeader: leads }) => leads))
    broker
      .link({ clusterIdentity: lineage }, true)
      .subscribe(SUBJECTS.node(id, "propose"), undefined, () => acceptors.push(data.origin!));
  if (view.leader !== undefined)
    gateway.send(SUBJECTS.node(view.leader.member, "propose"), EMPTY_BYTES, undefined, undefined);
  return acceptors;
}

/** Delivers each message at once. */
class Broker implements Pick<BrokerLink, "send" | "subscribe"> {
  readonly #receivers: (readonly [string, LinkReceiver])[] = [];

  link(scope: ClusterScope, isNode: boolean): BrokerLink {
    return withinCluster(scope, isNode).wrap(this as unknown as BrokerLink);
  }

  subscribe: BrokerLink["subscribe"] = (subject, _queue, receive) => {
    this.#receivers.push([subject, receive]);
    return { unsubscribe: () => undefined };
  };

  send: BrokerLink["send"] = (subject, payload, reply, headers) => {
    for (const [subscribed, receive] of this.#receivers)
      if (subscribed === subject) receive({ subject, payload, reply, headers, noResponders: false });
    return true;
  };
}

function encodeNotice({ notice }: Node): Uint8Array {
  return encodeLeaderNotice({ ...notice, member: undefined } as unknown as LeaderNotice);
}
