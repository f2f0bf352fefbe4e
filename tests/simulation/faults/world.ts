import type { VirtualTime } from "@quorate/base";
import type { Configuration } from "@quorate/raft";
import type { MemoryNetwork } from "../../../libs/transport/testing/memory-network";
import type { ReachedStates } from "../rare-states";
import type { FaultKind, FaultOf, Victim } from "../schedule";
import type { SimulatedMember } from "../simulated-member";
import type { SimulatedOperator } from "../simulated-operator";
import type { SimulatedWitness } from "../simulated-witness";
import type { Cuts } from "./cuts";
import type { SimulatedBrokers } from "./simulated-brokers";

export interface Crashable {
  readonly name: string;
  readonly running: boolean;
  start(): void;
  crash(): void;
}

/** The parts of a simulation that faults act on. */
export interface World {
  readonly time: VirtualTime;
  readonly network: MemoryNetwork;
  readonly brokers: SimulatedBrokers;
  readonly cuts: Cuts;
  readonly rareStates: ReachedStates;
  readonly members: readonly SimulatedMember[];
  /** Returns the newest configuration that any member has applied. */
  readonly configuration: () => Configuration;
  readonly stores: SimulatedWitness;
  /**
   * True if the cluster has a witness, which is never removed or emptied. Then one of two voters may lose
   * data.
   */
  readonly reliesOnWitness: boolean;
  /** Whether either half of the voters may be lost now. */
  readonly isProtected: () => boolean;
  readonly gateways: readonly string[];
  /** Processes that lose no data in a crash: fan-outs and the gateways of watchers. */
  readonly watchServices: readonly Crashable[];
  readonly operator: SimulatedOperator | undefined;
  /** Creates a majority of a foreign cluster with the same member ids and subjects, not started yet. */
  readonly foreignCluster: (pick: number) => Crashable;
  readonly join: (caller: string) => void;
  readonly compact: (behind: number) => void;
}

/** Ends a fault. */
export type EndFault = () => void;

/**
 * Injects a fault of kind `K`.
 *
 * @returns The function that ends it, or `undefined` if there was nothing to apply the fault to.
 */
export type FaultInjector<K extends FaultKind> = (
  world: World,
  fault: FaultOf<K> & { readonly atMs: number; readonly forMs: number },
) => EndFault | undefined;

/** The member that the fault is for. It has been started at least once. */
export function findVictim({ members }: World, victim: Victim): SimulatedMember | undefined {
  if (victim === "leader") return members.find((member) => member.node?.status().leader === member.id);
  const started = members.filter((member) => member.started);
  return started[victim % started.length];
}

/** The names of all participants with their own connection to a broker. */
export function allParticipants({ members, gateways, watchServices: watching }: World): string[] {
  return [...members, ...watching].map(({ name }) => name).concat(gateways);
}

export function otherParticipants(world: World, names: readonly string[]): string[] {
  return allParticipants(world).filter((name) => !names.includes(name));
}

/** Selects about half of `items`, depending on `bits`. */
export function pickSubset<T>(items: readonly T[], bits: number): T[] {
  // Mixes the bits, because the random numbers are small, and similar ones would select the same items.
  const spread = Math.imul(bits + 1, 0x9e3779b1) >>> 0;
  return items.filter((_, index) => ((spread >>> (index % 32)) & 1) === 1);
}

/** The end function of a fault that leaves nothing to undo. */
export const NOTHING_TO_END: EndFault = () => undefined;
