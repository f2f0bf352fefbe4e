/** Stores pairs of a set of operations and a state. Finds them by hash, and then compares them completely. */
export class VisitedStates<State> {
  readonly #byHash = new Map<number, { readonly taken: Uint32Array; readonly state: State }[]>();

  constructor(private readonly model: { equal(a: State, b: State): boolean; hash(state: State): number }) {}

  /**
   * Stores the pair.
   *
   * @param takenHash The hash of `taken`, which is copied.
   * @returns False if the pair was already
   * stored.
   */
  add(taken: Uint32Array, takenHash: number, state: State): boolean {
    const hash = (takenHash ^ Math.imul(this.model.hash(state), 0x01000193)) | 0;
    const bucket = this.#byHash.get(hash);
    if (bucket === undefined) {
      this.#byHash.set(hash, [{ taken: taken.slice(), state }]);
      return true;
    }
    const isKnown = bucket.some(
      (entry) => sameWords(entry.taken, taken) && this.model.equal(entry.state, state),
    );
    if (!isKnown) bucket.push({ taken: taken.slice(), state });
    return !isKnown;
  }
}

function sameWords(a: Uint32Array, b: Uint32Array): boolean {
  for (let index = 0; index < a.length; index += 1) if (a[index] !== b[index]) return false;
  return true;
}
