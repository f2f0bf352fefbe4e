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
  #apart: readonly Machine[] = [];

  get live(): Machine[] {
    return this.machines.filter(({ isLost }) => !isLost);
  }

  /** Cuts these machines off from the others, and ends all earlier cuts. */
  partition(apart: readonly Machine[]): void {
    this.note(`the network cuts off: ${apart.map(({ name }) => name).join() || "nobody"}`);
    this.#apart = apart;
    this.network.faults.clear();
    for (const one of this.machines)
      for (const other of this.machines.filter((each) => !this.areLinked(one, each)))
        for (const name of [one.name, `operator at ${one.name}`]) this.network.faults.cut(name, other.name);
  }

  areLinked(one: Machine, other: Machine): boolean {
    return this.#apart.includes(one) === this.#apart.includes(other);
  }
}
