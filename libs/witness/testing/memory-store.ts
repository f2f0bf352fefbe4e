import type { StoredObject, WitnessStore } from "../src/witness-store";

/** The notes of each map of objects. Names are never used twice, so those of deleted objects may stay. */
const NOTES = new WeakMap<object, Map<string, string>>();

/** A store in memory. Several of them may share `objects`, each with its own simulated network path. */
export class MemoryStore implements WitnessStore {
  readonly #notes: Map<string, string>;

  /** @param runRemotely Runs the effect of a request at some time, or never, and may lose its response. */
  constructor(
    readonly objects = new Map<string, StoredObject>(),
    private readonly runRemotely: <T>(effect: () => T, isRead?: true) => Promise<T> = async (effect) =>
      effect(),
  ) {
    this.#notes = NOTES.get(objects) ?? new Map<string, string>();
    NOTES.set(objects, this.#notes);
  }

  create(name: string): Promise<boolean> {
    return this.runRemotely(() => {
      if (this.objects.has(name)) return false;
      this.objects.set(name, { kind: "open", version: name });
      return true;
    });
  }

  read(name: string): Promise<StoredObject> {
    return this.runRemotely(() => this.objects.get(name) ?? { kind: "missing" }, true);
  }

  swap(name: string, _version: string, half: readonly bigint[]): Promise<boolean> {
    return this.runRemotely(() => {
      if (this.objects.get(name)?.kind !== "open") return false;
      this.objects.set(name, { kind: "claimed", half });
      return true;
    });
  }

  delete(name: string): Promise<void> {
    return this.runRemotely(() => void this.objects.delete(name));
  }

  readNote(name: string, member: bigint): Promise<string | undefined> {
    return this.runRemotely(() => this.objects.get(name) && this.#notes.get(`${name} ${member}`), true);
  }

  writeNote(name: string, member: bigint, text: string): Promise<void> {
    return this.runRemotely(() => void this.#notes.set(`${name} ${member}`, text));
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}
