import { Deque } from "@quorate/base";

/**
 * A function that starts a wait, and calls `done` when it is over, possibly at once. It returns a function
 * that cancels the wait.
 */
export type CancelableWait = (done: () => void) => () => void;

/** Combines two waits into one, which runs `first` and then `second`. */
export function inSequence(
  first: CancelableWait | undefined,
  second: CancelableWait | undefined,
): CancelableWait | undefined {
  if (first === undefined || second === undefined) return first ?? second;
  return (done) => {
    let cancelSecond: (() => void) | undefined;
    const cancelFirst = first(() => (cancelSecond = second(done)));
    return () => {
      cancelFirst();
      cancelSecond?.();
    };
  };
}

interface Step {
  readonly run: () => void;
  /** True once the step's wait is over, or if it has none. */
  isReady: boolean;
  /** Cancels the step's wait. */
  cancel?: () => void;
}

/**
 * A queue of callbacks that run strictly in the order in which they were added. A callback may have an
 * asynchronous wait, which also holds back all later callbacks.
 */
export class OrderedSteps {
  readonly #steps = new Deque<Step>();

  get size(): number {
    return this.#steps.size;
  }

  add(run: () => void, wait?: CancelableWait): void {
    if (wait === undefined && this.#steps.size === 0) return run();
    const step: Step = { run, isReady: wait === undefined };
    this.#steps.push(step);
    if (wait === undefined) return;
    step.cancel = wait(() => {
      step.isReady = true;
      while (this.#steps.peek()?.isReady === true) this.#steps.shift()!.run();
    });
  }

  /** Drops the steps that have not run. */
  clear(): void {
    for (const { cancel } of this.#steps.drain()) cancel?.();
  }
}
