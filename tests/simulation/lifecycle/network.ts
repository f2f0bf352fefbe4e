import { BrokerProbes } from "../../../libs/transport/src/direct/broker-probes";

/** What the network knows about a machine. */
export interface Endpoint {
  readonly url: string;
  readonly host: { readonly network: { readonly brokerCluster: string } | undefined } | undefined;
  readonly node: object | undefined;
  /** The peer URLs that its broker calls. */
  dialedUrls(): readonly string[];
}

/**
 * A direct link between two raft-nodes. It matters only while their brokers are partitioned, so the model has
 * it only then.
 */
interface ModelledDirectLink<Machine extends Endpoint> {
  readonly ends: readonly (readonly [Machine, Machine["node"]])[];
  readonly probes: BrokerProbes;
}

/**
 * The brokers of all machines. Brokers with the same cluster name discover each other through any broker that
 * dials them, but forward no messages.
 */
export class Network<Machine extends Endpoint> {
  /** "a b": the machine at `a` can't open a connection to `b`. */
  readonly #blocked = new Set<string>();
  readonly #links = new Map<Machine, Machine[]>();
  readonly #nodes = new Map<Machine, NonNullable<Machine["node"]>[]>();
  readonly #callers = new Map<Machine, Machine[]>();
  /** These machines reach only each other. */
  readonly #isolated = new Set<Machine>();
  #directLinks: ModelledDirectLink<Machine>[] = [];

  constructor(private readonly machines: () => readonly Machine[]) {}

  block(from: Endpoint, to: Endpoint): void {
    this.#blocked.add(`${from.url} ${to.url}`);
    this.#directLinks = this.#directLinks.filter(
      ({ ends }) => !ends.every(([end]) => end === from || end === to),
    );
    this.invalidateCaches();
  }

  /** Cuts both directions between two groups. */
  separate(group: readonly Endpoint[], others: readonly Endpoint[]): void {
    for (const endpoint of group)
      for (const other of others) {
        this.block(endpoint, other);
        this.block(other, endpoint);
      }
  }

  /** Cuts the broker of a machine off. The direct connections of its raft-node live on. */
  cutBroker(machine: Machine, now: number): void {
    const peers = machine.node === undefined ? [] : this.linked(machine).filter(({ node }) => node);
    this.separate(
      [machine],
      this.machines().filter((other) => other !== machine),
    );
    for (const peer of peers)
      this.#directLinks.push({
        ends: [machine, peer].map((end) => [end, end.node]),
        probes: new BrokerProbes(now),
      });
  }

  /** Cuts the direct links of a machine. Its messages then go through the brokers, if those are connected. */
  cutDirect(machine: Machine): void {
    this.#directLinks = this.#directLinks.filter(({ ends }) => ends.every(([end]) => end !== machine));
  }

  /** Does what `DirectLink` does with each message. */
  probe(now: number): void {
    this.#directLinks = this.#directLinks.filter(({ ends: [first, other], probes }) => {
      probes.recordPeerActivity();
      if (probes.isDue(now) && this.linked(first![0]).includes(other![0])) probes.recordResponse();
      return !probes.isPathBroken;
    });
  }

  /** The raft-nodes that get the Raft messages of this machine, over brokers or direct links. */
  raftPeers(machine: Machine): NonNullable<Machine["node"]>[] {
    const linked = this.linkedNodes(machine);
    if (this.#directLinks.length === 0) return linked;
    const direct = this.#directLinks
      .filter(
        ({ ends }) => ends.every(([end, node]) => end.node === node) && ends.some(([end]) => end === machine),
      )
      .flatMap(({ ends }) => ends.flatMap(([end, node]) => (end === machine ? [] : [node!])));
    return [...new Set([...linked, ...direct])];
  }

  isolate(machine: Machine): void {
    this.#isolated.add(machine);
  }

  /** Brings up the link to the isolated machines. */
  join(): void {
    if (this.#isolated.size > 0) this.invalidateCaches();
    this.#isolated.clear();
  }

  repair(): void {
    this.#blocked.clear();
    this.invalidateCaches();
  }

  /** Must be called when a process, its broker or the peers that it calls have changed. */
  invalidateCaches(): void {
    this.#links.clear();
    this.#nodes.clear();
    this.#callers.clear();
  }

  reach(from: Machine, url: string): Machine | undefined {
    if (this.#blocked.size > 0 && this.#blocked.has(`${from.url} ${url}`)) return undefined;
    const target = this.machines().find((machine) => machine.url === url);
    return target && this.#isolated.has(target) === this.#isolated.has(from) ? target : undefined;
  }

  callersOf(called: Machine): Machine[] {
    return cached(this.#callers, called, () =>
      this.machines().filter(
        (other) =>
          other !== called && other.dialedUrls().includes(called.url) && this.reach(other, called.url),
      ),
    );
  }

  /** The other machines whose processes get the messages of this one. */
  linked(machine: Machine): Machine[] {
    return cached(this.#links, machine, () => {
      const name = machine.host?.network?.brokerCluster;
      const sameBrokerCluster = this.machines().filter(
        ({ host }) => name !== undefined && host?.network?.brokerCluster === name,
      );
      const discovered = new Set([machine]);
      for (const member of discovered)
        for (const other of sameBrokerCluster)
          if (this.callersOf(member).includes(other) || this.callersOf(other).includes(member))
            discovered.add(other);
      return [...discovered]
        .slice(1)
        .filter((other) => this.reach(machine, other.url) ?? this.reach(other, machine.url));
    });
  }

  linkedNodes(machine: Machine): NonNullable<Machine["node"]>[] {
    return cached(this.#nodes, machine, () =>
      this.linked(machine).flatMap(({ node }) => (node ? [node as NonNullable<Machine["node"]>] : [])),
    );
  }
}

function cached<K, T>(cache: Map<K, T>, machine: K, compute: () => T): T {
  if (!cache.has(machine)) cache.set(machine, compute());
  return cache.get(machine)!;
}
