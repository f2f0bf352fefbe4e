import type { ClusterContainer } from "./cluster-container";
import type { ContainerCluster } from "./container-cluster";
import { dropFrom, losePackets, separate, slowDown } from "./packet-filter";

/** A fault that lasts for a while. */
export interface Fault {
  /** The expected effect on clients: some are served, or none is. */
  readonly meanwhile: "served" | "stalled";
  /** Whether the fault drops packets. If the count is 0 at the end, the fault did nothing. */
  readonly drops: boolean;
  begin(): Promise<Deed>;
  /** @returns The number of dropped packets. */
  end(): Promise<number>;
}

export interface Deed {
  /** The action and its victims, for people. */
  readonly what: string;
  /** Whether the fault must cause an election. If the term stays the same, the fault did nothing. */
  readonly unseats: boolean;
}

/** Chosen when the fault begins, for example the leader. */
export type Victims = (cluster: ContainerCluster) => Promise<readonly string[]> | readonly string[];

export const named =
  (...names: readonly string[]): Victims =>
  () =>
    names;

export const theLeader: Victims = async (cluster) => [await cluster.leader()];

/** Picks `count` members that don't lead. */
export const followers =
  (count: number): Victims =>
  async (cluster) => {
    const leader = await cluster.leader();
    return cluster.members.filter((name) => name !== leader).slice(0, count);
  };

/** Picks the leader and other members, `count` in all. */
export const theLeaderAnd =
  (count: number): Victims =>
  async (cluster) => [await cluster.leader(), ...(await followers(count - 1)(cluster))];

export const allOf =
  (service: "raft-node" | "nats-server"): Victims =>
  (cluster) =>
    cluster.namesOf(service);

interface Order {
  readonly cluster: ContainerCluster;
  readonly victims: Victims;
  readonly meanwhile?: Fault["meanwhile"];
}

/** Sends `kill -9`, and starts the containers at the end. */
export function kill(order: Order): Fault {
  return silence(order, "kill -9 of", (cluster, name) => cluster.container(name).kill());
}

/** Freezes containers like hosts that hang: connections stay open. */
export function freeze(order: Order): Fault {
  return silence(order, "frozen:", (cluster, name) => cluster.container(name).pause());
}

/** Takes containers out of the private network. */
export function cutOff(order: Order): Fault {
  return silence(order, "cut off:", (cluster, name) => cluster.container(name).cutOff());
}

/** They can send to all others, but receive nothing. */
export function deafen(order: Order): Fault {
  const fault = silence(order, "heard, but hearing nothing:", (cluster, name) =>
    dropFrom(cluster.container(name), othersThan(cluster, name)),
  );
  return { ...fault, drops: true };
}

/** They receive from all others, but can't send. */
export function mute(order: Order): Fault {
  const fault = silence(order, "hearing, but not heard:", async (cluster, name) => {
    const muted = cluster.container(name);
    await Promise.all(othersThan(cluster, name).map((other) => dropFrom(other, [muted])));
  });
  return { ...fault, drops: true, end: () => order.cluster.heal() };
}

/** Drops incoming packets with this probability. */
export function lossy(order: Order & { readonly probability: number }): Fault {
  const what = `${order.probability * 100} % of packets lost to`;
  const fault = onEach(order, what, (cluster, name) =>
    losePackets(cluster.container(name), order.probability),
  );
  return { ...fault, drops: true };
}

/** Delays outgoing packets. */
export function slow(order: Order): Fault {
  return onEach(order, "slow links from", async (cluster, name) => {
    await slowDown(cluster.container(name));
  });
}

/**
 * Cuts the network into groups, chosen when the fault begins so that the leader has no majority. Containers
 * in no group reach everybody.
 */
export function split(
  order: Omit<Order, "victims"> & {
    readonly groups: (cluster: ContainerCluster) => Promise<readonly (readonly string[])[]>;
  },
): Fault {
  const { cluster, groups, meanwhile = "served" } = order;
  return {
    meanwhile,
    drops: true,
    async begin() {
      const names = await groups(cluster);
      await separate(names.map((group) => group.map((name) => cluster.container(name))));
      return { what: `split into ${names.map((group) => group.join("+")).join(" | ")}`, unseats: true };
    },
    end: () => cluster.heal(),
  };
}

type Act = (cluster: ContainerCluster, name: string) => Promise<void>;

function othersThan(cluster: ContainerCluster, name: string): readonly ClusterContainer[] {
  return cluster.containers.filter((other) => other.name !== name);
}

/** Faults after which another member must lead. */
function silence(order: Order, what: string, act: Act): Fault {
  return onEach(order, what, act, async (names) => names.includes(await order.cluster.leader()));
}

function onEach(
  order: Order,
  what: string,
  act: Act,
  unseats: (names: readonly string[]) => Promise<boolean> = async () => false,
): Fault {
  const { cluster, victims, meanwhile = "served" } = order;
  let names: readonly string[] = [];
  return {
    meanwhile,
    drops: false,
    async begin() {
      names = await victims(cluster);
      const deed = { what: `${what} ${names.join(", ")}`, unseats: await unseats(names) };
      await Promise.all(names.map((name) => act(cluster, name)));
      return deed;
    },
    end: () => cluster.heal(names),
  };
}
