import { useLayoutEffect, useState } from "preact/hooks";

/**
 * An observable value that lives outside the components, such as the current route. Components that read it
 * with {@link useObservable} render again when it changes.
 */
export class ObservableValue<T> {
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

export function useObservable<T>(observable: ObservableValue<T>): T {
  const [, triggerRender] = useState(observable.value);
  useLayoutEffect(() => {
    const onChange = (): void => triggerRender(observable.value);
    onChange();
    return observable.subscribe(onChange);
  }, [observable]);
  return observable.value;
}
