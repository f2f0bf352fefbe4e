import { BrokerProbes } from "../../../libs/transport/src/direct/broker-probes";

/** What the network knows about a machine. */
export interface Endpoint {
  readonly url: string;
  readonly host: { readonly network: { readonly brokerCluster: string } | undefined } | undefined;
  readonly node: object | undefined;
  /** The peer URLs that its broker calls. */
  calls(): readonly string[];
}

/** A direct connection between two raft-nodes. It matters only while their brokers are cut, so only then it exists here. */
interface Direct<Machine extends Endpoint> {
  readonly ends: readonly (readonly [Machine, Machine["node"]])[];
  readonly probes: BrokerProbes;
}

/** The brokers of all machines. Brokers of one name find each other through any that calls, but pass on no messages. */
export class Network<Machine extends Endpoint> {
  /** "a b": the machine at `a` can't open a connection to `b`. */
  readonly #blocked = new Set<string>();
  readonly #links = new Map<Machine, Machine[]>();
  readonly #nodes = new Map<Machine, NonNullable<Machine["node"]>[]>();
  readonly #callers = new Map<Machine, Machine[]>();
  /** These machines reach only each other. */
  readonly #isolated = new Set<Machine>();
  #directs: Direct<Machine>[] = [];

  constructor(private readonly machines: () => readonly Machine[]) {}

  block(from: Endpoint, to: Endpoint): void {
    this.#blocked.add(`${from.url} ${to.url}`);
    this.#directs = this.#directs.filter(({ ends }) => !ends.every(([end]) => end === from || end === to));
    this.changed();
  }

  /** Cuts both directions between two groups. */
  separate(some: readonly Endpoint[], others: readonly Endpoint[]): void {
    for (const one of some)
      for (const other of others) {
        this.block(one, other);
        this.block(other, one);
      }
  }

  /** Cuts the broker of a machine off. The direct connections of its raft-node live on. */
  cutBroker(machine: Machine, now: number): void {
    const peers = machine.node === undefined ? [] : this.linked(machine).filter(({ node }) => node);
    this.separate(
      [machine],
      this.machines().filter((one) => one !== machine),
    );
    for (const peer of peers)
      this.#directs.push({
        ends: [machine, peer].map((end) => [end, end.node]),
        probes: new BrokerProbes(now),
      });
  }

  /** Cuts the direct connections of a machine. Its messages then take the way through the brokers, if there is one. */
  cutDirect(machine: Machine): void {
    this.#directs = this.#directs.filter(({ ends }) => ends.every(([end]) => end !== machine));
  }

  /** Does what `DirectLink` does with each message. */
  probe(now: number): void {
    this.#directs = this.#directs.filter(({ ends: [one, other], probes }) => {
      probes.peerRuns();
      if (probes.isDue(now) && this.linked(one![0]).includes(other![0])) probes.answered();
      return !probes.areLost;
    });
  }

  /** The raft-nodes that get the Raft messages of this machine, by any way. */
  raftPeers(machine: Machine): NonNullable<Machine["node"]>[] {
    const linked = this.linkedNodes(machine);
    if (this.#directs.length === 0) return linked;
    const direct = this.#directs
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
    if (this.#isolated.size > 0) this.changed();
    this.#isolated.clear();
  }

  repair(): void {
    this.#blocked.clear();
    this.changed();
  }

  /** Must be called when a process, its broker or the peers that it calls have changed. */
  changed(): void {
    this.#links.clear();
    this.#nodes.clear();
    this.#callers.clear();
  }

  reach(from: Machine, url: string): Machine | undefined {
    if (this.#blocked.size > 0 && this.#blocked.has(`${from.url} ${url}`)) return undefined;
    const found = this.machines().find((machine) => machine.url === url);
    return found && this.#isolated.has(found) === this.#isolated.has(from) ? found : undefined;
  }

  callersOf(called: Machine): Machine[] {
    return cached(this.#callers, called, () =>
      this.machines().filter(
        (other) => other !== called && other.calls().includes(called.url) && this.reach(other, called.url),
      ),
    );
  }

  /** The other machines whose processes get the messages of this one. */
  linked(machine: Machine): Machine[] {
    return cached(this.#links, machine, () => {
      const name = machine.host?.network?.brokerCluster;
      const alike = this.machines().filter(
        ({ host }) => name !== undefined && host?.network?.brokerCluster === name,
      );
      const found = new Set([machine]);
      for (const one of found)
        for (const other of alike)
          if (this.callersOf(one).includes(other) || this.callersOf(other).includes(one)) found.add(other);
      return [...found]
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
