import { Environment } from "./environment";
import { Machine } from "./machine";

/** The machines of one seed, in their environment. */
export class World extends Environment {
  readonly machines: readonly Machine[] = [
    "n1",
    "n2",
    "n3",
    ...(this.hasSites ? ["s1", "s2", "s3"] : []),
  ].map((name) => new Machine(name, this));
  #isolated: readonly Machine[] = [];

  get liveMachines(): Machine[] {
    return this.machines.filter(({ isLost }) => !isLost);
  }

  /** Partitions these machines from the others, and heals all earlier partitions. */
  partition(isolated: readonly Machine[]): void {
    this.trace(`the network cuts off: ${isolated.map(({ name }) => name).join() || "nobody"}`);
    this.#isolated = isolated;
    this.network.faults.clear();
    for (const machine of this.machines)
      for (const other of this.machines.filter((candidate) => !this.areLinked(machine, candidate)))
        for (const name of [machine.name, `operator at ${machine.name}`])
          this.network.faults.cut(name, other.name);
  }

  areLinked(machine: Machine, other: Machine): boolean {
    return this.#isolated.includes(machine) === this.#isolated.includes(other);
  }
}
