import { useLayoutEffect, useState } from "preact/hooks";

/** A value outside of the components, such as the address. Those that read it with {@link useObserved} follow its changes. */
export class Observed<T> {
  readonly #listeners = new Set<() => void>();
  #value: T;

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    if (value === this.#value) return;
    this.#value = value;
    for (const listener of this.#listeners) listener();
  }

  /** @returns A function that ends the subscription. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

export function useObserved<T>(observed: Observed<T>): T {
  const [, setSeen] = useState(observed.value);
  useLayoutEffect(() => {
    const changed = (): void => setSeen(observed.value);
    changed();
    return observed.subscribe(changed);
  }, [observed]);
  return observed.value;
}
