import type { StoredObject, WitnessStore } from "../src/witness-store";

/** A store in memory. Several of them may share `objects`, each with its own way there. */
export class MemoryStore implements WitnessStore {
  /** @param travel Runs the effect of a request at some time, or never, and may lose its answer. */
  constructor(
    readonly objects = new Map<string, StoredObject>(),
    private readonly travel: <T>(effect: () => T) => Promise<T> = async (effect) => effect(),
  ) {}

  create(name: string): Promise<boolean> {
    return this.travel(() => {
      if (this.objects.has(name)) return false;
      this.objects.set(name, { kind: "open", version: name });
      return true;
    });
  }

  read(name: string): Promise<StoredObject> {
    return this.travel(() => this.objects.get(name) ?? { kind: "missing" });
  }

  swap(name: string, _version: string, half: readonly bigint[]): Promise<boolean> {
    return this.travel(() => {
      if (this.objects.get(name)?.kind !== "open") return false;
      this.objects.set(name, { kind: "claimed", half });
      return true;
    });
  }

  delete(name: string): Promise<void> {
    return this.travel(() => void this.objects.delete(name));
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}
